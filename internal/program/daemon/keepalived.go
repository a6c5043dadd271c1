package daemon

import (
	"errors"
	"fmt"
	"log/slog"
	"log/syslog"
	"os"
	"strconv"
	"strings"
	"syscall"

	"github.com/spf13/pflag"

	"quorate/node/host/supervisor"
)

// likeKeepalived is what flags say that unit files and scripts of keepalived have.
type likeKeepalived struct {
	keepVRRP    bool // -V
	keepIPVS    bool // -I
	dontRespawn bool // -R
	vrrpPID     string
	checkerPID  string
	signum      string
	testOutput  string // of -t
	genhash     bool
	version     bool
	takeOver    bool
	snmp        bool   // -x
	snmpSocket  string // -A
	umask       int    // -u; negative if not given
}

// withoutEffect are flags that are taken so that a command line goes on to work. Who loses
// something by that is told what to do instead.
var withoutEffect = []struct{ long, short, value, why string }{
	{"release-vips", "X", "", ""}, // always so
	{"address-monitoring", "a", "", ""},
	{"core-dump", "m", "", ""},
	{"core-dump-pattern", "M", "PATTERN", ""},
	{"no_bfd", "B", "", ""},
	{"bfd_pid", "b", "FILE", ""},
	{"all", "", "", ""},
	{"ignore-sigint", "", "", "clusterd stops at SIGINT"},
	{"keepalived-log-file", "g", "FILE", "read the log in syslog, or with -l on standard error"},
	{"flush-log-file", "", "", ""},
	{"all-config", "e", "", "in the configuration file, add include_check above the include lines"},
}

// forKeywords are flags that work only under the name keepalived, each with the remedy for clusterd.
var forKeywords = [][2]string{
	{"snmp", "set enable_snmp_vrrp, enable_snmp_checker and enable_traps in global_defs"},
	{"snmp-agent-socket", "set snmp_socket in global_defs"},
	{"umask", "set umask in global_defs"},
}

func (k *likeKeepalived) add(f *pflag.FlagSet) {
	f.BoolVarP(&k.snmp, "snmp", "x", false, "")
	f.StringVarP(&k.snmpSocket, "snmp-agent-socket", "A", "", "")
	k.umask = -1
	f.FuncP("umask", "u", "", func(mask string) error {
		n, err := strconv.ParseUint(mask, 0, 9)
		if err == nil {
			k.umask = int(n)
		} else if startedAsKeepalived() {
			return errors.New("expected a number such as 0022")
		}
		return nil
	})
	f.BoolVar(&k.takeOver, "take-over", false, "") // clusterctl take-over ends the keepalived of the PID file
	for _, name := range []string{"snmp", "snmp-agent-socket", "umask", "take-over"} {
		_ = f.MarkHidden(name)
	}
	f.BoolVarP(&k.keepVRRP, "dont-release-vrrp", "V", false,
		"on exit, keep VIPs, routes and rules, and send no priority 0 advert")
	f.BoolVarP(&k.keepIPVS, "dont-release-ipvs", "I", false, "on exit, keep the IPVS services in the kernel")
	f.BoolVarP(&k.dontRespawn, "dont-respawn", "R", false,
		"exit when a worker dies, instead of restarting it")
	f.StringVarP(&k.vrrpPID, "vrrp_pid", "r", "", "write the PID of the vrrp worker to `FILE`")
	f.StringVarP(&k.checkerPID, "checkers_pid", "c", "", "write the PID of the checker worker to `FILE`")
	f.StringVar(&k.signum, "signum", "",
		"print the signal number for `NAME` (STOP, RELOAD, DATA, STATS, STATS_CLEAR or JSON) and exit")
	f.BoolP("no-syslog", "G", false, "do not log to syslog, even with -S")
	f.BoolVarP(&k.genhash, "genhash", "T", false, "see clusterctl genhash")
	_ = f.MarkHidden("genhash")
	for _, w := range withoutEffect {
		if w.value == "" {
			f.BoolP(w.long, w.short, false, "")
		} else {
			f.StringP(w.long, w.short, "", "")
		}
		_ = f.MarkHidden(w.long)
	}
	f.Lookup("core-dump-pattern").NoOptDefVal = "core"
	f.Lookup("keepalived-log-file").NoOptDefVal = "keepalived.log"
}

// signals are keepalived's names for what a signal asks for.
var signalsByName = map[string]syscall.Signal{"STOP": syscall.SIGTERM, "RELOAD": syscall.SIGHUP,
	"DATA": syscall.SIGUSR1, "STATS": syscall.SIGUSR2, "JSON": supervisor.SignalJSON,
	"STATS_CLEAR": supervisor.SignalStatsClear}

// other does what is asked for instead of running; done says that there was something.
func (k *likeKeepalived) other() (done bool, err error) {
	switch n, known := signalsByName[k.signum]; {
	case k.version:
		printKeepalivedVersion(os.Stderr)
		return true, nil
	case k.genhash:
		return true, &exitError{exitFatal,
			errors.New("-T is not supported; to print the digest of a page, run clusterctl genhash with " +
				"the same options")}
	case k.signum == "":
		return false, nil
	case !known:
		return true, &exitError{exitFatal,
			fmt.Errorf("--signum %q: must be STOP, RELOAD, DATA, STATS, STATS_CLEAR or JSON", k.signum)}
	default:
		_, err := fmt.Println(int(n))
		return true, err
	}
}

// warn tells of flags whose user would miss something.
func (k *likeKeepalived) warn(f *pflag.FlagSet, log *slog.Logger) {
	for _, w := range forKeywords {
		if f.Changed(w[0]) && !startedAsKeepalived() {
			log.Warn("--"+w[0]+" has no effect", "next", w[1])
		}
	}
	for _, w := range withoutEffect {
		if w.why != "" && f.Changed(w.long) {
			log.Warn("--"+w.long+" has no effect", "next", w.why)
		}
	}
}

// notePID writes the pid file that keepalived's process of this worker has, and returns what
// removes it.
func (k *likeKeepalived) notePID(worker string, log *slog.Logger) func() {
	path := map[string]string{"vrrp": k.vrrpPID, "checker": k.checkerPID}[worker]
	if path == "" {
		return func() {}
	}
	if err := writeNumber(path, os.Getpid()); err != nil {
		log.Warn("cannot write the PID file of this worker", "error", err)
	}
	return func() {
		if text, _ := os.ReadFile(path); strings.TrimSpace(string(text)) == strconv.Itoa(os.Getpid()) {
			_ = os.Remove(path) // unless a keepalived has taken over
		}
	}
}

// facilityOf reads -S: 0 to 7, local0 to local7, user or daemon.
func facilityOf(s string) (syslog.Priority, error) {
	n, err := strconv.Atoi(strings.TrimPrefix(s, "local"))
	switch {
	case s == "user":
		return syslog.LOG_USER, nil
	case s == "daemon":
		return syslog.LOG_DAEMON, nil
	case err != nil || n < 0 || n > 7:
		return 0, &exitError{exitFatal,
			fmt.Errorf("-S %s: must be 0 to 7, local0 to local7, user or daemon", s)}
	}
	return syslog.LOG_LOCAL0 + syslog.Priority(n)<<3, nil
}
