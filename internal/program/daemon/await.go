package daemon

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"quorate/node/host/statedir"
)

// isMember says whether clusterctl init or join was run for this state directory.
func (s *settings) isMember() bool {
	_, err := os.Stat(filepath.Join(s.stateDir, "node.json")) // written last
	if err != nil {
		_, err = statedir.Member(s.stateDir) // from the spare copy
	}
	return err == nil
}

// isWitness says whether this host only votes: it runs nothing that is pushed.
func (s *settings) isWitness() bool {
	self, err := statedir.Member(s.stateDir)
	return s.file == "" && err == nil && self.Witness
}

// awaitMembership waits until clusterctl init or join has made this host a member. It returns false
// if it was told to stop before. Until then nothing runs: a keepalived.conf on this host is
// probably that of a running keepalived, and two programs with one file would both own its
// addresses.
func (s *settings) awaitMembership(ctx context.Context, log *slog.Logger) (bool, error) {
	if s.isMember() {
		return true, nil
	}
	idle := newIdler(log, func(syscall.Signal) {})
	defer signal.Stop(idle.sigs)
	words := []any{"state_dir", s.stateDir, "next",
		"run clusterctl init (first director) or clusterctl join --address IP (the others); clusterd then " +
			"continues automatically"}
	if _, err := os.Stat(defaultFile); err == nil {
		words = append(words, "not_read", defaultFile+" is ignored in cluster mode",
			"standalone", "to use that file without a cluster, run clusterd -f "+defaultFile)
	}
	log.Warn("This host belongs to no cluster yet; waiting", words...)
	if _, err := daemon.SdNotify(false, daemon.SdNotifyReady+
		"\nSTATUS=waiting for clusterctl init or join"); err != nil {
		log.Warn("cannot notify systemd", "error", err)
	}
	s.started()
	look := time.NewTicker(500 * time.Millisecond)
	defer look.Stop()
	for idle.wait(ctx, look.C) {
		if s.isMember() {
			log.Info("This host is now a cluster member", "state_dir", s.stateDir)
			_, _ = daemon.SdNotify(false, "STATUS=") // it waits no more
			return true, nil
		}
	}
	return false, nil
}
