package flows

import "time"

// flush answers a Flush. A marker travels through the kernel's sync daemon and the checker worker, behind
// all earlier reports. When it arrives, the queued reports become due, and Flushed follows the last of them.
//
// An owner also sends a marker every ten seconds, because a kernel that has stopped reporting looks idle.
type flush struct {
	wanted   uint64 // the last Flush
	draining uint64 // the Flush whose marker has arrived; 0: none has
	done     uint64
	probeAt  time.Duration // the earliest time for another Probe
	// unanswered counts the probes since the kernel last reported anything.
	unanswered int
	heardAt    time.Duration
}

const (
	// probeAgain is after how long a marker counts as lost.
	probeAgain = time.Second
	// probeIdle is after how long without a report an owner tests its kernel.
	probeIdle = 10 * time.Second
	// stalledAfter counts probes instead of time, so that a stall of this process is not taken for the kernel's.
	stalledAfter = 4
)

// Stalled reports whether the kernel or the checker worker has stopped reporting connections.
func (r *Relay) Stalled() bool { return r.flush.unanswered >= stalledAfter }

// nextProbe returns when a marker is to be sent. One for a Flush must follow the entries of any scan.
func (r *Relay) nextProbe() (at time.Duration, ok bool) {
	f := &r.flush
	if _, scanning := r.Scanning(); f.wanted != f.done && f.draining == 0 && !scanning || f.unanswered > 0 {
		return f.probeAt, true
	}
	return max(f.probeAt, f.heardAt+probeIdle), r.sink.told && (r.Serves() || r.active.vips != nil)
}

// kernelReported handles any report or marker.
func (r *Relay) kernelReported() {
	if r.Stalled() {
		r.rescan()
	}
	r.flush.unanswered, r.flush.heardAt = 0, r.now
}

// marked handles the marker of a Probe, whose ID is one more than that of the last Flush before it.
func (r *Relay) marked(probe uint64) {
	id := probe - 1
	if f := &r.flush; probe == 0 || id <= f.done || id > f.wanted || f.draining != 0 {
		return
	}
	r.flush.draining, r.flush.probeAt = id, 0
	for _, a := range r.addresses() {
		a.items.each(a.await)
	}
	if r.asked != nil {
		r.asked.due = true
		r.asked.index().each(func(i *item) { i.due = true })
	}
}

func (r *Relay) advanceFlush() {
	f := &r.flush
	if f.draining != 0 {
		if _, scanning := r.Scanning(); scanning { // reports were lost meanwhile
			f.draining, f.probeAt = 0, r.now+probeAgain
		} else if r.joined && r.all.due == 0 && (r.asked == nil || !r.asked.due) {
			f.done, f.draining = f.draining, 0
			r.actions = append(r.actions, Flushed{ID: f.done})
		}
	}
	if at, ok := r.nextProbe(); ok && r.now >= at {
		f.probeAt = r.now + probeAgain
		f.unanswered++
		r.actions = append(r.actions, Probe{ID: f.wanted + 1})
	}
}
