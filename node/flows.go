package node

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/ipvs"
	"quorate/ipvs/connsync"
)

// ShareFlows says whether this director shares its LVS connections with the others from now on, see
// package cluster/flows.
type ShareFlows struct {
	Off   string // why not; empty: it does
	Known *FlowServices
}

// Programmed follows the changes that give services and real servers to the kernel: connections of
// others can be bound to them now. No VIPs: all.
type Programmed struct{ VIPs []netip.Addr }

func (ShareFlows) action() {}
func (Programmed) action() {}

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
	a := ShareFlows{Off: off}
	if off == "" {
		a.Known = s.flowServices()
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
		s.emit(Programmed{})
		return
	}
	var vips []netip.Addr
	for _, op := range ops {
		switch k := op.Service.Key; {
		case op.Kind != ipvs.AddService && op.Kind != ipvs.AddDestination:
		case k.FWMark != 0:
			s.emit(Programmed{})
			return
		case !slices.Contains(vips, k.Addr):
			vips = append(vips, k.Addr)
		}
	}
	if len(vips) > 0 {
		s.emit(Programmed{VIPs: vips})
	}
}

// FlowServices are the services of a configuration with their real servers. It never changes, and
// may be asked from anywhere.
type FlowServices struct {
	byKey map[ipvs.Key]flowService
	marks []ipvs.Key // those of firewall marks
}

type flowService struct {
	servers     flowServers
	persistence uint32 // seconds
}

// flowServers are the real servers of a service by their address: there may be many, and many
// connections.
type flowServers map[netip.Addr][]flowServer

type flowServer struct {
	port    uint16
	forward connsync.Flags
}

func (f flowServers) add(d ipvs.Destination) {
	f[d.Addr] = append(f[d.Addr], flowServer{d.Port, byKernel[d.Forward]})
}

func (s *Services) flowServices() *FlowServices {
	f := &FlowServices{byKey: make(map[ipvs.Key]flowService, len(s.services))}
	for _, v := range s.services {
		servers := make(flowServers, len(v.cfg.RealServers)+1)
		for _, r := range v.cfg.RealServers {
			servers.add(wantedDestination(v.cfg, r))
		}
		if v.cfg.SorryServer != nil {
			servers.add(sorryDestination(v.cfg, 1))
		}
		for _, front := range v.fronts {
			f.byKey[front.Key] = flowService{servers, uint32(front.Persistence / time.Second)}
			if front.FWMark != 0 {
				f.marks = append(f.marks, front.Key)
			}
		}
	}
	return f
}

// Complete fills in what the configuration says of a connection: how its real server is reached,
// and a firewall mark that nobody has told. It reports false if there is no such service, or if it
// does not have the real server: nobody else may send clients there.
func (f *FlowServices) Complete(e connsync.Entry) bool {
	if v := f.find(e); v.servers != nil {
		return v.servers.complete(e)
	}
	for _, k := range f.marks {
		if e.Mark() == 0 && k.Addr.Is6() == e.Is6() && f.byKey[k].servers.complete(e) {
			e.SetMark(k.FWMark)
			return true
		}
	}
	return false
}

// Renew has a template last as long as its service says, and reports whether it had less. The kernel
// has a template that it was given last as long as it was told, however often the client comes. That
// may have been the rest of its time.
func (f *FlowServices) Renew(e connsync.Entry) bool {
	full := f.find(e).persistence
	if e.Timeout() >= full {
		return false
	}
	e.SetTimeout(full)
	return true
}

func (f flowServers) complete(e connsync.Entry) bool {
	at := e.Server()
	for _, r := range f[at.Addr()] {
		if r.fits(e) {
			e.SetForward(r.forward)
			return true
		}
	}
	return false
}

// byKernel numbers how packets reach a real server as the kernel does (include/uapi/linux/ip_vs.h).
var byKernel = map[ipvs.Forward]connsync.Flags{ipvs.NAT: 0, ipvs.Tunnel: 2, ipvs.Direct: 3}

// fits compares the ports. Of a service on every port they are what the client asks for, and its
// templates have none.
func (r flowServer) fits(e connsync.Entry) bool {
	port := e.Server().Port()
	return port == r.port || port == e.Virtual().Port() && r.port == 0 || port == 0 && e.IsTemplate()
}

// find looks for the service as the kernel does (ip_vs_service_find).
func (f *FlowServices) find(e connsync.Entry) flowService {
	to := e.Virtual()
	mark := e.Mark()
	if e.Protocol() == 0 { // a template of a mark, which it has instead of an address
		mark = binary.BigEndian.Uint32(to.Addr().AsSlice())
	}
	if mark != 0 {
		if v := f.byKey[markKey(mark, e.Is6())]; v.servers != nil || e.Protocol() == 0 {
			return v
		}
	}
	k := ipvs.Key{Protocol: ipvs.Protocol(e.Protocol()), Addr: to.Addr(), Port: to.Port()}
	if v := f.byKey[k]; v.servers != nil {
		return v
	}
	k.Port = 0
	return f.byKey[k]
}
