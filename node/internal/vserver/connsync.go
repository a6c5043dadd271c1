package vserver

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/ipvs"
	"quorate/ipvs/connsync"
)

// FlowServices indexes the services and real servers of a configuration for connection sync. It is
// immutable, and so safe for concurrent use.
type FlowServices struct {
	byKey map[ipvs.Key]flowService
	marks []ipvs.Key // those of firewall marks
}

type flowService struct {
	servers     []flowServer // sorted by address; nil: there is no such service
	persistence uint32       // seconds
}

type flowServer struct {
	addr    netip.Addr
	port    uint16
	forward connsync.Flags
}

func newFlowServer(d ipvs.Destination) flowServer {
	return flowServer{d.Addr, d.Port, forwardFlags[d.Forward]}
}

// NewFlowServices indexes n virtual servers. at returns the k-th one with its frontends.
func NewFlowServices(n int, at func(k int) (*config.VirtualServer, []ipvs.Service)) *FlowServices {
	f := &FlowServices{byKey: make(map[ipvs.Key]flowService, n)}
	for k := range n {
		v, frontends := at(k)
		servers := make([]flowServer, 0, len(v.RealServers))
		for _, r := range v.RealServers {
			servers = append(servers, newFlowServer(Destination(v, r)))
		}
		if v.SorryServer != nil {
			servers = append(servers, newFlowServer(SorryDestination(v)))
		}
		slices.SortStableFunc(servers, func(a, b flowServer) int { return a.addr.Compare(b.addr) })
		for _, s := range frontends {
			f.byKey[s.Key] = flowService{servers, uint32(s.Persistence / time.Second)}
			if s.FWMark != 0 {
				f.marks = append(f.marks, s.Key)
			}
		}
	}
	return f
}

// Len returns the number of IPVS services.
func (f *FlowServices) Len() int { return len(f.byKey) }

// Complete fills in a connection's forwarding method, and its firewall mark if the sender gave none. It
// reports false if the service is unknown or lacks the real server, so a peer cannot direct clients
// elsewhere.
func (f *FlowServices) Complete(e connsync.Entry) bool {
	if v := f.find(e); v.servers != nil {
		return v.complete(e)
	}
	for _, k := range f.marks {
		if e.Mark() == 0 && k.Addr.Is6() == e.Is6() && f.byKey[k].complete(e) {
			e.SetMark(k.FWMark)
			return true
		}
	}
	return false
}

// Renew raises a template's timeout to its service's persistence_timeout, and reports whether it was
// lower. The kernel keeps using the timeout that a synced template came with, which may have been only its
// remaining time.
func (f *FlowServices) Renew(e connsync.Entry) bool {
	full := f.find(e).persistence
	if e.Timeout() >= full {
		return false
	}
	e.SetTimeout(full)
	return true
}

func (v flowService) complete(e connsync.Entry) bool {
	addr := e.Server().Addr()
	k, _ := slices.BinarySearchFunc(v.servers, addr, func(r flowServer, a netip.Addr) int { return r.addr.Compare(a) })
	for ; k < len(v.servers) && v.servers[k].addr == addr; k++ {
		if v.servers[k].matchesPort(e) {
			e.SetForward(v.servers[k].forward)
			return true
		}
	}
	return false
}

// forwardFlags has the kernel's numbers for the forwarding methods (include/uapi/linux/ip_vs.h).
var forwardFlags = map[ipvs.Forward]connsync.Flags{ipvs.NAT: 0, ipvs.Tunnel: 2, ipvs.Direct: 3}

// matchesPort allows for services on port 0: their connections keep the client's destination port, and
// their templates have none.
func (r flowServer) matchesPort(e connsync.Entry) bool {
	port := e.Server().Port()
	return port == r.port || port == e.Virtual().Port() && r.port == 0 || port == 0 && e.IsTemplate()
}

// find looks up the service as the kernel does (ip_vs_service_find).
func (f *FlowServices) find(e connsync.Entry) flowService {
	to := e.Virtual()
	mark := e.Mark()
	if e.Protocol() == 0 { // a firewall mark's template stores the mark as its address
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
