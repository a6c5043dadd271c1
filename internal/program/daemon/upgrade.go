package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"quorate/internal/program/dropin"
	"quorate/node/host"
	"quorate/node/host/clock"
	"quorate/node/host/statedir"
	"quorate/node/host/supervisor"
)

// upgradeLimit is how long the running daemon may take to be replaced: its cluster worker hands
// over a leadership first.
const upgradeLimit = 20 * time.Second

// replaceRunning asks the clusterd of the run directory to replace itself, and waits until it has.
func (s *settings) replaceRunning(ctx context.Context) (failure error) {
	refuse := func(format string, args ...any) error {
		return &exitError{exitFatal, fmt.Errorf("upgrade: "+format, args...)}
	}
	if err := s.refuseLegacy(); err != nil {
		return refuse("%w", err)
	}
	switch used, err := s.inUse(); {
	case err != nil:
		return refuse("%w", err)
	case !used && dropin.Current().AsKeepalived():
		return refuse("keepalived is not running here: %s is not locked\n  remedy: start keepalived, or specify "+
			"its PID file with -p. To upgrade a cluster member, run: clusterd --upgrade", s.lockPath())
	case !used:
		return refuse("clusterd is not running here: %s is not locked\n  remedy: start clusterd, or "+
			"specify its run directory with --run-dir", s.lockPath())
	}
	alive, file, stateDir := host.ReadNote(s.runDir)
	member := alive != 0 && file == ""
	if err := s.checkRunFormat(); err != nil {
		return refuse("%w", err)
	}
	if member {
		if err := statedir.CheckFormat(stateDir); err != nil {
			return refuse("%w", err)
		}
	}
	path := s.pidPath()
	before, err := os.Stat(path)
	if err != nil {
		return refuse("%w", err)
	}
	b, err := os.ReadFile(path)
	if err != nil {
		return refuse("%w", err)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(b)))
	if err != nil || pid < 2 {
		return refuse("%s contains %q instead of a PID", path, b)
	}
	// The running one starts what lies where it was started from. That must be this file.
	exe := fmt.Sprintf("/proc/%d/exe", pid)
	old, err := os.Readlink(exe)
	if err != nil {
		return refuse("%w", err)
	}
	old = strings.TrimSuffix(old, " (deleted)")
	mine, err := os.Stat("/proc/self/exe")
	if err != nil {
		return refuse("%w", err)
	}
	if there, err := os.Stat(old); err != nil || !os.SameFile(there, mine) {
		self, _ := os.Executable()
		return refuse("the running clusterd was started from %s, not from %s\n  remedy: install the new "+
			"binary as %s and run %s --upgrade", old, self, old, old)
	}
	if member {
		if err := otherBuild(ctx); err != nil {
			return refuse("%w", err)
		}
		undo := liftOldFence(stateDir)
		defer func() {
			if failure != nil {
				undo()
			}
		}()
	}
	if err := syscall.Kill(pid, supervisor.SignalUpgrade); err != nil {
		return refuse("cannot signal process %d: %w", pid, err)
	}
	ctx, cancel := context.WithTimeout(ctx, upgradeLimit)
	defer cancel()
	for {
		select {
		case <-ctx.Done():
			return refuse("process %d still runs the old binary after %v; see its log", pid, upgradeLimit)
		case <-time.After(20 * time.Millisecond):
		}
		if err := syscall.Kill(pid, 0); errors.Is(err, syscall.ESRCH) {
			return refuse("process %d has exited; see its log", pid)
		}
		// The new one writes the pid file again once it has its lock.
		now, err := os.Stat(path)
		if err == nil && !now.ModTime().Equal(before.ModTime()) {
			fmt.Printf("process %d runs the new binary %s\n", pid, old)
			if member {
				s.awaitControlSocket()
			}
			s.awaitLease()
			return nil
		}
	}
}

// awaitControlSocket waits for the cluster worker, which starts after the vrrp worker, so that a script can
// run clusterctl next.
func (s *settings) awaitControlSocket() {
	for end := time.Now().Add(upgradeLimit); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if conn, err := net.Dial("unix", filepath.Join(s.runDir, "ctl.sock")); err == nil {
			_ = conn.Close()
			return
		}
	}
}

// awaitLease waits until the new workers have renewed the VIP leases. Until then the owner has an extended
// lease, which makes a failover take longer.
func (s *settings) awaitLease() {
	for until := host.LeasedUntil(s.runDir); until != 0; time.Sleep(50 * time.Millisecond) {
		now := host.LeasedUntil(s.runDir)
		switch {
		case now > until:
			return
		case clock.Instant() >= until:
			fmt.Fprintln(os.Stderr, "clusterd: warning: the VIP lease was not renewed after the upgrade, so "+
				"this director no longer owns its VIPs; run clusterctl why")
			return
		case now != 0:
			until = now // it was shortened
		}
	}
}
