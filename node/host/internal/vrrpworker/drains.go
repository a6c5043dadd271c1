package vrrpworker

import (
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"quorate/config"
	"quorate/internal/rules/stranded"
	"quorate/node"
	"quorate/node/host/internal/checkpoint"
	"quorate/node/host/internal/keptaddr"
	"quorate/node/host/rtnetlink"
)

const (
	// bridgeFor is how long the checker worker has to take over a kept address.
	bridgeFor = 3 * time.Second
	// bridgeWait limits the delay of a VIP's removal if another program blocks nftables.
	bridgeWait = 250 * time.Millisecond
)

// drained returns the VIP with an address, if it has drain_connections.
func (w *worker) drained(a netip.Addr) (stranded.VIP, bool) {
	vips := w.standings.site.VIPs
	at := slices.IndexFunc(vips, func(v stranded.VIP) bool { return v.Addr == a && v.DrainTime > 0 })
	if at < 0 {
		return stranded.VIP{}, false
	}
	return vips[at], true
}

// bridge keeps a VIP on lo before a healthy owner removes it. Without either address, a host that forwards
// would route the packets that still arrive, and might masquerade or reject them. The checker worker
// reports any failure, because it does the same a moment later.
//
// A VIP on a virtual interface does not wait for that. While two hosts send from its MAC address, the switch
// delivers to either, and this one would reset the other's new clients.
func (w *worker) bridge(a netip.Addr, dev string) {
	v, isDrained := w.drained(a)
	isRelieved := func(d node.Detail) bool { return d.Config.Name == v.Instance && d.Relieved }
	if !isDrained || !slices.ContainsFunc(w.machine.Details(), isRelieved) {
		return
	}
	w.install.AfterQueued(func() {
		done := make(chan struct{})
		go func() {
			defer w.loop.Do(w.keepRoutes) // the VIP may have left by then
			defer close(done)
			// The rule gets its full time, because replacing it is slow.
			if keptaddr.List()[a] == 0 && keptaddr.Silence(a, v.DrainTime+stranded.KeepMargin) == nil {
				_ = keptaddr.Add(a, bridgeFor)
			}
		}()
		if dev != v.Link {
			return
		}
		select {
		case <-done:
		case <-time.After(bridgeWait):
		}
	})
}

// keptRoutes are the routes that the VIPs with drain_connections had when they left this host.
type keptRoutes struct {
	drained   []stranded.VIP
	landmarks []netip.Addr
	noted     sync.Map                     // keptaddr.Routes by VIP
	removals  atomic.Int64                 // counts the calls of keepRoutes
	left      map[netip.Addr]time.Duration // the transition for which each was noted
}

// noteRoutes runs before an address, route or rule is removed, and once for each planned move.
func (w *worker) noteRoutes() {
	k := &w.kept
	if len(k.drained) == 0 {
		return
	}
	if k.left == nil {
		k.left = map[netip.Addr]time.Duration{}
	}
	for _, d := range w.machine.Details() {
		for _, v := range k.drained {
			vip, landmarks := v.Addr, k.landmarks
			if d.Relieved && d.Config.Name == v.Instance && k.left[vip] != d.Changed {
				k.left[vip] = d.Changed
				w.install.AfterQueued(func() { k.noted.Store(vip, keptaddr.RoutesOf(vip, landmarks)) })
			}
		}
	}
}

// keepRoutes follows each removal, because another instance may hold a route a moment longer.
func (w *worker) keepRoutes() {
	k := &w.kept
	if len(k.left) == 0 {
		return
	}
	removal := k.removals.Add(1)
	w.install.AfterQueued(func() {
		if removal != k.removals.Load() { // a later call does it
			return
		}
		for vip := range keptaddr.List() {
			routes, isNoted := k.noted.Load(vip)
			if !isNoted {
				continue
			}
			if err := routes.(keptaddr.Routes).Keep(vip); err != nil {
				w.cfg.Log.Warn("cannot keep the routes of a VIP that has moved", "vip", vip, "error", err)
			}
		}
	})
}

// unbridge ends the silence of a VIP that has returned, so that an owner does not depend on the checker worker.
func (w *worker) unbridge(a netip.Addr) {
	if _, isDrained := w.drained(a); isDrained && a.Is4() {
		w.install.AfterQueued(func() { go func() { _ = keptaddr.Remove(a) }() }) // the checker worker reports errors
	}
}

// removeKept ends the drains at a stop. It first leaves that to the checker worker, whose resets need the address.
func (w *worker) removeKept() {
	end := time.Now().Add(time.Second)
	for _, v := range w.standings.site.Drained() {
		for keptaddr.List()[v.Addr] > 0 && time.Now().Before(end) {
			time.Sleep(10 * time.Millisecond)
		}
		w.report.SetError("kept address "+v.Addr.String(), keptaddr.Remove(v.Addr))
	}
}

// restoreARPSysctls undoes what release 0.12.0 has set for drain_connections. A drain under way first gets its
// rule. Another VRRP daemon may rely on the values, as may the parent of a virtual interface.
func (w *worker) restoreARPSysctls(c *config.Config) {
	needed := parentSysctls(node.VirtualInterfaces(c))
	isObsolete := func(s checkpoint.Sysctl) bool {
		isNeeded := slices.ContainsFunc(needed, func(n rtnetlink.Setting) bool { return n.Path == s.Path })
		name := filepath.Base(s.Path)
		return name == "arp_announce" || name == "arp_ignore" && !isNeeded
	}
	if w.others != "" || !slices.ContainsFunc(w.sysctls.changed, isObsolete) {
		return
	}
	for a, left := range keptaddr.List() {
		if _, isDrained := w.drained(a); isDrained {
			_ = keptaddr.Silence(a, left) // the checker worker reports errors
		}
	}
	w.restoreSysctls(slices.DeleteFunc(slices.Clone(w.sysctls.changed),
		func(s checkpoint.Sysctl) bool { return !isObsolete(s) }))
	w.setChangedSysctls(slices.DeleteFunc(slices.Clone(w.sysctls.changed), isObsolete))
}
