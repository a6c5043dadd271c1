package vserver

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"quorate/config"
	"quorate/ipvs"
	"quorate/ipvs/connsync"
)

// FlowServices indexes the services and real servers of a configuration for connection sync. It is
// immutable, and so safe for concurrent use.
type FlowServices struct {
	byKey map[ipvs.Key]flowService
	marks []ipvs.Key // those of firewall marks
	off   []ipvs.Key // those with "flows off"
}

type flowService struct {
	servers     []flowServer // sorted by address; nil: there is no such service
	persistence uint32       // seconds
	port        uint16       // 0 for a firewall mark or all ports
	off         bool         // its connections are not synced
	key         *ipvs.Key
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
			f.byKey[s.Key] = flowService{servers, uint32(s.Persistence / time.Second), s.Port, !v.Syncs(), new(s.Key)}
			if !v.Syncs() {
				f.off = append(f.off, s.Key)
			}
			if s.FWMark != 0 {
				f.marks = append(f.marks, s.Key)
			}
		}
	}
	return f
}

// ExcludedDigest changes with the list of services that have "flows off". f may be nil.
func (f *FlowServices) ExcludedDigest() uint64 {
	if f == nil || len(f.off) == 0 {
		return 0
	}
	return xxhash.Sum64(fmt.Append(nil, f.off))
}

// Len returns the number of IPVS services.
func (f *FlowServices) Len() int { return len(f.byKey) }

// Complete fills in a connection's forwarding method, and its firewall mark if the sender gave none. It
// reports false if the service is unknown, is not synced or lacks the real server, so a peer cannot direct
// clients elsewhere.
func (f *FlowServices) Complete(e connsync.Entry) bool {
	service, off := f.Place(e)
	return service != nil && !off
}

// Place is Complete, but returns the entry's service, or nil, and whether that has "flows off".
func (f *FlowServices) Place(e connsync.Entry) (service *ipvs.Key, off bool) {
	v := f.find(e)
	if v.complete(e) {
		return v.key, v.off
	}
	if v.servers != nil && v.port == e.Virtual().Port() || e.Mark() != 0 {
		return nil, false
	}
	for _, k := range f.marks {
		if v := f.byKey[k]; k.Addr.Is6() == e.Is6() && v.complete(e) {
			if service, off = v.key, v.off; !off { // of several candidates, a synced one is the safer guess
				e.SetMark(k.FWMark)
				break
			}
		}
	}
	return service, off
}

// Bind is Complete for an entry that goes to the kernel. The kernel reports the template of a firewall
// mark without a server port. With NAT it binds, and so uses, a synced template only if that has the port.
func (f *FlowServices) Bind(e connsync.Entry) bool {
	if !f.Complete(e) {
		return false
	}
	if e.Protocol() != 0 {
		return true
	}
	if r, ok := f.find(e).server(e); ok && r.forward == forwardFlags[ipvs.NAT] {
		e.SetServerPort(r.port)
	}
	return true
}

// Renew sets a template's timeout to its service's persistence_timeout, and reports whether it differed.
// The kernel keeps using the timeout that a synced template came with, which is its remaining time plus
// a margin.
func (f *FlowServices) Renew(e connsync.Entry) bool {
	full := f.find(e).persistence
	if full == 0 || e.Timeout() == full {
		return false
	}
	e.SetTimeout(full)
	return true
}

func (v flowService) complete(e connsync.Entry) bool {
	r, ok := v.server(e)
	if !ok {
		return false
	}
	e.SetForward(r.forward)
	if e.Protocol() == 0 { // undoes Bind, so that all directors report a template alike
		e.SetServerPort(0)
		e.SetMark(v.key.FWMark) // /proc omits it, and the kernel needs it to find the real server
	}
	return true
}

// server returns the real server of an entry. One with the entry's port is preferred.
func (v flowService) server(e connsync.Entry) (r flowServer, ok bool) {
	to := e.Server()
	k, _ := slices.BinarySearchFunc(v.servers, to.Addr(),
		func(r flowServer, a netip.Addr) int { return r.addr.Compare(a) })
	for ; k < len(v.servers) && v.servers[k].addr == to.Addr(); k++ {
		if v.servers[k].port == to.Port() {
			return v.servers[k], true
		}
		if !ok && v.allowsOtherPort(v.servers[k], e) {
			r, ok = v.servers[k], true
		}
	}
	return r, ok
}

// forwardFlags has the kernel's numbers for the forwarding methods (include/uapi/linux/ip_vs.h).
var forwardFlags = map[ipvs.Forward]connsync.Flags{ipvs.NAT: 0, ipvs.Tunnel: 2, ipvs.Direct: 3}

const (
	protocolTCP = 6
	ftpData     = 20
	ftpControl  = 21
	// unprivileged is the first port that the kernel takes for passive FTP data.
	unprivileged = 1024
)

// allowsOtherPort reports whether the kernel can give an entry another port than that of its real server.
// A template may have none. Without NAT, or in a service with several ports, a connection may keep the port
// that the client dialled. Active FTP uses the port below the server's.
func (v flowService) allowsOtherPort(r flowServer, e connsync.Entry) bool {
	port, dialled := e.Server().Port(), e.Virtual().Port()
	return port == 0 && e.IsTemplate() ||
		port == dialled && (r.port == 0 || dialled != v.port || r.forward != forwardFlags[ipvs.NAT]) ||
		v.port == ftpControl && dialled == ftpData && port == r.port-1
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
	if port := to.Port(); e.Protocol() == protocolTCP && (port == ftpData || port >= unprivileged || port == 0) {
		k.Port = ftpControl // the template of an FTP service has port 0
		if v := f.byKey[k]; v.servers != nil {
			return v
		}
	}
	k.Port = 0
	return f.byKey[k]
}
