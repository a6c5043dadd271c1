package supervisor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"quorate/internal/base/boost"
)

// SignalUpgrade asks the watchdog to replace itself and its workers by the binary that now lies
// where it was started from: SIGRTMIN+10 as the C library counts (clusterd --upgrade sends it).
const SignalUpgrade = syscall.Signal(44)

const upgradedEnv = "CLUSTERD_UPGRADED"

// Upgraded says, once, whether this process took the place of one that ran before.
func Upgraded() bool {
	was := os.Getenv(upgradedEnv) != ""
	_ = os.Unsetenv(upgradedEnv)
	return was
}

// headStart is for how long the first worker may start alone after an upgrade.
const headStart = 2 * time.Second

// holdBack delays a worker's start until the first one is ready. No adverts are sent until then, and on a busy host
// three programs that start at once take long enough for a backup to take over.
func (w *watchdog) holdBack(c *child) {
	c.timer = time.AfterFunc(headStart, func() { deliver(w, w.starts, c) })
	w.held = append(w.held, c.timer)
}

func (w *watchdog) releaseHeld() {
	for _, t := range w.held {
		if t.Stop() {
			t.Reset(0)
		}
	}
}

// upgrade puts the new binary in the place of this process, which keeps its pid, its arguments and
// its environment. The vrrp and checker workers are killed instead of stopped: an orderly end would
// give up addresses and services, while after a sudden one the next workers adopt both. It returns
// only if the old binary goes on, with the reason.
func (w *watchdog) upgrade(ctx context.Context) error {
	path := strings.TrimSuffix(w.Binary, " (deleted)")
	if path == "" {
		return errors.New("cannot determine the path of the clusterd binary")
	}
	// What cannot even say its version would leave nobody behind to go on.
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	out, err := exec.CommandContext(ctx, path, "--version").CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s --version: %w: %s", path, err, strings.TrimSpace(string(out)))
	}
	w.Logger.Info("Replacing this process", "binary", path, "version", strings.TrimSpace(string(out)))
	w.sdNotify(daemon.SdNotifyReloading)
	w.stopping, w.upgrading = true, true
	w.giveSign()
	w.end(syscall.SIGTERM, func(c *child) bool { return c.Name == "cluster" })
	if w.flushLog != nil { // exec discards queued lines; wait now, while the vrrp worker still runs
		w.flushLog()
	}
	w.noticeUpgrade()
	w.end(syscall.SIGKILL, func(c *child) bool { return c.Name != "vrrp" }) // on a busy host, even dying takes time
	boost.Begin()
	w.end(syscall.SIGKILL, func(*child) bool { return true })
	shelf, undo := w.bequeathShelf()
	err = w.onThread(func() error {
		boost.Confine()
		return syscall.Exec(path, os.Args, append(os.Environ(), upgradedEnv+"=1", shelf))
	})
	boost.End()
	undo()
	w.stopping, w.upgrading = false, false
	w.giveSign()
	for _, c := range w.children {
		if c.dormant() || c.idle {
			continue
		}
		if serr := w.start(c); serr != nil {
			w.later(c, serr)
		}
	}
	w.sdNotify(daemon.SdNotifyReady)
	return fmt.Errorf("%s: %w", path, err)
}
