package keepalived

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"quorate/config"
	"quorate/ipvs"
	"quorate/node"
	"quorate/node/host/agentx"
)

// number is the place of a word in a list, from 1, or what stands for all others.
func number(list, word string, others int) int {
	if k := slices.Index(strings.Fields(list), strings.ToLower(word)); k >= 0 {
		return k + 1
	}
	return others
}

const (
	schedulers = "rr wrr lc wlc lblc lblcr dh sh sed nq fo ovf mh twos"
	methods    = "nat dr tun"
	protocols  = "tcp udp sctp"
)

// CheckVars are the tables of virtual and real servers. services are in the order of the file.
func CheckVars(c *config.Config, services []node.ServiceDetail) []agentx.Var {
	var t table
	virtual, real := MIBCheck.Under(3, 1), MIBCheck.Under(4, 1)
	byName := map[string]*node.ServiceDetail{}
	for k := range services {
		byName[services[k].Service] = &services[k]
	}
	for k, v := range c.VirtualServers {
		s := byName[node.ServiceName(v)]
		if s == nil {
			continue // the worker has another configuration meanwhile
		}
		row := func(column uint32) agentx.OID { return virtual.Under(column, uint32(k+1)) }
		t.service(row, v)
		t.number(row(9), number(schedulers, s.Scheduler, 99))
		t.number(row(10), number(methods, s.Forward, 2))
		t.number(row(11), yes(s.Up > 0))
		t.number(row(13), yes(v.Persistence.V > 0))
		t.gauge(row(20), uint64(s.Total))
		t.gauge(row(21), uint64(s.Up))
		t.gauge(row(22), uint64(s.Quorum))
		t.number(row(23), yes(!s.Lost))
		if len(s.Fronts) > 0 {
			t.stats(row, s.Fronts[0].Stats, 27, 30, 31, 32)
		}
		servers := slices.Clone(s.Servers) // keepalived has the sorry server first
		slices.SortStableFunc(servers, func(a, b node.RealServerStatus) int {
			return yes(a.Sorry) - yes(b.Sorry)
		})
		for n, r := range servers {
			row := func(column uint32) agentx.OID { return real.Under(column, uint32(k+1), uint32(n+1)) }
			at, _ := netip.ParseAddrPort(r.Server)
			t.number(row(2), yes(!r.Sorry))
			t.address(row(3), row(4), at.Addr())
			if v.FWMark.Set { // the packet's own
				at = netip.AddrPortFrom(at.Addr(), 0)
			}
			t.gauge(row(5), uint64(at.Port()))
			if !r.Sorry {
				t.number(row(6), yes(r.Up))
				t.number(row(7), r.Weight)
			}
			if r.Kernel != nil {
				t.gauge(row(15), uint64(r.Kernel.Active))
				t.gauge(row(16), uint64(r.Kernel.Inactive))
				t.gauge(row(17), uint64(r.Kernel.Persistent))
				t.stats(row, r.Kernel.Stats, 14, 20, 21, 22)
			}
		}
	}
	agentx.Sort(t)
	return t
}

// service says which one it is.
func (t *table) service(row func(uint32) agentx.OID, v *config.VirtualServer) {
	switch {
	case v.FWMark.Set:
		t.number(row(2), 1)
		t.gauge(row(4), uint64(v.FWMark.V))
	case v.Group.Set:
		t.number(row(2), 3)
		t.text(row(3), v.Group.V)
	default:
		t.number(row(2), 2)
		t.address(row(5), row(6), v.Addr.V)
		t.gauge(row(7), uint64(v.Port.V))
	}
	if !v.FWMark.Set {
		t.number(row(8), number(protocols, strings.ToLower(v.Protocol.V), 1))
	}
}

// stats are the kernel's, in the columns for connections, octets in and out, and connections a
// second.
func (t *table) stats(row func(uint32) agentx.OID, s ipvs.Stats, conns, in, out, rate uint32) {
	t.gauge(row(conns), s.Conns)
	t.counter(row(in), s.BytesIn)
	t.counter(row(out), s.BytesOut)
	t.gauge(row(rate), s.Rates.Conns)
}

// CheckTrap is the trap about a real server, or the quorum of a virtual server, that has changed.
func CheckTrap(g *config.Global, n node.Notify) agentx.Trap {
	var t table
	var trap agentx.OID
	virtual, real := MIBCheck.Under(3, 1), MIBCheck.Under(4, 1)
	service := n.Name
	if n.Kind == "RS" {
		trap, service = MIBCheck.Under(5, 0, 1), n.Of
		_, at := frontOf(n.Name)
		t.address(real.Under(3), real.Under(4), at.Addr())
		t.gauge(real.Under(5), uint64(at.Port()))
		t.number(real.Under(6), yes(n.State == "UP"))
	}
	protocol, at := frontOf(service)
	switch mark, marked := strings.CutPrefix(service, "FWM "); {
	case marked:
		t.number(virtual.Under(2), 1)
		k, _ := strconv.Atoi(mark)
		t.gauge(virtual.Under(4), uint64(k))
	case at.IsValid():
		t.number(virtual.Under(2), 2)
		t.address(virtual.Under(5), virtual.Under(6), at.Addr())
		t.gauge(virtual.Under(7), uint64(at.Port()))
	default:
		t.number(virtual.Under(2), 3)
		t.text(virtual.Under(3), strings.Trim(service, "[]"))
	}
	t.number(virtual.Under(8), number(protocols, protocol, 2)) // of a firewall mark as well
	if trap == nil {
		trap = MIBCheck.Under(5, 0, 2)
		t.number(virtual.Under(23), yes(n.State == "UP"))
		t.gauge(virtual.Under(22), uint64(n.Quorum))
	}
	t.gauge(virtual.Under(21), uint64(n.Up))
	t.gauge(virtual.Under(20), uint64(n.Total))
	t.text(MIBGlobal.Under(2, 0), routerID(g))
	return agentx.Trap{Name: trap, Vars: t}
}

// frontOf reads "[10.0.0.100]:tcp:80".
func frontOf(name string) (protocol string, at netip.AddrPort) {
	addr, rest, _ := strings.Cut(strings.TrimPrefix(name, "["), "]:")
	protocol, port, _ := strings.Cut(rest, ":")
	a, err := netip.ParseAddr(addr)
	n, _ := strconv.ParseUint(port, 10, 16)
	if err == nil {
		at = netip.AddrPortFrom(a, uint16(n))
	}
	return protocol, at
}
