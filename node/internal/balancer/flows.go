package balancer

import (
	"fmt"
	"net/netip"
	"slices"

	"quorate/config"
	"quorate/ipvs"
	"quorate/node/internal/event"
	"quorate/node/internal/vserver"
)

const alone = "there is no other director"

// NoFlows says why a cluster of so many directors does not share the connections of a
// configuration; empty: it does, where the kernel has IPVS. at is the line that keeps it from doing
// so, if there is one.
func NoFlows(c *config.Config, directors int) (why string, at config.Pos) {
	switch {
	case len(c.VirtualServers) == 0:
		return "no virtual_server is configured", at
	case !c.Cluster.Shares():
		return "the configuration has cluster { flows off }", at
	case directors < 2:
		return alone, at
	case c.SyncDaemon() != nil:
		return "lvs_sync_daemon syncs connections by multicast, and the kernel cannot run both kinds of " +
				"sync (multicast and the cluster's own) at the same time",
			c.SyncDaemon().Pos
	}
	for _, v := range c.VirtualServers {
		for _, r := range v.RealServers {
			if v.Addr.V.IsValid() && v.Addr.V.Is6() != r.Addr.V.Is6() {
				return fmt.Sprintf("virtual_server %v tunnels to real server %v, and the kernel cannot "+
					"sync connections while any service mixes IPv4 and IPv6 between its VIP and its "+
					"real servers",
					v, r.Addr.V), r.Pos
			}
		}
	}
	return "", at
}

// JudgeFlows finds the line that keeps a cluster of so many directors from sharing connections.
// Where there is no cluster nothing is wrong with it.
func JudgeFlows(c *config.Config, directors int) (d config.Diagnostic, is bool) {
	why, at := NoFlows(c, directors)
	hint := "clusterctl show sync shows the state of connection sync"
	if s := c.SyncDaemon(); s != nil && s.Pos == at {
		hint = "delete the line, unless this cluster must sync connections with keepalived"
	}
	return config.Diagnostic{Severity: config.Info, Code: "connections-not-shared", Pos: at, Hint: hint,
		Message: "this line disables connection sync in a cluster: " + why}, at != config.Pos{}
}

// flowSharing is what Services has said of it.
type flowSharing struct {
	none  string // NoFlows of the configuration, but for the number of directors
	fresh bool   // the configuration is new
	said  bool
	off   string
	bound bool // Programmed has been said since it is on
}

func (f *flowSharing) on() bool { return f.said && f.off == "" }

// shareFlows tells if something has changed. Without a cluster there is nobody to share with, and
// before the cluster worker has said who the members are it is not known.
func (s *Services) shareFlows() {
	f := &s.flows
	names := s.sharing.members.Names
	if s.none || names == nil {
		return
	}
	off := f.none
	switch {
	case off != "":
	case len(names) < 2:
		off = alone
	case s.lacking:
		off = "the kernel has no IPVS"
	case !s.known && !f.on():
		return // the kernel may have none
	}
	if f.said && f.off == off && (off != "" || !f.fresh) {
		return
	}
	if f.said = true; f.off != off || !f.bound {
		f.bound, s.all = false, true // for what belongs to it
	}
	f.off, f.fresh = off, false
	a := event.ShareFlows{Off: off}
	if off == "" {
		a.Known = vserver.NewFlowServices(func(yield func(*config.VirtualServer, []ipvs.Service) bool) {
			for _, v := range s.services {
				if !yield(v.cfg, v.fronts) {
					return
				}
			}
		})
	}
	s.emit(a)
}

// programmed tells of services and real servers that the kernel gets with these changes. When one
// was taken out the kernel has forgotten its connections, and those that it was told of since
// belong to none.
func (s *Services) programmed(ops []ipvs.Op) {
	if !s.flows.on() {
		return
	}
	if !s.flows.bound {
		s.flows.bound = true
		s.emit(event.Programmed{})
		return
	}
	var vips []netip.Addr
	for _, op := range ops {
		switch k := op.Service.Key; {
		case op.Kind != ipvs.AddService && op.Kind != ipvs.AddDestination:
		case k.FWMark != 0:
			s.emit(event.Programmed{})
			return
		case !slices.Contains(vips, k.Addr):
			vips = append(vips, k.Addr)
		}
	}
	if len(vips) > 0 {
		s.emit(event.Programmed{VIPs: vips})
	}
}
