package checkworker

import (
	"net/netip"
	"slices"

	"quorate/config"
	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/rtnetlink"
)

type addrSet map[netip.Addr]bool

func (f addrSet) has(a netip.Addr) bool { return f[a] }

// vips tracks which service addresses this host has. Only the status, queries, data-path checks and
// connection sync depend on it.
type vips struct {
	all       []netip.Addr     // the VIPs of all vrrp_instances
	active    []netip.Addr     // the active-active VIPs
	unmanaged []netip.Addr     // service addresses that belong to no vrrp_instance
	here      addrSet          // those of both lists that this host has; nil until known
	watched   bool             // here will become known
	missing   []node.Condition // one for each unmanaged address that this host lacks
}

// findMissing updates missing. That is a fault only if no other director has the address either,
// which the status decides. A local route counts as having the address.
func (v *vips) findMissing() {
	was := v.missing
	v.missing = nil
	for _, a := range v.unmanaged {
		c := node.Condition{Kind: node.EventServiceAddress, Subject: a.String(), Reported: true,
			SinceAt: clock.Instant(), Text: "this host does not have the service's VIP"}
		i := slices.IndexFunc(was, func(o node.Condition) bool { return o.Subject == c.Subject })
		if i >= 0 {
			c = was[i]
		}
		if v.here == nil && i >= 0 || v.here != nil && !v.here[a] && !rtnetlink.IsLocal(a) { // nil: unchanged
			v.missing = append(v.missing, c)
		}
	}
}

// watchVIPs starts following the addresses of a configuration.
func (w *worker) watchVIPs(c *config.Config) {
	ctx, v := w.vipWatch.Restart(w.loop), &w.vips
	v.all, v.unmanaged, v.here = node.Floating(c), node.Homeless(c), nil
	v.active = c.Cluster.ActiveVIPs()
	w.vipsChanged()
	list := slices.Concat(v.all, v.unmanaged)
	matters := len(c.VirtualServers)+len(c.Cluster.Probes) > 0 || w.cfg.Clustered() && c.Cluster.ChecksPath()
	v.watched = (w.cfg.Conn != nil || w.cfg.Alone) && matters && len(list) > 0
	if !v.watched {
		return
	}
	go rtnetlink.FollowAddresses(ctx, list, func(p node.Present) {
		here := make(addrSet, len(p.Addrs))
		for _, a := range p.Addrs {
			here[a] = true
		}
		w.loop.Post(here)
	}, w.loop.ErrorSink())
}

func (w *worker) vipsChanged() {
	v := &w.vips
	v.findMissing()
	if w.sync != nil && (v.here != nil || len(v.all) == 0) {
		w.sync.SetVIPs(v.all, v.active, v.here)
	}
}
