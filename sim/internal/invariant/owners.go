package invariant

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/sim/internal/journal"
	"quorate/sim/internal/sched"
	"quorate/sim/internal/timeline"
	"quorate/sim/wire"
)

// S1: two kernels that answer for the same VIP and receive each other's adverts do so for at most
// T = 3 x advert interval + skew of the lower priority + twice the longest delay + processing.
// Plain VRRP cannot resolve a pair without two-way connectivity, so such pairs are only logged.
//
// S2: a VIP that needs a lease never has two owners, not even for an instant.

// pair is two kernels that hold the same VIP.
type pair struct {
	vip       netip.Addr
	a, b      *Host
	since     time.Duration // start of the overlap
	connected bool
	merged    time.Duration // start of the two-way connectivity
	logged    bool          // the pair is in the journal
	excused   bool          // at the last deadline, see overdue
	gen       uint64
}

// Ownership is the set of owners of a VIP from an instant on.
type Ownership struct {
	VIP  netip.Addr
	At   time.Duration
	Held []string
}

// History lists changes of ownership, oldest first.
type History []Ownership

// Owners returns the current owners of a VIP.
func (h History) Owners(vip netip.Addr) []string {
	for _, o := range slices.Backward(h) {
		if o.VIP == vip {
			return o.Held
		}
	}
	return nil
}

// Since returns the current owners of a VIP, and the instant since which holds has been true of its
// owners without a break.
func (h History) Since(vip netip.Addr, holds func([]string) bool) (since time.Duration, owners []string) {
	for _, o := range slices.Backward(h) {
		if o.VIP != vip {
			continue
		}
		if !holds(o.Held) {
			break
		}
		since = o.At
	}
	return since, h.Owners(vip)
}

// Record appends the owners of a VIP, unless they are unchanged.
func (h *History) Record(vip netip.Addr, at time.Duration, owners []string) {
	if was := h.Owners(vip); was == nil || !slices.Equal(was, owners) {
		*h = append(*h, Ownership{vip, at, append([]string{}, owners...)})
	}
}

// Bar builds the picture of a VIP's owners.
func (h History) Bar(vip netip.Addr, end time.Duration) timeline.Bar {
	return timeline.MakeBar(vip.String(), end, func(yield func(time.Duration, []string)) {
		for _, o := range h {
			if o.VIP == vip {
				yield(o.At, o.Held)
			}
		}
	})
}

// processing is allowed in addition to the protocol's own times.
const processing = time.Millisecond

// VIPs returns the VIPs of all current and earlier configurations, sorted.
func (j *Checker) VIPs() []netip.Addr { return j.vips }

// History returns all changes of ownership, in order.
func (j *Checker) History() History { return j.history }

// Owners returns the current owners of a VIP.
func (j *Checker) Owners(vip netip.Addr) []string { return j.history.Owners(vip) }

// Configured must be called after a director's configuration has changed.
func (j *Checker) Configured() {
	for _, h := range j.hosts {
		if h.Config() == nil {
			continue
		}
		for _, i := range h.Config().Instances {
			for _, v := range i.Addresses() {
				if a := v.Prefix.Addr(); !slices.Contains(j.vips, a) {
					j.vips = append(j.vips, a)
				}
			}
		}
	}
	slices.SortFunc(j.vips, netip.Addr.Compare)
	j.Look()
}

func (j *Checker) holders(vip netip.Addr) (list []*Host) {
	for _, h := range j.hosts {
		if h.Holds(vip) {
			list = append(list, h)
		}
	}
	return list
}

// Connected reports whether two hosts reach each other in both directions and without loss on a
// segment. For two directors this refers to adverts, and otherwise to pings and ARP.
func Connected(a, b *Host, segment int) bool {
	c := wire.ClassVRRP
	switch {
	case a.DropsInput() || b.DropsInput():
		return false
	case !a.Director || !b.Director:
		c = wire.ClassICMP | wire.ClassARP
	case a.DropsAdverts() || b.DropsAdverts():
		return false
	}
	return a.Reaches(b.View, segment, c) && b.Reaches(a.View, segment, c) && !lossy(a, b, segment, c)
}

func lossy(a, b *Host, segment int, c wire.Class) bool {
	return a.Lossy(b.View, segment, c) || b.Lossy(a.View, segment, c)
}

// rivals reports whether two hosts hold a VIP on a segment on which they are connected.
func rivals(vip netip.Addr, a, b *Host) bool {
	for i := range a.Segments() {
		if a.HasOn(i, vip) && b.HasOn(i, vip) && Connected(a, b, i) {
			return true
		}
	}
	return false
}

// sameAddress reports whether two holders of an address hold the same VIP. A link-local address is
// another one on each segment.
func sameAddress(vip netip.Addr, a, b *Host) bool {
	if !vip.IsLinkLocalUnicast() {
		return true
	}
	for i := range a.Segments() {
		if a.HasOn(i, vip) && b.HasOn(i, vip) {
			return true
		}
	}
	return false
}

// Look must be called whenever ownership or connectivity may have changed.
func (j *Checker) Look() {
	for _, h := range j.hosts {
		if !h.Director {
			continue
		}
		h.noteOutage(j.world.Now())
	}
	if len(j.conns.group) > 0 && !mesh(j.conns.group) {
		j.conns.changedAt = j.world.Now()
	}
	for _, vip := range j.vips {
		held := j.holders(vip)
		j.history.Record(vip, j.world.Now(), names(held))
		for k, a := range held {
			delete(j.routes.spells, condition{rule: ruleUnserved, vip: vip, host: a}) // even between two samples
			for _, b := range held[k+1:] {
				if sameAddress(vip, a, b) {
					j.trackPair(vip, a, b)
				}
			}
		}
	}
	j.pairs = slices.DeleteFunc(j.pairs, func(p pair) bool {
		if p.a.Holds(p.vip) && p.b.Holds(p.vip) && sameAddress(p.vip, p.a, p.b) {
			return false
		}
		if p.logged {
			j.world.Note("", journal.Owners, fmt.Sprintf("%v is no longer held by both %s and %s; the "+
				"split brain lasted %s",
				p.vip, p.a.Name(), p.b.Name(), sched.Seconds(j.world.Now()-p.since)))
		}
		return true
	})
}

func names(hosts []*Host) []string {
	list := make([]string, len(hosts))
	for i, h := range hosts {
		list[i] = h.Name()
	}
	return list
}

// trackPair starts the clock of S1 when two owners become connected.
func (j *Checker) trackPair(vip netip.Addr, a, b *Host) {
	i := slices.IndexFunc(j.pairs, func(p pair) bool { return p.vip == vip && p.a == a && p.b == b })
	if i < 0 {
		j.pairs = append(j.pairs, pair{vip: vip, a: a, b: b, since: j.world.Now()})
		i = len(j.pairs) - 1
		j.pairs[i].connected = !rivals(vip, a, b) // the first comparison below must count as a change
		j.checkLease(j.pairs[i])
	}
	p := &j.pairs[i]
	connected := rivals(vip, a, b)
	if connected == p.connected {
		return
	}
	p.connected = connected
	p.gen++
	if !connected {
		p.logged = true
		j.apart++
		j.world.Note("", journal.Owners,
			fmt.Sprintf("%v is held by both %s and %s, which have no two-way VRRP connectivity: outside S1",
				vip, a.Name(), b.Name()))
		return
	}
	p.merged = j.world.Now()
	bound, gen := j.bound(vip, a, b), p.gen
	j.world.After(bound+time.Nanosecond, func() { j.overdue(vip, a, b, gen, bound) })
}

// overdue runs when a pair has used up its time.
func (j *Checker) overdue(vip netip.Addr, a, b *Host, gen uint64, bound time.Duration) {
	i := slices.IndexFunc(j.pairs, func(p pair) bool {
		return p.vip == vip && p.a == a && p.b == b && p.gen == gen && p.connected
	})
	if i < 0 || j.world.Now()-j.pairs[i].merged <= bound {
		return
	}
	// A host without a daemon is fenced only by an announcement. A daemon that returns gets T again.
	if missed := a.MissedSuccessor(vip) || b.MissedSuccessor(vip); missed || j.pairs[i].excused {
		j.pairs[i].excused = missed
		j.world.After(bound, func() { j.overdue(vip, a, b, gen, bound) })
		return
	}
	j.pairs[i].logged = true
	j.violate(exclusive, "%v has been held by both %s and %s since %s, longer than the limit of %s [%s; %s]",
		vip, a.Name(), b.Name(), sched.Stamp(j.pairs[i].since), sched.Seconds(bound), a.Describe(), b.Describe())
}

// bound is S1's T for two hosts and a VIP.
func (j *Checker) bound(vip netip.Addr, a, b *Host) time.Duration {
	var longest time.Duration
	for _, h := range []*Host{a, b} {
		if h.Config() == nil {
			continue
		}
		for _, i := range h.Config().Instances {
			if i.Has(vip) {
				longest = max(longest, MasterDown(i))
			}
		}
	}
	return longest + 2*j.world.MaxDelay() + processing
}

// afterOutage is how long a VIP that was taken without a lease may have two owners once leases are granted
// again (docs/failover.md). A killed daemon no longer knows that it had none.
const afterOutage = 3 * time.Second

// afterRestart is how long an owner that restarts during an outage of the store assumes that it continues: 7 s, on
// a clock that may be slow. Otherwise an upgrade would leave a VIP without an owner for the rest of the outage.
const afterRestart = 7700 * time.Millisecond

// noteOutage records until when the director may own VIPs without a lease.
func (h *Host) noteOutage(now time.Duration) {
	_, unavailable := h.Leases()
	switch store := h.Store(); {
	case unavailable:
		h.leaselessUntil, h.outageStore = now+afterOutage, store
	case store != nil && h.outageStore != nil:
		if store != h.outageStore {
			h.restartedUntil = now + afterRestart
		}
		h.outageStore = nil
	}
}

// checkLease checks S2 for a new pair. The configuration may leave a VIP to plain VRRP while leases
// are unavailable.
func (j *Checker) checkLease(p pair) {
	for _, h := range []*Host{p.a, p.b} {
		conf := h.Config()
		if conf == nil {
			return
		}
		i := slices.IndexFunc(conf.Instances, func(i *config.Instance) bool { return i.Has(p.vip) })
		if i < 0 {
			return
		}
		name := conf.Instances[i].Name
		unavailable := j.world.Now() < h.leaselessUntil
		if !conf.Cluster.Leases(name) || unavailable && conf.Cluster.LeaseLost(name) == config.WithoutQuorumVRRP {
			return
		}
		if j.world.Now() < h.restartedUntil && conf.Cluster.LeaseLost(name) != config.WithoutQuorumRelease {
			return
		}
	}
	j.violate(leased, "%v is held by both %s and %s, although the lease allows only one owner [%s; %s]",
		p.vip, p.a.Name(), p.b.Name(), p.a.Describe(), p.b.Describe())
}

// MasterDown is an instance's longest master-down interval: at its base priority, or at priority 1
// if scripts can lower it. The formula (RFC 3768 6.1, RFC 9568 6.1) is deliberately independent of
// the code under test.
func MasterDown(i *config.Instance) time.Duration {
	if len(i.TrackScripts) > 0 {
		return MasterDownAt(i, 1)
	}
	return MasterDownAt(i, i.Priority.V)
}

// MasterDownAt is the master-down interval at an effective priority.
func MasterDownAt(i *config.Instance, priority int) time.Duration {
	adverts := cmp.Or(i.DownTimerAdverts.V, 3)
	unit := time.Second
	if i.Version.V == 3 {
		unit = i.AdvertInt.V
	}
	return time.Duration(adverts)*i.AdvertInt.V + time.Duration(256-priority)*unit/256
}
