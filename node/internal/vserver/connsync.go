package vserver

import (
	"encoding/binary"
	"iter"
	"net/netip"
	"time"

	"quorate/config"
	"quorate/ipvs"
	"quorate/ipvs/connsync"
)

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

// NewFlowServices indexes virtual servers, each given with its IPVS services.
func NewFlowServices(all iter.Seq2[*config.VirtualServer, []ipvs.Service]) *FlowServices {
	f := &FlowServices{byKey: map[ipvs.Key]flowService{}}
	for v, fronts := range all {
		servers := make(flowServers, len(v.RealServers)+1)
		for _, r := range v.RealServers {
			servers.add(Destination(v, r))
		}
		if v.SorryServer != nil {
			servers.add(SorryDestination(v, 1))
		}
		for _, front := range fronts {
			f.byKey[front.Key] = flowService{servers, uint32(front.Persistence / time.Second)}
			if front.FWMark != 0 {
				f.marks = append(f.marks, front.Key)
			}
		}
	}
	return f
}

// Len returns the number of IPVS services.
func (f *FlowServices) Len() int { return len(f.byKey) }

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
