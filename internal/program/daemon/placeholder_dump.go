package daemon

import (
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"quorate/config"
	"quorate/internal/program/dropin"
	"quorate/node/host"
	"quorate/node/host/conffile"
	"quorate/node/host/keepalived"
	"quorate/node/host/supervisor"
)

// relayDump has the member write a dump file. The member puts it into its run directory, so it is copied to /tmp.
func (s *settings) relayDump(sig syscall.Signal, log *slog.Logger) {
	name := map[syscall.Signal]string{syscall.SIGUSR1: "keepalived.data", syscall.SIGUSR2: "keepalived.stats",
		supervisor.SignalStatsClear: "keepalived.stats", supervisor.SignalJSON: "keepalived.json"}[sig]
	pid, _, _ := host.ReadNote(s.memberRunDir)
	from, asked := filepath.Join(s.memberRunDir, name), time.Now()
	_ = os.Remove(from)
	if pid == 0 || syscall.Kill(pid, sig) != nil {
		log.Warn("Cannot write "+name+", because clusterd is not running", "next", "systemctl start clusterd")
		return
	}
	to := s.dumpPath(name) // while the member writes
	text, err := awaitDump(from, asked)
	if err == nil {
		err = dropin.WriteDump(to, text, s.dumpMode(from))
	}
	if err != nil {
		log.Warn("Cannot write "+name, "error", err)
	}
}

// awaitDump reads a file as soon as the member has renamed it into place. keepalived-exporter reads the
// copy 10 ms after its signal, so the pause between attempts is a tenth of the time waited so far.
func awaitDump(path string, asked time.Time) ([]byte, error) {
	const limit, shortestPause = 2 * time.Second, 100 * time.Microsecond
	for {
		text, err := os.ReadFile(path)
		waited := time.Since(asked)
		if err == nil || waited > limit {
			return text, err
		}
		// time.Sleep would take at least a millisecond. A signal that ends the pause early does no harm.
		pause := syscall.NsecToTimespec(int64(max(waited/10, shortestPause)))
		_ = syscall.Nanosleep(&pause, nil)
	}
}

// dumpPath returns where keepalived would write a dump. It obeys the state_dump_file of this host's own file.
func (s *settings) dumpPath(name string) string {
	if name == keepalived.Data.String() {
		id, _ := s.nodeName() // without a name, only the conditional lines are missed
		opt := config.Options{ConfigID: id, Outline: true}
		if c, _ := config.ParseAsKeepalived(s.file, conffile.Source{}, opt); c != nil {
			return c.Global.StateDumpPath(os.TempDir())
		}
	}
	return filepath.Join(os.TempDir(), name)
}

// dumpMode returns the mode of a relayed dump: by --umask, or else as the member has written it.
func (s *settings) dumpMode(original string) os.FileMode {
	if s.umask >= 0 {
		return 0o666 &^ os.FileMode(s.umask)
	}
	if info, err := os.Stat(original); err == nil {
		return info.Mode().Perm()
	}
	return 0o600
}
