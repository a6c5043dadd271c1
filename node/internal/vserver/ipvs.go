package vserver

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/config"
	"quorate/ipvs"
)

// Fronts are the services of the kernel that a virtual_server stands for.
func Fronts(v *config.VirtualServer, groups []*config.ServerGroup) []ipvs.Service {
	base := ipvs.Service{
		Scheduler: v.LBAlgo.V, Persistence: time.Duration(v.Persistence.V) * time.Second,
		Netmask: persistenceMask(v), Flags: flags(v),
		Engine: v.PersistenceEngine.V,
	}
	one := func(k ipvs.Key) ipvs.Service {
		s := base
		s.Key = k
		if k.FWMark == 0 && k.Port == 0 && s.Persistence == 0 {
			s.Persistence = anyPortPersistence // the kernel takes a service on every port only with it
		}
		return s
	}
	switch {
	case v.FWMark.Set:
		return []ipvs.Service{one(markKey(uint32(v.FWMark.V), markFamily(v, v.IPFamily.V)))}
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
			out = append(out, one(markKey(uint32(e.FWMark), markFamily(v, e.Family))))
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

// anyPortPersistence is what keepalived uses for a service without a port whose file has no
// persistence_timeout.
const anyPortPersistence = 360 * time.Second

// markFamily: a mark has no address, so that the file or its real servers say which traffic is
// meant.
func markFamily(v *config.VirtualServer, says string) (six bool) {
	switch {
	case says != "":
		return says == "inet6"
	case v.IPFamily.Set:
		return v.IPFamily.V == "inet6"
	}
	return len(v.RealServers) > 0 && v.RealServers[0].Addr.V.Is6()
}

func markKey(mark uint32, six bool) ipvs.Key {
	k := ipvs.Key{FWMark: mark}
	if six {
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

// persistenceMask is persistence_granularity, of an IPv6 service a prefix length; not valid: the
// whole address.
func persistenceMask(v *config.VirtualServer) netip.Addr {
	if v.Addr.V.Is6() && v.PersistenceBits > 0 {
		return ipvs.Mask(v.PersistenceBits, true)
	}
	return v.PersistenceGranularity.V
}

func Destination(v *config.VirtualServer, r *config.RealServer) ipvs.Destination {
	kind, tunnel := v.LBKind.V, v.Tunnel
	if r.LBKind.Set {
		kind, tunnel = r.LBKind.V, r.Tunnel
	}
	d := destination(v, r.Addr.V, r.Port.V, kind, tunnel)
	d.Weight, d.UpperThreshold, d.LowerThreshold = r.Weight.V, uint32(r.UThreshold.V), uint32(r.LThreshold.V)
	return d
}

func SorryDestination(v *config.VirtualServer, weight int) ipvs.Destination {
	s := v.SorryServer
	tunnel := s.Tunnel
	if !s.LBKind.Set {
		tunnel = v.Tunnel
	}
	d := destination(v, s.Addr.V, s.Port.V, s.LBKind.V, tunnel)
	d.Weight = weight
	return d
}

func destination(v *config.VirtualServer, addr netip.Addr, port int, kind string,
	t *config.Tunnel) ipvs.Destination {
	d := ipvs.Destination{Addr: addr, Port: uint16(port), Forward: forward(kind)}
	if d.Forward == ipvs.Tunnel && t != nil {
		d.Encap = ipvs.Encap{Type: encapTypes[t.Type], Port: uint16(t.Port), Checksum: checksums[t.Csum]}
	}
	if d.Forward != ipvs.NAT && v.Addr.Set {
		// the packet is not rewritten, so it arrives at the service's port (keepalived corrects it
		// too)
		d.Port = uint16(v.Port.V)
	}
	return d
}

var (
	encapTypes = map[string]ipvs.EncapType{"ipip": ipvs.IPIP, "gue": ipvs.GUE, "gre": ipvs.GRE}
	checksums  = map[string]ipvs.Checksum{"": ipvs.NoChecksum, "nocsum": ipvs.NoChecksum,
		"csum": ipvs.FullChecksum, "remcsum": ipvs.RemoteChecksum}
)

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
