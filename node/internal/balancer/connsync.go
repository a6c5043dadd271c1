package balancer

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/ipvs"
	"quorate/node/internal/balancer/reconcile"
	"quorate/node/internal/event"
	"quorate/node/internal/vserver"
)

const noPeers = "there is no other director"

// ConnSyncDisabled says why a cluster of this size does not sync connections under a configuration, and
// which line causes that, if any. why is empty if it does, provided that the kernel has IPVS.
func ConnSyncDisabled(c *config.Config, directors int) (why string, at config.Pos) {
	switch {
	case len(c.VirtualServers) == 0:
		return "no virtual_server is configured", at
	case !c.Cluster.Shares():
		return "the configuration has cluster { flows off }", at
	case directors < 2:
		return noPeers, at
	case c.SyncDaemon() != nil:
		return "lvs_sync_daemon selects the kernel's multicast sync instead",
			c.SyncDaemon().Pos
	}
	for _, v := range c.VirtualServers {
		for _, r := range v.RealServers {
			if v.Addr.V.IsValid() && v.Addr.V.Is6() != r.Addr.V.Is6() {
				return fmt.Sprintf("the kernel cannot sync connections, because virtual_server %v and its "+
					"real server %v mix IPv4 and IPv6",
					v, r.Addr.V), r.Pos
			}
		}
	}
	return "", at
}

// LintConnSync finds the line that disables connection sync in a cluster of this size. The line is
// harmless on a standalone director.
func LintConnSync(c *config.Config, directors int) (d config.Diagnostic, found bool) {
	why, at := ConnSyncDisabled(c, directors)
	hint := "clusterctl sync status shows the state of connection sync"
	if s := c.SyncDaemon(); s != nil && s.Pos == at {
		hint = "delete the line to use the built-in sync; keep it only to sync connections with keepalived"
	}
	return config.Diagnostic{Severity: config.Info, Code: "connections-not-shared", Pos: at, Hint: hint,
		Message: "this line disables the cluster's built-in connection sync: " + why}, at != config.Pos{}
}

// connSync tells the driver whether to sync connections with the other directors, and for which services.
type connSync struct {
	configOff string // why the configuration rules it out
	newConfig bool   // since the last ShareFlows
	announced bool   // a ShareFlows has been emitted
	off       string // its Off
	bound     bool   // a Programmed for all services has followed it

	wait         time.Duration // flows_wait
	activeActive bool          // the configuration has such a VIP
}

func (c *connSync) enabled() bool { return c.announced && c.off == "" }

// possible is like enabled, but also true while the members are unknown.
func (c *connSync) possible() bool { return c.configOff == "" && c.off == "" }

func (c *connSync) configure(cfg *config.Config) {
	c.configOff, _ = ConnSyncDisabled(cfg, 2)
	c.newConfig, c.wait = true, cfg.Cluster.SyncWait()
	c.activeActive = len(cfg.Cluster.ActiveVIPs()) > 0
}

// update emits ShareFlows if anything has changed. members is nil on a standalone director, and until
// the cluster worker has sent the list.
func (c *connSync) update(out *outbox, table *reconcile.Reconciler, members []string, services []*service) {
	if members == nil {
		return
	}
	off := c.configOff
	switch _, missing := table.Missing(); {
	case off != "":
	case len(members) < 2:
		off = noPeers
	case missing:
		off = "the kernel has no IPVS"
	case !table.Known() && !c.enabled():
		return // the kernel may lack IPVS
	}
	if c.announced && c.off == off && (off != "" || !c.newConfig) {
		return
	}
	if c.off != off || !c.bound {
		c.bound = false
		table.Invalidate() // the next plan emits the sysctls and Programmed
	}
	c.announced, c.off, c.newConfig = true, off, false
	a := event.ShareFlows{Off: off}
	if off == "" {
		a.Known = vserver.NewFlowServices(len(services), func(k int) (*config.VirtualServer, []ipvs.Service) {
			return services[k].cfg, services[k].frontends
		})
	}
	out.Emit(a)
}

// programmed announces the VIPs for which ops add a service or a destination. The kernel dropped their
// connections when they were removed, and could not bind those that it has received since.
func (c *connSync) programmed(out *outbox, ops []ipvs.Op) {
	if !c.enabled() {
		return
	}
	if !c.bound {
		c.bound = true
		out.Emit(event.Programmed{})
		return
	}
	var vips []netip.Addr
	added := addedServers(ops)
	for _, op := range each(ops) {
		switch k := op.Service.Key; {
		case op.Kind != ipvs.AddService && op.Kind != ipvs.AddDestination:
		case k.FWMark != 0:
			out.Emit(event.Programmed{Servers: added})
			return
		case !slices.Contains(vips, k.Addr):
			vips = append(vips, k.Addr)
		}
	}
	if len(vips) > 0 {
		out.Emit(event.Programmed{VIPs: vips, Servers: added})
	}
}

// maxAddedServers keeps a Programmed within one message between workers. The audit restores the connections of the rest.
const maxAddedServers = 256

func addedServers(ops []ipvs.Op) (servers []netip.Addr) {
	for _, op := range each(ops) {
		if a := op.Destination.Addr; op.Kind == ipvs.AddDestination && len(servers) < maxAddedServers &&
			!slices.Contains(servers, a) {
			servers = append(servers, a)
		}
	}
	return servers
}

func (c *connSync) stop(out *outbox) {
	if c.enabled() {
		c.off = "clusterd has stopped"
		out.Emit(event.ShareFlows{Off: c.off})
	}
}
