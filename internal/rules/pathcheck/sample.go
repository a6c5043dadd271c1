package pathcheck

import (
	"net/netip"
	"slices"
	"time"

	"quorate/internal/rules/fitness"
)

// The status lists the probes of the first samplesPerVIP services of each VIP, up to maxSamples.
const samplesPerVIP, maxSamples = 3, 64

func (t *Tracker) sample(x *probed) {
	if len(t.samples) == maxSamples {
		return
	}
	n := 0
	for _, o := range t.samples {
		if o.addr.Addr() == x.addr.Addr() {
			n++
		}
	}
	if n < samplesPerVIP {
		t.samples = append(t.samples, x)
	}
}

// Probes returns the state of a sample of the services, and of some more that fail.
func (t *Tracker) Probes() (list []fitness.Probe) {
	for _, x := range slices.Concat(t.samples, t.failing[:min(len(t.failing), maxReported)]) {
		if slices.ContainsFunc(list, func(p fitness.Probe) bool { return p.Service == x.addr }) {
			continue
		}
		p := fitness.Probe{Service: x.addr, Worked: x.worked, Failures: x.dead}
		switch {
		case x.listed != t.round:
		case x.probedAt == 0 || x.outdated:
			p.Result = fitness.Pending
		case x.down():
			p.Result, p.At, p.Misdelivered = fitness.Down, x.probedAt, x.how == returned
		case x.dead > 0:
			p.Result, p.At, p.Misdelivered = fitness.Failed, x.probedAt, x.how == returned
		default:
			p.Result, p.At = fitness.Passed, x.probedAt
		}
		p.Unanswered = (p.Result == fitness.Down || p.Result == fitness.Failed) && x.how == unanswered
		list = append(list, p)
	}
	return list
}

// passedSince reports whether the last probe of a service has passed, and was sent after an instant.
func (t *Tracker) passedSince(service netip.AddrPort, at time.Duration) bool {
	x := t.targets[service]
	return x != nil && x.probedAt > at && x.due-interval >= at && x.bad == 0
}

// FailsSince returns when the probes of a service began to fail, or 0.
func (t *Tracker) FailsSince(service netip.AddrPort) time.Duration {
	if x := t.targets[service]; x != nil {
		return x.since
	}
	return 0
}

// Held notes that this host has some VIPs. Their services are probed as soon as it has released them, to confirm the move.
func (t *Tracker) Held(has func(netip.Addr) bool) {
	for _, x := range t.samples {
		if has(x.addr.Addr()) {
			t.clear(x)
			x.due, x.probedAt, x.listed = 0, 0, min(x.listed, t.round-1)
		}
	}
}
