package flows

import "time"

// flush answers a Flush. A marker travels through the kernel's sync daemon and the checker worker, behind
// all earlier reports. When it arrives, the queued reports become due, and Flushed follows the last of them.
type flush struct {
	wanted   uint64 // the last Flush
	draining uint64 // the marker that has arrived; 0: none has
	done     uint64
	probeAt  time.Duration // the earliest time for another Probe
}

// probeAgain is after how long a marker counts as lost.
const probeAgain = time.Second

// nextProbe returns when a marker is to be sent. It must follow the entries of any scan.
func (r *Relay) nextProbe() (at time.Duration, ok bool) {
	f := &r.flush
	if f.wanted == f.done || f.draining != 0 {
		return 0, false
	}
	_, scanning := r.Scanning()
	return f.probeAt, !scanning
}

func (r *Relay) marked(id uint64) {
	if f := &r.flush; id <= f.done || id > f.wanted || f.draining != 0 {
		return
	}
	r.flush.draining, r.flush.probeAt = id, 0
	for _, a := range r.addresses() {
		for _, i := range a.items {
			a.await(i)
		}
	}
	if r.asked != nil {
		r.asked.due = true
		for _, i := range r.asked.keys {
			i.due = true
		}
	}
}

func (r *Relay) advanceFlush() {
	f := &r.flush
	if f.draining != 0 {
		if _, scanning := r.Scanning(); scanning { // reports were lost meanwhile
			f.draining = 0
		} else if r.joined && r.all.due == 0 && (r.asked == nil || !r.asked.due) {
			f.done, f.draining = f.draining, 0
			r.actions = append(r.actions, Flushed{ID: f.done})
		}
	}
	if at, ok := r.nextProbe(); ok && r.now >= at {
		f.probeAt = r.now + probeAgain
		r.actions = append(r.actions, Probe{ID: f.wanted})
	}
}
