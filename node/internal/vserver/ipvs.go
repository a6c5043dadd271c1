package vserver

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/config"
	"quorate/ipvs"
)

// Frontends returns the IPVS services of a virtual_server: one, or those of its virtual_server_group.
func Frontends(v *config.VirtualServer, groups []*config.ServerGroup) []ipvs.Service {
	base := ipvs.Service{
		Scheduler: v.LBAlgo.V, Persistence: time.Duration(v.Persistence.V) * time.Second,
		Netmask: persistenceMask(v), Flags: flags(v),
		Engine: v.PersistenceEngine.V,
	}
	one := func(k ipvs.Key) ipvs.Service {
		s := base
		s.Key = k
		if k.FWMark == 0 && k.Port == 0 && s.Persistence == 0 {
			s.Persistence = anyPortPersistence // the kernel requires persistence for port 0
		}
		return s
	}
	switch {
	case v.FWMark.Set:
		return []ipvs.Service{one(markKey(uint32(v.FWMark.V), markIs6(v, v.IPFamily.V)))}
	case !v.Group.Set:
		return []ipvs.Service{one(ipvs.Key{Protocol: Protocol(v.Protocol.V), Addr: v.Addr.V,
			Port: uint16(v.Port.V)})}
	}
	at := slices.IndexFunc(groups, func(g *config.ServerGroup) bool { return g.Name == v.Group.V })
	if at < 0 {
		return nil
	}
	var out []ipvs.Service
	for _, e := range groups[at].Entries {
		if e.FWMark != 0 {
			out = append(out, one(markKey(uint32(e.FWMark), markIs6(v, e.Family))))
			continue
		}
		for a := e.First; ; a = a.Next() {
			out = append(out, one(ipvs.Key{Protocol: Protocol(v.Protocol.V), Addr: a, Port: uint16(e.Port)}))
			if a == e.Last || !a.IsValid() {
				break
			}
		}
	}
	return out
}

// anyPortPersistence is keepalived's persistence_timeout for a service with port 0 that sets none.
const anyPortPersistence = 360 * time.Second

// markIs6 finds the address family of a firewall mark: the given one, else the block's ip_family, else
// that of the first real server.
func markIs6(v *config.VirtualServer, family string) (is6 bool) {
	switch {
	case family != "":
		return family == "inet6"
	case v.IPFamily.Set:
		return v.IPFamily.V == "inet6"
	}
	return len(v.RealServers) > 0 && v.RealServers[0].Addr.V.Is6()
}

func markKey(mark uint32, is6 bool) ipvs.Key {
	k := ipvs.Key{FWMark: mark}
	if is6 {
		k.Addr = netip.IPv6Unspecified()
	}
	return k
}

func flags(v *config.VirtualServer) (f ipvs.Flags) {
	if v.OPS {
		f |= ipvs.OnePacket
	}
	for _, word := range v.SchedFlags {
		switch word {
		case "flag-1", "sh-fallback", "mh-fallback":
			f |= ipvs.SchedFallback
		case "flag-2", "sh-port", "mh-port":
			f |= ipvs.SchedPort
		case "flag-3":
			f |= ipvs.Sched3
		}
	}
	return f
}

// persistenceMask returns persistence_granularity, which is a prefix length for IPv6. An invalid result
// means the whole address.
func persistenceMask(v *config.VirtualServer) netip.Addr {
	if v.Addr.V.Is6() && v.PersistenceBits > 0 {
		return ipvs.Mask(v.PersistenceBits, true)
	}
	return v.PersistenceGranularity.V
}

// Destination returns the IPVS destination of a real server, with its configured weight.
func Destination(v *config.VirtualServer, r *config.RealServer) ipvs.Destination {
	kind, tunnel := v.LBKind.V, v.Tunnel
	if r.LBKind.Set {
		kind, tunnel = r.LBKind.V, r.Tunnel
	}
	d := destination(v, r.Addr.V, r.Port.V, kind, tunnel)
	d.Weight, d.UpperThreshold, d.LowerThreshold = r.Weight.V, uint32(r.UThreshold.V), uint32(r.LThreshold.V)
	return d
}

// SorryDestination returns the IPVS destination of the sorry server, with weight 1.
func SorryDestination(v *config.VirtualServer) ipvs.Destination {
	s := v.SorryServer
	tunnel := s.Tunnel
	if !s.LBKind.Set {
		tunnel = v.Tunnel
	}
	d := destination(v, s.Addr.V, s.Port.V, s.LBKind.V, tunnel)
	d.Weight = 1
	return d
}

func destination(v *config.VirtualServer, addr netip.Addr, port int, kind string,
	t *config.Tunnel) ipvs.Destination {
	d := ipvs.Destination{Addr: addr, Port: serverPort(v, port, kind), Forward: forward(kind)}
	if d.Forward == ipvs.Tunnel && t != nil {
		d.Encap = ipvs.Encap{Type: encapTypes[t.Type], Port: uint16(t.Port), Checksum: checksums[t.Csum]}
	}
	return d
}

// Endpoint returns the address and port of Destination.
func Endpoint(v *config.VirtualServer, r *config.RealServer) netip.AddrPort {
	kind := v.LBKind.V
	if r.LBKind.Set {
		kind = r.LBKind.V
	}
	return netip.AddrPortFrom(r.Addr.V, serverPort(v, r.Port.V, kind))
}

// serverPort corrects a configured port as keepalived does: without NAT, packets keep the service's port.
func serverPort(v *config.VirtualServer, port int, kind string) uint16 {
	if forward(kind) != ipvs.NAT && v.Addr.Set {
		port = v.Port.V
	}
	return uint16(port)
}

var (
	encapTypes = map[string]ipvs.EncapType{"ipip": ipvs.IPIP, "gue": ipvs.GUE, "gre": ipvs.GRE}
	checksums  = map[string]ipvs.Checksum{"": ipvs.NoChecksum, "nocsum": ipvs.NoChecksum,
		"csum": ipvs.FullChecksum, "remcsum": ipvs.RemoteChecksum}
)

// Protocol translates the protocol keyword. The default is TCP.
func Protocol(s string) ipvs.Protocol {
	switch strings.ToUpper(s) {
	case "UDP":
		return ipvs.UDP
	case "SCTP":
		return ipvs.SCTP
	}
	return ipvs.TCP
}

func forward(s string) ipvs.Forward {
	switch s {
	case "DR":
		return ipvs.Direct
	case "TUN":
		return ipvs.Tunnel
	}
	return ipvs.NAT
}
