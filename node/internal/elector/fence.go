package elector

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/node/internal/admission"
	"quorate/node/internal/event"
	"quorate/vrrp"
)

// HeartbeatLife is how long a Heartbeat lasts. It ends before any backup can have missed enough
// adverts to take over, even if the next advert was about to be sent.
func HeartbeatLife(c *config.Config) time.Duration {
	life := 2 * time.Second
	for _, i := range c.Instances {
		adverts := time.Duration(cmp.Or(i.DownTimerAdverts.V, 3))
		life = min(life, max((adverts-1)*i.AdvertInt.V, i.AdvertInt.V/2))
	}
	return life
}

// evidenceFence is the state behind ArmFence and Heartbeat.
type evidenceFence struct {
	changed bool // the VIPs that this host holds may have changed
	armed   bool // an ArmFence was sent
	lacks   bool // see Unfenced
	vips    []netip.Addr
	life    time.Duration
	beat    time.Duration // the last Heartbeat
}

// deadline is a fallback: heartbeats normally go out with adverts and need no timer of their own.
func (f *evidenceFence) deadline() (time.Duration, bool) {
	return f.beat + f.life*3/4, len(f.vips) > 0
}

// fenceChanged makes both fences look at all instances again at the end of the Step.
func (e *Elector) fenceChanged() { e.fence.changed, e.leaseFence.changed = true, true }

// updateFence keeps the kernel informed about the held VIPs and the daemon's health.
func (e *Elector) updateFence() {
	f := &e.fence
	if !e.can.Fence || e.generations.Running == nil {
		return
	}
	lapsed := len(f.vips) > 0 && e.now-f.beat >= f.life
	// An instance that has not started may have inherited a VIP that the kernel has silenced.
	if (f.changed || lapsed) && !slices.ContainsFunc(e.instances,
		func(i *instance) bool { return i.start.inherited && !i.started && !e.stopped }) {
		if vips := e.fencedVIPs(); lapsed || !f.armed || !slices.Equal(vips, f.vips) {
			f.vips, f.armed = vips, true
			e.emit(event.ArmFence{VIPs: vips})
		}
		f.changed, f.life = false, HeartbeatLife(e.generations.Running)
	}
	if len(f.vips) > 0 && (f.beat == 0 || e.now-f.beat >= f.life*2/5) {
		f.beat = e.now
		e.emit(event.Heartbeat{})
	}
}

func (e *Elector) fencedVIPs() (list []netip.Addr) {
	for _, i := range e.instances {
		if i.m.State() == vrrp.Master && i.fenced(e) {
			list = append(list, admission.Addrs(i.all)...)
		}
	}
	slices.SortFunc(list, netip.Addr.Compare)
	return slices.Compact(list)
}

// fenced reports whether the kernel may silence the instance's VIPs. Those of an address owner
// (priority 255) are the host's own, and another VRRP daemon on this host may serve them too.
func (i *instance) fenced(e *Elector) bool {
	return e.otherDaemon.name == "" && !e.stopped && i.cfg.Priority.V != vrrp.PriorityOwner &&
		e.cluster().Fences(i.cfg.Name)
}

// cluster returns the cluster block of the running configuration.
func (e *Elector) cluster() *config.Cluster {
	if e.generations.Running == nil {
		return &config.Cluster{}
	}
	return &e.generations.Running.Cluster
}

// leaseFence is the state behind Fence.
type leaseFence struct {
	stale   bool // an owner has sent an advert since the last Fence
	changed bool // owners or addresses have changed
	next    time.Duration
	addrs   []netip.Addr // of the last Fence
	left    []netip.Addr // see leaves
}

// leaseDeadline is an instance's entry in that fence.
type leaseDeadline struct {
	armed bool
	until time.Duration
}

// renewLeaseFence extends the deadlines. It follows the adverts, but acts at most once per half
// advert interval for all instances together.
func (e *Elector) renewLeaseFence() {
	f := &e.leaseFence
	if !e.can.Fence || !f.changed && (!f.stale || e.now < f.next) {
		return
	}
	var a event.Fence
	shortest := time.Second
	for _, i := range e.instances {
		if !i.timedFence(e) {
			i.fence.armed = false
			continue
		}
		until, held := i.heldUntil(e)
		if held {
			shortest = min(shortest, i.cfg.AdvertInt.V)
		} else {
			until = e.now
		}
		for _, v := range i.all {
			a.Addrs = append(a.Addrs, v.Prefix.Addr())
			if held || i.fence.armed {
				a.Held = append(a.Held, event.HeldUntil{Addr: v.Prefix.Addr(), Until: until})
			}
		}
		i.fence.armed, i.fence.until = held, until
	}
	if len(e.index.common) > 0 {
		e.shareDeadlines(&a)
	}
	if len(a.Addrs) > 0 || len(f.addrs) > 0 {
		e.emit(a)
	}
	*f = leaseFence{next: e.now + shortest/2, addrs: a.Addrs, left: f.left}
}

// shareDeadlines corrects the entries of addresses that several instances have, such as fe80::1 on
// different links. The kernel fences an address on all interfaces, so it must answer for as long as
// any of those instances may.
func (e *Elector) shareDeadlines(a *event.Fence) {
	latest := map[netip.Addr]time.Duration{}
	for _, i := range e.instances {
		until := never
		if i.timedFence(e) {
			until = i.fence.until
		}
		for _, v := range i.all {
			if addr := v.Prefix.Addr(); e.index.common[addr] {
				latest[addr] = max(latest[addr], until)
			}
		}
	}
	a.Addrs = slices.DeleteFunc(a.Addrs, func(addr netip.Addr) bool { return latest[addr] == never })
	a.Held = slices.DeleteFunc(a.Held, func(h event.HeldUntil) bool { return latest[h.Addr] == never })
	for k, h := range a.Held {
		a.Held[k].Until = max(h.Until, latest[h.Addr])
	}
}

// grantDeadline sets the deadline of a new owner's VIPs before they are added.
func (i *instance) grantDeadline(e *Elector) {
	f := &e.leaseFence
	until, held := i.heldUntil(e)
	switch {
	case !e.can.Fence || !i.timedFence(e):
	case f.changed || i.fence.armed || !held || len(e.index.common) > 0:
		f.changed = true
		e.renewLeaseFence()
	default: // hundreds of instances may take over at once: name only this one
		a := event.Fence{Addrs: f.addrs}
		for _, v := range i.all {
			a.Held = append(a.Held, event.HeldUntil{Addr: v.Prefix.Addr(), Until: until})
		}
		i.fence.armed, i.fence.until = true, until
		f.next = min(f.next, e.now+i.cfg.AdvertInt.V/2)
		e.emit(a)
	}
}

// leaves records the addresses that an instance no longer has. Another instance here may get them
// without being their owner.
func (f *leaseFence) leaves(i *instance, had, has []config.Address) {
	for _, v := range had {
		if a := v.Prefix.Addr(); i.fence.armed && !contains(has, a) {
			f.left = append(f.left, a)
		}
	}
}

// silenceLeft ends the deadline of those addresses unless an owner here has taken them over.
func (e *Elector) silenceLeft() {
	a := event.Fence{Addrs: e.leaseFence.addrs}
	for _, addr := range e.leaseFence.left {
		if slices.Contains(a.Addrs, addr) &&
			!slices.ContainsFunc(e.instances, func(i *instance) bool { return i.fence.armed && i.lists(addr) }) {
			a.Held = append(a.Held, event.HeldUntil{Addr: addr, Until: e.now})
		}
	}
	if e.leaseFence.left = nil; len(a.Held) > 0 && e.can.Fence {
		e.emit(a)
	}
}

// heldUntil returns the end of an owner's lease, or of the backups' wait for its adverts if that is
// earlier.
func (i *instance) heldUntil(e *Elector) (until time.Duration, held bool) {
	until, held = i.m.HeldUntil()
	return min(until, i.decide(e, nil).HoldUntil), held
}

func (i *instance) timedFence(e *Elector) bool { return i.leased() && i.fenced(e) }
