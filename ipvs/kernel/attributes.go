package kernel

import (
	"encoding/binary"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"quorate/ipvs"
)

// Commands of the family IPVS (IPVS_CMD_* of linux/ip_vs.h).
const (
	cmdNewService = 1 + iota
	cmdSetService
	cmdDelService
	cmdGetService
	cmdNewDest
	cmdSetDest
	cmdDelDest
	cmdGetDest
	cmdNewDaemon
	cmdDelDaemon
	cmdGetDaemon
)

// Attributes of a command (IPVS_CMD_ATTR_*).
const (
	attrService = 1 + iota
	attrDest
	attrDaemon
)

// Attributes of a service (IPVS_SVC_ATTR_*).
const (
	svcFamily = 1 + iota
	svcProtocol
	svcAddr
	svcPort
	svcFWMark
	svcScheduler
	svcFlags
	svcTimeout
	svcNetmask
	_ // 32-bit counters
	svcEngine
	svcStats64
)

// Attributes of a destination (IPVS_DEST_ATTR_*).
const (
	destAddr = 1 + iota
	destPort
	destForward
	destWeight
	destUpper
	destLower
	destActive
	destInactive
	destPersistent
	_ // 32-bit counters
	destFamily
	destStats64
	destTunType
	destTunPort
	destTunFlags
)

// Attributes of counters (IPVS_STATS_ATTR_*).
const (
	statsConns = 1 + iota
	statsPacketsIn
	statsPacketsOut
	statsBytesIn
	statsBytesOut
	statsRates // of the same, each in its own attribute from here on
)

// Attributes of a sync daemon (IPVS_DAEMON_ATTR_*).
const (
	daemonState = 1 + iota
	daemonInterface
	daemonID
	daemonMaxLen
	daemonGroup
	daemonGroup6
	daemonPort
	daemonTTL
)

const (
	flagPersistent = 0x1 // IP_VS_SVC_F_PERSISTENT

	fwdMask   = 0x7 // IP_VS_CONN_F_FWD_MASK
	fwdMasq   = 0   // IP_VS_CONN_F_MASQ
	fwdLocal  = 1   // IP_VS_CONN_F_LOCALNODE
	fwdTunnel = 2   // IP_VS_CONN_F_TUNNEL
	fwdDirect = 3   // IP_VS_CONN_F_DROUTE
)

func family(is6 bool) uint16 {
	if is6 {
		return unix.AF_INET6
	}
	return unix.AF_INET
}

func appendAddr(b []byte, kind uint16, a netip.Addr) []byte {
	var x [16]byte // union nf_inet_addr
	copy(x[:], a.Unmap().AsSlice())
	return attr(b, kind, x[:]...)
}

// appendKey adds what identifies a service.
func appendKey(b []byte, k ipvs.Key) []byte {
	b = attr16(b, svcFamily, family(k.Is6()))
	if k.FWMark != 0 {
		return attr32(b, svcFWMark, k.FWMark)
	}
	b = attr16(b, svcProtocol, uint16(k.Protocol))
	b = appendAddr(b, svcAddr, k.Addr)
	return attrPort(b, svcPort, k.Port)
}

func appendService(b []byte, s ipvs.Service) []byte {
	b = appendKey(b, s.Key)
	b = attr(b, svcScheduler, append([]byte(s.Scheduler), 0)...)
	if s.Engine != "" {
		b = attr(b, svcEngine, append([]byte(s.Engine), 0)...)
	}
	flags := uint32(s.Flags & ipvs.AllFlags)
	if s.Persistence > 0 {
		flags |= flagPersistent
	}
	var pair [8]byte // struct ip_vs_flags: the flags, and which of them to set
	binary.NativeEndian.PutUint32(pair[:], flags)
	binary.NativeEndian.PutUint32(pair[4:], ^uint32(0))
	b = attr(b, svcFlags, pair[:]...)
	b = attr32(b, svcTimeout, uint32(s.Persistence/time.Second))
	// A mask must always be there: without one, IPv6 services are refused, and IPv4 persistence
	// takes all clients for one.
	bits, ok := ipvs.PrefixLen(s.Netmask)
	switch mask := s.Netmask.Unmap(); {
	case s.Is6() && ok:
		return attr32(b, svcNetmask, uint32(bits))
	case s.Is6():
		return attr32(b, svcNetmask, 128)
	case mask.Is4():
		x := mask.As4()
		return attr(b, svcNetmask, x[:]...)
	}
	return attr(b, svcNetmask, 255, 255, 255, 255)
}

func parseService(b []byte) ipvs.Service {
	a := parseAttrs(b)
	is6 := a.number(svcFamily) == unix.AF_INET6
	flags := uint32(0)
	if f := a[svcFlags]; len(f) >= 4 {
		flags = binary.NativeEndian.Uint32(f)
	}
	s := ipvs.Service{
		Key:       ipvs.Key{FWMark: uint32(a.number(svcFWMark))},
		Scheduler: cstring(a[svcScheduler]),
		Engine:    cstring(a[svcEngine]),
		// The kernel marks services with flags of its own.
		Flags: ipvs.Flags(flags) & ipvs.AllFlags,
		Stats: parseStats(a[svcStats64]),
	}
	if s.FWMark == 0 {
		s.Key = ipvs.Key{Protocol: ipvs.Protocol(a.number(svcProtocol)), Addr: parseAddr(a[svcAddr], is6),
			Port: a.port(svcPort)}
	} else if is6 {
		s.Addr = netip.IPv6Unspecified()
	}
	if flags&flagPersistent == 0 {
		return s
	}
	s.Persistence = time.Duration(a.number(svcTimeout)) * time.Second
	switch mask := a[svcNetmask]; {
	case len(mask) != 4:
	case is6:
		if n := a.number(svcNetmask); n != 128 {
			s.Netmask = ipvs.Mask(int(n), true)
		}
	case [4]byte(mask) != [4]byte{255, 255, 255, 255}:
		s.Netmask = netip.AddrFrom4([4]byte(mask))
	}
	return s
}

func appendDestination(b []byte, d ipvs.Destination) []byte {
	// Without the family a kernel takes the first bytes of an IPv6 address for an IPv4 address if
	// the service has that.
	b = attr16(b, destFamily, family(d.Addr.Unmap().Is6()))
	b = appendAddr(b, destAddr, d.Addr)
	b = attrPort(b, destPort, d.Port)
	b = attr32(b, destForward, toForward(d.Forward))
	b = attr32(b, destWeight, uint32(d.Weight))
	b = attr32(b, destUpper, d.UpperThreshold)
	b = attr32(b, destLower, d.LowerThreshold)
	if d.Forward == ipvs.Tunnel {
		b = attr(b, destTunType, byte(d.Encap.Type))
		b = attrPort(b, destTunPort, d.Encap.Port)
		b = attr16(b, destTunFlags, uint16(d.Encap.Checksum))
	}
	return b
}

// parseDestination reads a destination of a service; kernels before 3.18 do not say its family.
func parseDestination(b []byte, is6 bool) ipvs.Destination {
	a := parseAttrs(b)
	if f := a.number(destFamily); f != 0 {
		is6 = f == unix.AF_INET6
	}
	d := ipvs.Destination{
		Addr:            parseAddr(a[destAddr], is6),
		Port:            a.port(destPort),
		Weight:          int(int32(a.number(destWeight))),
		Forward:         fromForward(uint32(a.number(destForward))),
		UpperThreshold:  uint32(a.number(destUpper)),
		LowerThreshold:  uint32(a.number(destLower)),
		ActiveConns:     uint32(a.number(destActive)),
		InactiveConns:   uint32(a.number(destInactive)),
		PersistentConns: uint32(a.number(destPersistent)),
		Stats:           parseStats(a[destStats64]),
	}
	if d.Forward == ipvs.Tunnel {
		d.Encap = ipvs.Encap{Type: ipvs.EncapType(a.number(destTunType)), Port: a.port(destTunPort),
			Checksum: ipvs.Checksum(a.number(destTunFlags))}
	}
	return d
}

func parseStats(b []byte) *ipvs.Stats {
	if len(b) == 0 {
		return nil
	}
	a := parseAttrs(b)
	from := func(first uint16) ipvs.Traffic {
		first -= statsConns
		return ipvs.Traffic{Conns: a.number(first + statsConns), PacketsIn: a.number(first + statsPacketsIn),
			PacketsOut: a.number(first + statsPacketsOut),
			BytesIn:    a.number(first + statsBytesIn), BytesOut: a.number(first + statsBytesOut)}
	}
	return &ipvs.Stats{Traffic: from(statsConns), Rates: from(statsRates)}
}

func parseAddr(b []byte, is6 bool) netip.Addr {
	switch {
	case is6 && len(b) >= 16:
		return netip.AddrFrom16([16]byte(b))
	case !is6 && len(b) >= 4:
		return netip.AddrFrom4([4]byte(b))
	}
	return netip.Addr{}
}

func toForward(f ipvs.Forward) uint32 {
	switch f {
	case ipvs.Direct:
		return fwdDirect
	case ipvs.Tunnel:
		return fwdTunnel
	}
	return fwdMasq
}

// fromForward returns 0, which is no method, for those that nobody can configure (cache bypass).
func fromForward(connFlags uint32) ipvs.Forward {
	switch connFlags & fwdMask {
	case fwdMasq:
		return ipvs.NAT
	case fwdTunnel:
		return ipvs.Tunnel
	case fwdDirect, fwdLocal: // kernels before 2.6.37 called destinations on this host local
		return ipvs.Direct
	}
	return 0
}
