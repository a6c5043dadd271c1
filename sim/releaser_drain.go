package sim

import (
	"net/netip"
	"slices"
	"time"

	"quorate/internal/rules/stranded"
	"quorate/node"
	"quorate/node/netstate"
	"quorate/sim/internal/kernel"
	"quorate/sim/wire"
)

const (
	// transactionTime is how long a change of nftables takes.
	transactionTime = 15 * time.Millisecond
	// bridgeFor is how long the checker worker has to take over a kept address.
	bridgeFor = 3 * time.Second
)

// detailOf returns the election's facts about the instance of a VIP with drain_connections, or the zero
// value.
func (d *daemon) detailOf(vip netip.Addr) node.Detail {
	if e, isOurs := d.proc.m.(*node.Elector); isOurs && d.disk != nil && d.drainTime(vip) > 0 {
		for _, detail := range e.Details() {
			if detail.Config.Has(vip) {
				return detail
			}
		}
	}
	return node.Detail{}
}

// bridge keeps a VIP on lo before a healthy owner removes it, as the vrrp worker does.
func (d *daemon) bridge(op *netstate.Op) {
	vip := op.Address.Prefix.Addr()
	isRelieved := op.Remove && op.Kind() == netstate.Address && d.detailOf(vip).Relieved
	if isRelieved && d.canKeep(vip) && !d.k.Keeps(vip) {
		d.k.Keep(vip, bridgeFor)
	}
}

// canKeep reports whether the kernel can keep a VIP out of ARP.
func (d *daemon) canKeep(vip netip.Addr) bool { return vip.Is6() || d.k.HasNftables() }

// removeKept is the vrrp worker's part of an orderly stop.
func (d *daemon) removeKept() {
	for _, v := range stranded.SiteOf(d.conf).Drained() {
		d.k.Unkeep(v.Addr)
	}
}

// standingOf is what the vrrp worker says about a VIP.
func (r *releaser) standingOf(v stranded.VIP) stranded.Standing {
	detail := r.d.detailOf(v.Addr)
	return stranded.StandingOf(r.d.stateOf(v.Instance), 0, false).After(v, detail.Relieved, detail.Rescues)
}

// actForDrain performs the actions of drain_connections.
func (r *releaser) actForDrain(a stranded.Action) {
	k := r.d.k
	switch a := a.(type) {
	case stranded.Inspect:
		r.post(0, r.inspect())
	case stranded.Listen:
		r.listening = a.VIPs
	case stranded.SendTest:
		if n := k.NIC(a.VIP.Link); n != nil {
			k.SendTest(n, wire.MAC(a.To), a.VIP.Addr)
		}
	case stranded.Keep:
		k.Keep(a.VIP.Addr, a.For+stranded.KeepMargin)
	case stranded.Unkeep:
		if a.Closes {
			r.close(stranded.Close{Services: stranded.Services{a.VIP.Addr: a.VIP}})
		}
		k.Unkeep(a.VIP.Addr)
	case stranded.Forward:
		r.inOrder(func() { r.post(0, stranded.Forwarded{VIP: a.VIP.Addr, Failed: !k.Forward(a)}) })
	case stranded.Unforward:
		r.inOrder(func() { k.Unforward(a.VIP) })
	case stranded.EndHold:
		if len(r.d.conf.VirtualServers) == 0 { // the simulated kernel has one rule for this and for connection sync
			r.inOrder(func() { k.AllowResets(a.VIP) })
		}
	case stranded.Progress:
		r.d.w.log.Report(r.d.Name, a.Entry())
	}
}

// inOrder runs a change of nftables after the earlier ones. It is lost if the worker dies first.
func (r *releaser) inOrder(change func()) {
	r.queued = append(r.queued, change)
	r.later(time.Duration(len(r.queued))*transactionTime, r.commit)
}

func (r *releaser) commit() {
	change := r.queued[0]
	r.queued = r.queued[1:]
	change()
}

// inspect finds that only a host with nftables can keep an IPv4 VIP, or pass packets on.
func (r *releaser) inspect() stranded.Inspection {
	found := stranded.Inspection{}
	for _, v := range r.site.Drained() {
		ready := stranded.Readiness{CannotKeep: stranded.NotEthernet, CannotForward: stranded.NotEthernet}
		if n := r.d.k.NIC(v.Link); n != nil {
			ready = stranded.Readiness{Port: stranded.MAC(n.MAC)}
			if !r.d.k.HasNftables() {
				ready.CannotForward = stranded.NoForwarding
			}
			if !r.d.canKeep(v.Addr) {
				ready.CannotKeep = stranded.NotSilent
			}
		}
		found[v.Addr] = ready
	}
	return found
}

// adopt adds what a previous worker has left in the kernel. Linux reports a lifetime in whole seconds.
func (r *releaser) adopt(found stranded.Inspection) stranded.Inspection {
	k := r.d.k
	for a, ready := range found {
		ready.KeptFor = (k.KeptFor(a) + time.Second - 1).Truncate(time.Second) - stranded.KeepMargin
		ready.ForwardsTo = k.ForwardsTo(a)
		found[a] = ready
	}
	for _, a := range k.DrainedVIPs() {
		if _, isDrained := found[a]; !isDrained && len(found) > 0 {
			r.inOrder(func() { k.Unforward(a) })
		}
	}
	return found
}

func (r *releaser) captureTest(n *kernel.NIC, f *wire.Frame) {
	isAwaited := func(v stranded.VIP) bool { return v.Addr == f.IP.Dst && v.Link == n.Name }
	if r != nil && slices.ContainsFunc(r.listening, isAwaited) {
		r.post(0, stranded.TestArrived{VIP: f.IP.Dst, From: stranded.MAC(f.Src)})
	}
}
