package daemon

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"quorate/internal/program/control"
	"quorate/internal/program/dropin"
	"quorate/node/host"
	"quorate/node/host/statedir"
)

// servedByMember reports whether the cluster member on this host runs the configuration that this daemon would.
func (s *settings) servedByMember() bool {
	if !dropin.Current().AsKeepalived() || !s.isMember() || s.isLeaving() {
		return false
	}
	pushed, _ := filepath.Glob(filepath.Join(s.generations(), "gen-*"))
	return dropin.Follows(s.stateDir) == s.pidFile || s.note.ID == dropin.DefaultID && len(pushed) > 0 && !s.takeOver
}

// isLeaving reports whether "clusterctl leave" is returning this member to keepalived.
func (s *settings) isLeaving() bool { return statedir.Unfinished(s.stateDir).Leaves }

// holdPlace is keepalived on a cluster member. The daemon runs in clusterd.service, and may own VIPs for as long
// as this process lives. So stopping keepalived releases the VIPs, and the member keeps its vote.
//
// upgraded says that the process has been running before, so that this is no start of keepalived.
func (s *settings) holdPlace(ctx context.Context, upgraded bool, log *slog.Logger) error {
	idle := newIdler(log, func(sig syscall.Signal) {
		if sig == syscall.SIGHUP {
			go s.reloadMember(ctx, log)
		} else {
			s.relayDump(sig, log)
		}
	})
	if err := dropin.Follow(s.stateDir, s.pidFile); err != nil {
		return &exitError{exitFatal, err}
	}
	s.forgetWorkers()
	s.note.Placeholder = true
	if err := errors.Join(s.note.Save(), s.writePID()); err != nil { // again, which tells a command that waits for the conversion
		return &exitError{exitFatal, err}
	}
	if !upgraded {
		if err := s.startMember(ctx); err != nil {
			return &exitError{exitFatal, err}
		}
	}
	// A failure does not fail the start, which would cost this host its VIPs at the next boot. status reports it.
	if s.hasEdit(upgraded) {
		s.reloadMember(ctx, log)
	}
	log.Info("This host is a cluster member, so clusterd.service runs the configuration. Stopping keepalived " +
		"releases this host's VIPs until it is started again")
	_, _ = daemon.SdNotify(false, daemon.SdNotifyReady+"\nSTATUS=cluster member: VIPs need clusterd.service too")
	s.started()
	idle.wait(ctx, nil)
	s.awaitRelease()
	return nil
}

// noticedPath is a file that exists while a member's worker knows that keepalived is stopped.
func noticedPath(runDir, worker string) string { return filepath.Join(runDir, worker+".suspended") }

// awaitRelease ends this process only once the member has released its VIPs and stopped its scripts. The caller
// may stop the service behind the VIPs right after it has stopped keepalived.
func (s *settings) awaitRelease() {
	const limit, releasing = 3 * time.Second, 100 * time.Millisecond
	_ = os.Remove(s.pidFile)
	awaited := func(worker string) bool {
		member, _, _ := host.ReadNote(s.memberRunDir)
		_, err := os.Stat(noticedPath(s.memberRunDir, worker))
		return err != nil && member != 0 && dropin.Follows(s.stateDir) == s.pidFile
	}
	for began := time.Now(); (awaited("vrrp") || awaited("checker")) && time.Since(began) < limit; {
		time.Sleep(20 * time.Millisecond)
	}
	time.Sleep(releasing)
}

// forgetWorkers deletes the files of the standalone daemon that this process has been. The member has adopted its
// VIPs and services.
func (s *settings) forgetWorkers() {
	for _, path := range []string{s.vrrpPID, s.checkerPID} {
		_ = os.Remove(path)
	}
	if !s.ownsRunDir {
		return
	}
	files, _ := os.ReadDir(s.runDir)
	for _, f := range files {
		if f.Name() != control.LockName && f.Name() != "clusterd.log" {
			_ = os.RemoveAll(filepath.Join(s.runDir, f.Name()))
		}
	}
}
