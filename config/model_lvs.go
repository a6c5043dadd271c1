package config

import (
	"fmt"
	"net/netip"
	"time"
)

// VirtualServer is a virtual_server block with an address and port.
type VirtualServer struct {
	Pos  Pos
	Addr Value[netip.Addr]
	Port Value[int]
	// TCP, UDP or SCTP; keepalived defaults to UDP, the file should say
	Protocol  Value[string]
	LBAlgo    Value[string]        // lb_algo or lvs_sched: wlc
	LBKind    Value[string]        // lb_kind or lvs_method: NAT, DR or TUN
	DelayLoop Value[time.Duration] // 60 s
	// persistence_timeout, seconds; 0 = off, 360 when written without value
	Persistence            Value[int]
	PersistenceGranularity Value[netip.Addr]
	Alpha                  Value[bool]
	Quorum                 Value[int] // 1
	// defaults for the checkers of every real server
	ConnectTimeout   Value[time.Duration]
	Retry            Value[int]
	DelayBeforeRetry Value[time.Duration]
	Warmup           Value[time.Duration]
	Weight           Value[int]  // default of the real servers, 1
	InhibitOnFailure Value[bool] // default of the real servers
	RealServers      []*RealServer
	// What follows is read and checked; feature.go says what of it is carried out.
	FWMark            Value[int]    // virtual_server fwmark N: instead of an address
	Group             Value[string] // virtual_server group NAME: instead of an address
	IPFamily          Value[string] // inet or inet6
	OPS               bool
	SchedFlags        []string // flag-1 ... mh-fallback, as written
	Tunnel            *Tunnel
	PersistenceBits   int // persistence_granularity as a prefix length; 0: the whole address
	PersistenceEngine Value[string]
	HASuspend         bool
	OwnerOnly         bool // only the director that has the address balances
	Omega             bool
	Hysteresis        Value[int]
	QuorumUp          *Command
	QuorumDown        *Command
	SorryServer       *SorryServer
	VirtualHost       Value[string]
	SMTPAlert         Value[bool]
	// Of ours, see checker.PoolConfig.
	PanicThreshold Value[int] // percent
	SlowStart      Value[time.Duration]
	FlapDamping    Value[time.Duration]
}

// String names a virtual server as the file does: IP PORT, fwmark N or group NAME.
func (v *VirtualServer) String() string {
	switch {
	case v.FWMark.Set:
		return fmt.Sprintf("fwmark %d", v.FWMark.V)
	case v.Group.Set:
		return "group " + v.Group.V
	}
	return fmt.Sprintf("%s %d", v.Addr.V, v.Port.V)
}

// Short is the same in one word: 192.0.2.80:443, the name of the group, or fwmark-7.
func (v *VirtualServer) Short() string {
	switch {
	case v.FWMark.Set:
		return fmt.Sprintf("fwmark-%d", v.FWMark.V)
	case v.Group.Set:
		return v.Group.V
	}
	return netip.AddrPortFrom(v.Addr.V, uint16(v.Port.V)).String()
}

// Servers are where clients of the service may be sent to, the sorry server last.
func (v *VirtualServer) Servers() []netip.AddrPort {
	var list []netip.AddrPort
	for _, r := range v.RealServers {
		list = append(list, netip.AddrPortFrom(r.Addr.V, uint16(r.Port.V)))
	}
	if s := v.SorryServer; s != nil {
		port := s.Port.V
		if s.LBKind.V != "NAT" {
			port = v.Port.V // the packet is not rewritten
		}
		list = append(list, netip.AddrPortFrom(s.Addr.V, uint16(port)))
	}
	return list
}

// Name is what a service is called in findings: no other one has the same.
func (v *VirtualServer) Name() string {
	name := "virtual_server " + v.String()
	switch {
	case v.FWMark.Set && v.IPFamily.Set:
		return name + " " + v.IPFamily.V // the same mark may stand for both families
	case v.FWMark.Set:
		return name
	}
	return name + " " + v.Protocol.V
}

// RealServer is a real_server block.
type RealServer struct {
	Pos              Pos
	Addr             Value[netip.Addr]
	Port             Value[int]
	Weight           Value[int] // 1
	LBKind           Value[string]
	InhibitOnFailure Value[bool]
	// defaults for its checkers; when unset the virtual server's
	Alpha            Value[bool]
	ConnectTimeout   Value[time.Duration]
	Retry            Value[int]
	DelayBeforeRetry Value[time.Duration]
	DelayLoop        Value[time.Duration]
	Warmup           Value[time.Duration]
	Checks           []*Check
	// What follows is read and checked; feature.go says what of it is carried out.
	UThreshold  Value[int]
	LThreshold  Value[int]
	Tunnel      *Tunnel
	NotifyUp    *Command
	NotifyDown  *Command
	VirtualHost Value[string]
	SMTPAlert   Value[bool]
	Backup      bool // of ours: see checker.ServerConfig
}

// String names a real server as the file does: IP PORT.
func (r *RealServer) String() string { return fmt.Sprintf("%s %d", r.Addr.V, r.Port.V) }

// ServerGroup is a virtual_server_group block.
type ServerGroup struct {
	Name    string
	Pos     Pos
	Entries []GroupEntry
}

// GroupEntry is a line of a virtual_server_group: an address, a range or a mark.
type GroupEntry struct {
	First, Last netip.Addr // equal for a single address
	Port        int        // 0: every port
	FWMark      int64      // 0 when it is an address
	Family      string     // inet or inet6 for a mark; may be empty
	Pos         Pos
}

// Tunnel is the options of lvs_method TUN.
type Tunnel struct {
	Type string // ipip, gue or gre
	Port int    // of gue
	Csum string // "", nocsum, csum or remcsum
	Pos  Pos
}

// SorryServer answers while the real servers are down.
type SorryServer struct {
	Addr    Value[netip.Addr]
	Port    Value[int]
	Inhibit bool
	LBKind  Value[string]
	Tunnel  *Tunnel
}

// TLSFiles is the SSL block: what SSL_GET shows to a server that asks who is there.
type TLSFiles struct {
	CA, Certificate, Key, Password Value[string]
}

// Read returns the files that a check must be able to read. The ca file is optional.
func (f *TLSFiles) Read() (files []Value[string]) {
	for _, v := range []Value[string]{f.Certificate, f.Key} {
		if v.V != "" {
			files = append(files, v)
		}
	}
	return files
}
