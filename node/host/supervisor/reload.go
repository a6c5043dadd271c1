package supervisor

import "syscall"

// reloadAll passes SIGHUP on. A worker that is still starting gets it later, because the signal would kill it.
func (w *watchdog) reloadAll() {
	for _, c := range w.children {
		c.missed = c.cmd != nil && !c.ready
	}
	w.signal(syscall.SIGHUP, func(c *child) bool { return c.ready })
}

func (w *watchdog) becameReady(c *child) {
	if c.ready = true; c.missed && c.cmd != nil {
		c.missed = false
		_ = c.cmd.Process.Signal(syscall.SIGHUP)
	}
}
