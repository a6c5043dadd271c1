package takeovercmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"syscall"
	"time"

	"quorate/api"
	"quorate/config"
	"quorate/internal/base/pulse"
	"quorate/internal/program/control"
	"quorate/internal/program/dropin"
	"quorate/node/host/proc"
	"quorate/node/host/supervisor"
)

// replace kills keepalived, keeps systemd from starting it again, and deletes its firewall rules.
func (h *handover) replace(ctx context.Context, theirs *config.Config) error {
	_, standsIn := noteOf(h.clusterd()) // then the service starts clusterd from now on
	inUnit := unitOf(h.keepalived.PID) == unit
	parent, parentName := parentOf(h.keepalived.PID)
	if err := h.kill(ctx); err != nil {
		h.withdraw()
		return fmt.Errorf("cannot end keepalived (pid %d): %w", h.keepalived.PID, err)
	}
	if len(proc.Keepaliveds(h.clusterd())) == 0 { // several daemons share their tables
		removeFirewall(ctx, theirs)
	}
	switch {
	case !inUnit && (parent != 1 || h.insisted):
		return h.awaitRestart(ctx, parent, parentName)
	case !inUnit || standsIn:
		return nil
	}
	if err := systemctl(ctx, "disable", "--now", unit); err != nil { // --now cancels an automatic restart
		return api.Errorf(api.CodeInternal, "clusterd has taken over, but %s may start again: %v", unit, err).
			WithHint("run systemctl disable --now %s", unit)
	}
	_ = systemctl(ctx, "reset-failed", unit) // it fails if the unit is no longer loaded
	return nil
}

// kill ends keepalived without its cleanup, which would remove the VIPs and run notify_stop. All of its processes
// are frozen first, because each reacts to the death of another.
func (h *handover) kill(ctx context.Context) (err error) {
	all := []*os.Process{h.parent}
	defer func() {
		if err != nil {
			_ = signal(all, syscall.SIGCONT)
		}
	}()
	if err := h.parent.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	for _, k := range proc.Keepaliveds(0) { // a worker may have been restarted since the first look
		if k.PID != h.keepalived.PID {
			continue
		}
		for _, pid := range k.Children {
			child, err := os.FindProcess(pid)
			if err != nil {
				return err
			}
			all = slices.Insert(all, 0, child) // the parent dies last, or the kernel would wake its children
		}
	}
	if err := signal(all, syscall.SIGSTOP); err != nil {
		return err
	}
	if err := signal(all, syscall.SIGKILL); err != nil {
		return err
	}
	for slices.ContainsFunc(all, func(p *os.Process) bool { return alive(p.Pid) }) {
		if !pulse.Sleep(ctx, 10*time.Millisecond) {
			break // they cannot run again
		}
	}
	return nil
}

func signal(list []*os.Process, sig syscall.Signal) (errs error) {
	for _, p := range list {
		if err := p.Signal(sig); !errors.Is(err, os.ErrProcessDone) {
			errs = errors.Join(errs, err)
		}
	}
	return errs
}

// alive is false for a zombie.
func alive(pid int) bool { return proc.Args(pid)[0] != "" }

// makePlaceholder turns a clusterd that runs under the name keepalived into the process whose presence lets the
// cluster member own VIPs. As in an upgrade, its workers end without releasing anything.
func (h *handover) makePlaceholder(ctx context.Context, note dropin.Note) error {
	_, _, stateDir := control.ReadLock(h.runDir)
	if stateDir == "" {
		return fmt.Errorf("keepalived keeps running: %s does not name clusterd's state directory", h.runDir)
	}
	before, err := os.Stat(note.PIDFile)
	if err == nil {
		err = dropin.Follow(stateDir, note.PIDFile)
	}
	if err == nil {
		err = h.parent.Signal(supervisor.SignalUpgrade)
	}
	if err != nil {
		return fmt.Errorf("keepalived keeps running: %w", err)
	}
	hasWorkers := func(k proc.Keepalived) bool { return k.PID == note.PID }
	for pulse.Sleep(ctx, 50*time.Millisecond) {
		now, err := os.Stat(note.PIDFile)
		if err == nil && !now.ModTime().Equal(before.ModTime()) && !slices.ContainsFunc(proc.Keepaliveds(0), hasWorkers) {
			return nil
		}
	}
	return api.Errorf(api.CodeTimeout, "keepalived (pid %d) has not handed its VIPs and services to the cluster "+
		"member", note.PID).WithHint("read its log (journalctl -u keepalived), then repeat the command")
}

// withdraw undoes "keepalived --take-over" after a refusal. The old keepalived gets its PID file back, and the
// new daemon stops, which leaves the VIPs and services in place.
func (h *handover) withdraw() {
	note, standsIn := noteOf(h.clusterd())
	if !standsIn || !alive(h.keepalived.PID) ||
		!slices.Contains(proc.Args(note.PID), "--take-over") && proc.Getenv(note.PID, "QUORATE_TAKE_OVER") == "" {
		return
	}
	_ = os.WriteFile(note.PIDFile, []byte(strconv.Itoa(h.keepalived.PID)+"\n"), 0o644) // keepalived runs without it too
	_ = syscall.Kill(note.PID, syscall.SIGTERM)
	for begun := time.Now(); alive(note.PID) && time.Since(begun) < defaultTimeout; {
		time.Sleep(20 * time.Millisecond)
	}
}
