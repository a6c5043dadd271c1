package fencing

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/internal/peak"
)

// leaseFence is the state behind node.Fence, the timed fence of "takeover quorum".
type leaseFence struct {
	addrs []netip.Addr // of all instances that need a lease
	held  map[netip.Addr]deadline
	// released are VIPs that this host does not hold, but may still have and be silent for.
	released map[netip.Addr]bool
	begun    bool        // what a previous worker left has been dealt with
	ending   bool        // the daemon is shutting down
	used     peak.Window // maxLifetime less the smallest margin of a renewal
}

// deadline is until when the host may answer for a VIP, and until when the kernel really does.
type deadline struct{ until, ends time.Duration }

const (
	maxLifetime = 24 * time.Hour
	minLifetime = 20 * time.Millisecond // the kernel counts in units of up to 10 ms
)

// leaseLifetimes returns the lifetimes that the tables need a rule for, longest first: two to three
// advert intervals, and a ladder below that for a lease that is about to end.
func leaseLifetimes(c *config.Config) (list []time.Duration) {
	for _, i := range c.Instances {
		if !c.Cluster.Leases(i.Name) {
			continue
		}
		n, interval := time.Duration(cmp.Or(i.DownTimerAdverts.V, 3)), i.AdvertInt.V
		for halves := 2 * n; halves >= 2*n-2 && halves > 0; halves-- {
			list = append(list, max(minLifetime, (halves*interval/2-interval/20).Truncate(time.Millisecond)))
		}
	}
	for d, longest := minLifetime, slices.Max(append(list, 0)); d < longest; d *= 2 {
		list = append(list, d)
	}
	slices.Sort(list)
	list = slices.Compact(list)
	slices.Reverse(list)
	return list
}

// SetLeases performs a node.Fence action.
func (f *Fencer) SetLeases(a node.Fence) {
	l := &f.lease
	if f.kernel == nil {
		return
	}
	if l.ending { // the next owner is about to take over, and the VIPs may not be removed yet
		_ = f.kernel.Silence(sortedAddrs(l.held))
		return
	}
	if l.held == nil {
		l.held, l.released = map[netip.Addr]deadline{}, map[netip.Addr]bool{}
	}
	if !slices.Equal(a.Addrs, l.addrs) {
		f.changeLeased(a.Addrs)
	}
	var silent []netip.Addr
	now, due := clock.Instant(), map[time.Duration][]netip.Addr{}
	for _, h := range a.Held {
		switch was := l.held[h.Addr]; {
		case h.Until <= now:
			silent = append(silent, h.Addr)
			delete(l.held, h.Addr)
			l.released[h.Addr] = true
		case was.until != h.Until || now+f.lifetime(h.Until-now) > was.ends: // a lifetime is rounded down
			due[h.Until] = append(due[h.Until], h.Addr)
			if was.ends > 0 {
				l.used.Add(now, maxLifetime-(was.ends-now))
			}
			l.held[h.Addr] = deadline{h.Until, now + f.lifetime(h.Until-now)}
			delete(l.released, h.Addr)
		}
	}
	if !f.knowsLifetimes() {
		return
	}
	for _, until := range slices.Sorted(maps.Keys(due)) {
		f.check(f.keep(due[until], until))
	}
	f.check(f.kernel.Silence(silent))
}

// keep lets the kernel answer until an instant. The process may be stopped between reading the clock
// and sending the packet, which would extend the deadline; in that case it corrects it.
func (f *Fencer) keep(list []netip.Addr, until time.Duration) error {
	for now := clock.Instant(); until > now; {
		d := f.lifetime(until - now)
		err := f.kernel.Keep(list, d)
		then := clock.Instant()
		if err != nil || d > until-now || then+d <= until {
			return err
		}
		now = then
	}
	return f.kernel.Silence(list)
}

// lifetime returns the longest known lifetime that does not exceed limit.
func (f *Fencer) lifetime(limit time.Duration) time.Duration {
	for _, d := range f.want.Lifetimes {
		if d <= limit {
			return d
		}
	}
	return minLifetime
}

// Margin returns the smallest margin of a lease renewal in the last minute, or 0 if there was none.
func (f *Fencer) Margin() time.Duration {
	if used := f.lease.used.Max(clock.Instant()); used > 0 {
		return max(time.Nanosecond, maxLifetime-used) // 0 would hide the metric when it matters most
	}
	return 0
}

// changeLeased takes a new list of VIPs that need a lease, and frees the others.
func (f *Fencer) changeLeased(addrs []netip.Addr) {
	l := &f.lease
	listed := map[netip.Addr]bool{}
	for _, a := range addrs {
		listed[a] = true
		if _, held := l.held[a]; !held {
			l.released[a] = true // a previous worker may have silenced it
		}
	}
	if !l.begun {
		l.begun = true
		for a := range f.host.VIPs() {
			l.released[a] = l.released[a] || !listed[a]
		}
	}
	var free []netip.Addr
	for _, a := range l.addrs {
		if !listed[a] {
			free = append(free, a)
			delete(l.held, a)
			delete(l.released, a)
		}
	}
	maps.DeleteFunc(l.released, func(_ netip.Addr, released bool) bool { return !released })
	l.addrs = slices.Clone(addrs)
	if f.applied != nil && len(f.applied.Lifetimes) > 0 {
		f.check(f.kernel.Free(free))
	}
}

// Settle catches up once the installer is idle. It frees released VIPs, which are removed by then,
// because this host may be a real server of the new owner.
func (f *Fencer) Settle() {
	f.Sync()
	f.verify()
	f.retryNAT()
	f.reclaim()
	if l := &f.lease; len(l.released) > 0 && f.knowsLifetimes() && f.host.Idle() {
		remains, staying := f.host.Remains(), map[netip.Addr]bool{}
		for _, a := range l.addrs { // a restarted worker leaves its VIPs in place while it waits for a lease
			if l.released[a] && remains[a] {
				staying[a] = true
				delete(l.released, a)
			}
		}
		f.check(f.kernel.Free(sortedAddrs(l.released)))
		l.released = staying
	}
}

// repeatLeases sends all deadlines again.
func (f *Fencer) repeatLeases() {
	l := &f.lease
	a := node.Fence{Addrs: l.addrs}
	for _, addr := range sortedAddrs(l.held) {
		a.Held = append(a.Held, node.HeldUntil{Addr: addr, Until: l.held[addr].until})
	}
	clear(l.held)
	f.SetLeases(a)
}

func sortedAddrs[V any](m map[netip.Addr]V) []netip.Addr {
	return slices.SortedFunc(maps.Keys(m), netip.Addr.Compare)
}

// Stopping makes later calls of SetLeases silence all leased VIPs.
func (f *Fencer) Stopping() { f.lease.ending = true }
