package sim

import (
	"slices"
	"time"

	"quorate/sim/wire"
)

// conditions is what a client's load met from an instant on. The exceptions to "never worse than
// plain VRRP" are stated in these terms.
type conditions struct {
	from time.Duration
	// target is the director that the client's neighbour entry names, or named last.
	target string
	// stranded: the target holds the VIP, and the client does not reach it reliably.
	stranded bool
	// disturbed: a daemon does not run, or the cluster's connections are impaired.
	disturbed bool
	// twoOwners: two directors with running daemons hold the VIP.
	twoOwners bool
}

// observe records the conditions of all loads, so that a fault between two requests is not missed.
func (w *World) observe() {
	for _, h := range w.hosts {
		for _, l := range h.loads {
			l.observe()
		}
	}
}

// observe records the conditions if they have changed.
func (l *load) observe() {
	w, was := l.h.w, l.at(l.h.w.now)
	now := conditions{from: was.from, target: was.target, disturbed: w.syncImpaired()}
	for _, n := range l.h.nics {
		if e := n.neigh[l.vip]; e != nil && e.state != neighIncomplete && e.state != neighFailed {
			now.target = w.byMAC(e.mac)
		}
	}
	if h := w.Host(now.target); h != nil {
		now.stranded = h.on && slices.ContainsFunc(h.nics, func(n *nic) bool {
			return n.has(l.vip) && (h.frozen != nil || !hear(h, l.h, n.index()))
		})
	}
	owners := 0
	for _, h := range w.hosts {
		if h.director && h.works() && slices.ContainsFunc(h.nics, func(n *nic) bool { return n.has(l.vip) }) {
			owners++
		}
	}
	if now.twoOwners = owners > 1; now != was {
		now.from = w.now
		l.met = append(l.met, now)
	}
}

// at returns the conditions at an instant.
func (l *load) at(t time.Duration) conditions {
	for _, c := range slices.Backward(l.met) {
		if c.from <= t {
			return c
		}
	}
	return conditions{}
}

// periods yields each set of conditions with the instant at which it ended.
func (l *load) periods(yield func(conditions, time.Duration) bool) {
	for k, c := range l.met {
		to := l.h.w.now
		if k+1 < len(l.met) {
			to = l.met[k+1].from
		}
		if !yield(c, to) {
			return
		}
	}
}

func (w *World) syncImpaired() bool {
	for _, a := range w.hosts {
		if !a.director {
			continue
		}
		if !a.works() || a.frozen != nil || len(a.nics[0].addrs) == 0 {
			return true
		}
		for _, b := range w.hosts {
			n, m := a.nics[0], b.nics[0]
			if b.director && a != b && (!linked(a, b) || n.lan.Lossy(n.port, m.port, wire.ClassRaft)) {
				return true
			}
		}
	}
	return false
}
