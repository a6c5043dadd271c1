package dropin

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// keepalived's defaults.
const (
	Name       = "keepalived" // of the program and of its processes
	ConfigFile = "/etc/keepalived/keepalived.conf"
	Facility   = "daemon" // of syslog
	PIDFile    = "/run/keepalived.pid"
	// Version is the release whose behaviour quorate follows, in the form that tools parse.
	Version = "Keepalived v2.2.7 (quorate)"
)

// Program is where the distributions install keepalived.
const Program = "/usr/sbin/keepalived"

// IsLink reports whether a program is a link to clusterd, as the package quorate-keepalived makes of Program.
func IsLink(program string) bool {
	target, _ := os.Readlink(program)
	return filepath.Base(target) == "clusterd"
}

// DefaultFile returns the configuration that a keepalived reads without -f. A build from source, which is installed
// below /usr/local, looks there first. root is the prefix of its files.
func DefaultFile(root, program string) string {
	const local = "/usr/local"
	exists := func(path string) bool { _, err := os.Stat(root + path); return err == nil }
	if exists(local+ConfigFile) && (strings.HasPrefix(program, local+"/") || !exists(ConfigFile)) {
		return local + ConfigFile
	}
	return ConfigFile
}

// RunRoot holds one run directory for each daemon. It is not below /run/quorate, which systemd deletes when
// clusterd.service stops.
const RunRoot = "/run/quorate-keepalived"

// DefaultID is the ID of the daemon that uses PIDFile.
const DefaultID = "default"

const idEnv = "QUORATE_KEEPALIVED"

// Daemon identifies one of a host's daemons.
type Daemon struct {
	// ID is derived from the PID file. It has at most 12 letters and digits, and is empty for a daemon that
	// was started as clusterd.
	ID string
}

// Current returns the daemon to which this process belongs.
func Current() Daemon { return Daemon{os.Getenv(idEnv)} }

// Adopt makes this process and its children the daemon of a PID file, whose path must be absolute.
func Adopt(pidFile string) Daemon {
	d := Daemon{DefaultID}
	if pidFile != PIDFile && pidFile != "/var"+PIDFile {
		d.ID = fmt.Sprintf("%.6x", sha256.Sum256([]byte(pidFile)))
	}
	_ = os.Setenv(idEnv, d.ID) // the name and value are valid
	return d
}

// AsKeepalived reports whether keepalived's conventions apply.
func (d Daemon) AsKeepalived() bool { return d.ID != "" }

// RunDir is the daemon's run directory, unless --run-dir names another.
func (d Daemon) RunDir() string { return filepath.Join(RunRoot, d.ID) }

// ProcessName returns the name of a worker's process. Only the workers that keepalived has too bear its name.
func (d Daemon) ProcessName(worker string) string {
	if d.AsKeepalived() && (worker == "vrrp" || worker == "checker") {
		return Name
	}
	return "clusterd: " + worker
}

// PIDPath returns keepalived's default PID file of a process: "keepalived", "vrrp" or "checkers". namespace and
// instance are the values of net_namespace and instance, or empty.
func PIDPath(process, namespace, instance string) string {
	if instance != "" {
		process += "_" + instance
	}
	if namespace != "" {
		return filepath.Join("/run/keepalived", namespace, process+".pid")
	}
	return filepath.Join("/run", process+".pid")
}

// Inherits reports whether scripts get a variable, given as NAME=value, of the daemon's environment. As
// under keepalived they get all, except those that are addressed to the daemon itself, and those that change
// how a program is loaded or a shell splits words.
func (d Daemon) Inherits(variable string) bool {
	for _, withheld := range []string{"QUORATE_", "CLUSTERD_", "NOTIFY_SOCKET=", "WATCHDOG_",
		"LD_LIBRARY_PATH=", "LD_PRELOAD=", "IFS="} {
		if strings.HasPrefix(variable, withheld) {
			return false
		}
	}
	return d.AsKeepalived()
}
