package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/internal/base/buildinfo"
	"quorate/internal/program/dropin"
	"quorate/node/host/conffile"
)

// takeOverEnv has the effect of --take-over, for a unit whose command line cannot be changed.
const takeOverEnv = "QUORATE_TAKE_OVER"

// startedAsKeepalived reports whether the program was started under that name, or is a worker of such a daemon.
func startedAsKeepalived() bool {
	return filepath.Base(os.Args[0]) == dropin.Name || dropin.Current().AsKeepalived()
}

// printKeepalivedVersion prints what tools expect of keepalived --version. They read the first line, and
// look for the options that enable JSON dumps and SNMP.
func printKeepalivedVersion(w io.Writer) {
	_, _ = fmt.Fprintf(w, `%s

This is quorate %s, not keepalived. It follows keepalived 2.2.7, but has no D-Bus interface.

configure options: --enable-snmp --enable-json --enable-bfd --enable-regex --with-init=systemd

Config options:  NFTABLES LVS REGEX VRRP VRRP_AUTH VRRP_VMAC JSON BFD SNMP_VRRP SNMP_CHECKER SYSTEMD_NOTIFY
`, dropin.Version, buildinfo.Version)
}

// followKeepalived replaces clusterd's defaults with keepalived's. The supervisor and its workers have the same
// command line, so all arrive at the same settings.
func (s *settings) followKeepalived(f *pflag.FlagSet) {
	if s.file == "" {
		s.file = defaultFileOfDaemon()
	}
	s.takeOver = s.takeOver || os.Getenv(takeOverEnv) != ""
	_ = os.Unsetenv(takeOverEnv) // an upgrade keeps the environment
	if !f.Changed("no-syslog") {
		s.facility = cmp.Or(s.facility, dropin.Facility)
	}
	names := pidNames{namespace: s.namespace}
	if s.pidFile == "" || s.vrrpPID == "" || s.checkerPID == "" {
		names = startingKeywords(s.file)
		names.namespace = cmp.Or(s.namespace, names.namespace)
	}
	if s.upgrade && s.pidFile == "" {
		s.pidFile = runningPIDFile(s.file, s.namespace)
	}
	if s.pidFile == "" { // otherwise the children's default files would belong to another daemon
		s.pidFile = names.path(dropin.Name)
	}
	if abs, err := filepath.Abs(s.pidFile); err == nil {
		s.pidFile = abs
	}
	d := dropin.Current()
	if s.worker == "" {
		d = dropin.Adopt(s.pidFile)
	}
	if !f.Changed("pid") || d.ID == dropin.DefaultID {
		s.vrrpPID = cmp.Or(s.vrrpPID, names.path("vrrp"))
		s.checkerPID = cmp.Or(s.checkerPID, names.path("checkers"))
	}
	s.memberRunDir = s.runDir
	if !f.Changed("run-dir") {
		s.runDir, s.ownsRunDir = d.RunDir(), true
		if _, err := os.Stat(s.runDir); err != nil && !canCreate(s.runDir) { // keepalived needs no writable /run
			s.runDir = filepath.Join(filepath.Dir(s.pidFile), filepath.Base(dropin.RunRoot)+"-"+d.ID)
		}
	}
	s.note = dropin.Note{ID: d.ID, PID: os.Getpid(), PIDFile: s.pidFile, Namespace: names.namespace, RunDir: s.runDir}
	s.note.File, _ = filepath.Abs(s.file)
}

// canCreate reports whether a directory is writable, or could be made.
func canCreate(dir string) bool {
	err := unix.Access(dir, unix.W_OK)
	return err == nil || errors.Is(err, unix.ENOENT) && dir != "/" && canCreate(filepath.Dir(dir))
}

// fileEnv holds the default configuration file that the daemon has chosen at its start.
const fileEnv = "QUORATE_DEFAULT_FILE"

func defaultFileOfDaemon() string {
	if file := os.Getenv(fileEnv); file != "" {
		return file
	}
	file := dropin.ConfigFile
	if !dropin.Current().AsKeepalived() { // otherwise an earlier release has started it
		program, _ := exec.LookPath(os.Args[0])
		file = dropin.DefaultFile("", program)
	}
	_ = os.Setenv(fileEnv, file) // the name and value are valid
	return file
}

// pidNames are the keywords that change the paths of the PID files.
type pidNames struct {
	namespace, instance string
	inDirectory         bool // use_pid_dir
}

func (n pidNames) path(process string) string {
	path := dropin.PIDPath(process, n.namespace, n.instance)
	if n.inDirectory && n.namespace == "" {
		return filepath.Join(filepath.Dir(path), dropin.Name, filepath.Base(path))
	}
	return path
}

// keywordsEnv holds the result of pidKeywords at the daemon's start, as NAMESPACE/INSTANCE or NAMESPACE/INSTANCE/.
const keywordsEnv = "QUORATE_PID_KEYWORDS"

// startingKeywords is pidKeywords for the file as it was when the daemon started. So an edit moves neither the PID
// files nor the run directory, which the workers and the supervisor's successor after an upgrade must find.
func startingKeywords(path string) pidNames {
	if parts := strings.Split(os.Getenv(keywordsEnv), "/"); len(parts) > 1 {
		return pidNames{parts[0], parts[1], len(parts) > 2}
	}
	n := pidKeywords(path)
	value := n.namespace + "/" + n.instance
	if n.inDirectory {
		value += "/"
	}
	_ = os.Setenv(keywordsEnv, value) // the name and value are valid
	return n
}

// runningPIDFile returns the PID file of the only daemon that runs a configuration file, or "". namespace is the
// value of -s.
func runningPIDFile(file, namespace string) string {
	file, _ = filepath.Abs(file)
	list := slices.DeleteFunc(dropin.List(dropin.RunRoot), func(n dropin.Note) bool {
		return n.File != file || namespace != "" && n.Namespace != namespace
	})
	if len(list) != 1 {
		return ""
	}
	return list[0].PIDFile
}

// pidKeywords reads the keywords in a main file. The supervisor does not parse configurations.
func pidKeywords(path string) (n pidNames) {
	f, err := conffile.Open(path)
	if err != nil {
		return n
	}
	defer f.Close()
	text, _ := io.ReadAll(io.LimitReader(f, config.MaxBytes))
	keyword := regexp.MustCompile(`(?m)^[ \t]*(?:(net_namespace|instance)[ \t]+"?([\w.-]+)|use_pid_dir\b)`)
	for _, m := range keyword.FindAllSubmatch(text, -1) {
		switch string(m[1]) {
		case "instance":
			n.instance = string(m[2])
		case "net_namespace":
			n.namespace = string(m[2])
		default:
			n.inDirectory = true
		}
	}
	return n
}

// withFlags applies the flags that stand for keywords under the name keepalived.
func (s *settings) withFlags(c *config.Config) {
	if c == nil || !dropin.Current().AsKeepalived() {
		return
	}
	if s.snmp {
		c.Global.SNMP.VRRP.V, c.Global.SNMP.Checker.V = true, true
	}
	c.Global.SNMP.Socket.V = cmp.Or(s.snmpSocket, c.Global.SNMP.Socket.V)
	if s.umask >= 0 {
		c.Global.Umask.V, c.Global.Umask.Set = s.umask, true
	}
}

// refuseRunningKeepalived fails if another program runs under the PID file, unless this one is to replace it.
func (s *settings) refuseRunningKeepalived() error {
	if pid := dropin.Running(s.pidPath()); pid != 0 && pid != os.Getpid() && !s.takeOver {
		return fmt.Errorf("keepalived is already running (pid %d, PID file %s)\n  remedy: stop it, or give "+
			"this daemon its own PID file with -p FILE", pid, s.pidPath())
	}
	return nil
}
