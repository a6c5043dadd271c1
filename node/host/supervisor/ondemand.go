package supervisor

import (
	"os"

	"quorate/internal/base/nowait"
)

// envUnobserved tells a worker that its peer starts on demand and has not started yet.
const envUnobserved = "QUORATE_UNOBSERVED"

// Unobserved reports whether this worker was started before its peer, which starts on demand.
func Unobserved() bool { return os.Getenv(envUnobserved) != "" }

// dormant reports whether a worker is still waiting for its first demand.
func (c *child) dormant() bool { return c.Demand != nil && c.started.IsZero() }

// maxBacklog limits the kernel memory of the messages that one worker has queued for a dormant peer. It
// holds about 800 events.
const maxBacklog = 1 << 20

// trimBacklog drops the oldest messages that wait for a dormant worker, so that it gets the newest ones.
func (w *watchdog) trimBacklog(c *child) {
	for _, in := range c.conns {
		for _, out := range w.find(in.peer).conns {
			if out.peer != c.Name {
				continue
			}
			sender, receiver := int(out.f.Fd()), int(in.f.Fd())
			for {
				if used, room := nowait.SendQueue(sender); used <= min(room/2, maxBacklog) {
					break
				}
				if _, err := nowait.Receive(receiver, nil, 0); err != nil {
					break
				}
			}
		}
	}
}
