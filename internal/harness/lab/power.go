package lab

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"quorate/sim/netns"
)

// CutPower silences a host at once: no process reacts to the lost link, and no peer sees a socket close.
func CutPower(h *netns.Host) error {
	return errors.Join(freeze(h), h.Link(false), h.Kill(syscall.SIGKILL))
}

// ForgetBoot makes the next start of a director's clusterd look like the first after a reboot. All hosts of a lab
// share the kernel's boot ID, which clusterd keeps in a file until it stops cleanly.
func (d Director) ForgetBoot() error {
	path := filepath.Join(d.StateDir, "running")
	if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return os.WriteFile(path, []byte("an earlier boot"), 0o600)
}

// freeze returns when no thread of the host can run. SIGSTOP takes effect only when one thread of the
// process is scheduled to handle it. On a busy machine, a real-time thread keeps working until then.
func freeze(h *netns.Host) error {
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(time.Millisecond) {
		if err := h.Kill(syscall.SIGSTOP); err != nil {
			return err
		}
		list, err := h.Processes()
		if err != nil || !slices.ContainsFunc(list, canRun) {
			return err
		}
	}
	return fmt.Errorf("lab: host %s: its processes still run a minute after SIGSTOP", h.Name())
}

// canRun reports whether a thread of the process is running or in an interruptible sleep (proc(5)).
func canRun(p netns.Process) bool {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", p.PID)) // the pattern is valid
	return slices.ContainsFunc(files, func(name string) bool {
		stat, _ := os.ReadFile(name) // empty if the thread has ended
		state := stat[bytes.LastIndexByte(stat, ')')+1:]
		return bytes.HasPrefix(state, []byte(" R")) || bytes.HasPrefix(state, []byte(" S"))
	})
}
