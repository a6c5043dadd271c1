package supervisor

import (
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"quorate/internal/base/nowait"
)

// essential reports whether a worker's death may stop the others.
func (c *child) essential() bool { return c.Demand == nil && c.Serves == "" }

// wake starts an idle auxiliary worker if a message is waiting for it.
func (w *watchdog) wake(c *child) {
	if _, err := nowait.Receive(int(c.conns[0].f.Fd()), make([]byte, 1), unix.MSG_PEEK|unix.MSG_DONTWAIT); err != nil {
		return
	}
	c.idle = false
	if err := w.start(c); err != nil {
		w.later(c, err)
	}
}

// namespaceFor opens the network namespace for an auxiliary worker, which lacks the right to enter one
// itself. It returns nil for the supervisor's own namespace.
func (w *watchdog) namespaceFor(c *child) (*os.File, error) {
	if c.Serves == "" {
		return nil, nil
	}
	served := w.find(c.Serves).cmd
	if served == nil {
		return nil, fmt.Errorf("it depends on the %s worker, which is not running", c.Serves)
	}
	path := fmt.Sprintf("/proc/%d/ns/net", served.Process.Pid)
	ours, _ := os.Readlink("/proc/thread-self/ns/net")
	// A security profile that hides the link does not allow other namespaces either.
	if theirs, _ := os.Readlink(path); theirs == "" || theirs == ours {
		return nil, nil
	}
	return os.Open(path)
}

// upgradeNotice is how long the workers have to act on SignalUpgrade.
const upgradeNotice = 300 * time.Millisecond

// noticeUpgrade lets the workers prepare the routers' BFD sessions for the upgrade, if BGP is in use.
func (w *watchdog) noticeUpgrade() {
	if w.alive(func(c *child) bool { return c.Serves != "" }) {
		w.signal(SignalUpgrade, (*child).essential)
		time.Sleep(upgradeNotice)
	}
}

// SignalStopping tells the checker worker that clusterd is about to stop.
const SignalStopping = unix.Signal(45)

// noticeStop precedes the end of the vrrp worker, if BGP is in use. That worker shuts BFD down, so the routers
// end their sessions before the checker worker gets its own SIGTERM.
func (w *watchdog) noticeStop() {
	if w.alive(func(c *child) bool { return c.Serves != "" }) {
		w.signal(SignalStopping, func(c *child) bool { return c.Name == "checker" })
	}
}
