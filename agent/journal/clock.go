package journal

import (
	"fmt"
	"os"
	"strings"
	"time"

	"quorate/node"
	"quorate/node/host/clock"
)

// wallClock dates the entries of a journal by the wall clock as it stands now. Somebody may set
// that clock, or a time server. What was entered since the host was started can be dated anew,
// because the time since then is known; what is older keeps its date.
type wallClock struct {
	node   string // for the entry that tells of a jump
	boot   string // which start of the host this is
	wall   func() time.Time
	uptime func() time.Duration

	set    time.Duration // of the wall clock at the start of the host, as last looked at
	jumped time.Duration // uptime at the last jump
	by     time.Duration // and how far that was
}

const (
	clockJump  = time.Second      // in one step; a time server's smaller corrections need no word
	clockEvery = 10 * time.Second // looked at
)

func newWallClock(node string, wall func() time.Time) wallClock {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // empty without it: then nothing is dated anew
	boot, _, _ := strings.Cut(string(id), "-")
	return wallClock{node: node, boot: strings.TrimSpace(boot), wall: wall, uptime: clock.Instant}
}

// started is the wall time at which the host was started, by the clock as it stands now.
func (c *wallClock) started() time.Duration {
	return time.Duration(c.wall().UnixNano()) - c.uptime()
}

// look notices that the clock was set, dates all entries anew and tells of it.
func (j *Journal) look() {
	c := &j.clock
	now := c.started()
	by := now - c.set
	first := c.set == 0
	if c.set = now; first || by.Abs() < clockJump {
		return
	}
	c.jumped, c.by = c.uptime(), by
	j.redate()
	way := "forward"
	if by < 0 {
		way = "back"
	}
	j.enter(node.Entry{Time: c.wall(), Node: c.node, Event: node.EventClockJumped, Warn: true,
		Detail: fmt.Sprintf("the clock was set %s by %v; the times of earlier events are adjusted to match", way, by.Abs().Round(time.Millisecond))})
}

// redate dates what was entered since the host was started by the present clock.
func (j *Journal) redate() {
	for _, r := range j.rings {
		for _, e := range r.entries {
			if by := j.clock.set - e.Set; e.Boot == j.clock.boot && e.Boot != "" && by.Abs() >= clockJump {
				e.Time, e.Set, r.anew = e.Time.Add(by), j.clock.set, true
			}
		}
	}
}

// inFlight corrects the date of an entry that a worker made just before the clock jumped.
func (c *wallClock) inFlight(t time.Time) time.Time {
	if c.by != 0 && c.uptime()-c.jumped < clockEvery {
		if now, other := c.wall(), t.Add(c.by); other.Sub(now).Abs() < t.Sub(now).Abs() {
			return other
		}
	}
	return t
}

// dated is the time of an entry to show. One from before the host was started cannot be later than
// that: the clock was wrong then, or is now.
func (j *Journal) dated(e *entry) time.Time {
	if start := time.Unix(0, int64(j.clock.set)); e.Boot != "" && e.Boot != j.clock.boot &&
		j.clock.set != 0 && e.Time.After(start) {
		return start
	}
	return e.Time
}
