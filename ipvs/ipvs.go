package ipvs

import (
	"net/netip"
	"time"
)

// Protocol is the transport protocol of a virtual service, its IP protocol number.
type Protocol uint8

// Protocols IPVS balances.
const (
	TCP  Protocol = 6
	UDP  Protocol = 17
	SCTP Protocol = 132
)

// Forward is how packets reach a destination.
type Forward uint8

// Forwarding methods; the zero value is invalid.
const (
	_      Forward = iota
	NAT            // masquerading, ipvsadm -m
	Direct         // direct routing, ipvsadm -g
	Tunnel         // ipvsadm -i, see Encap
)

// Encap is how packets travel in a tunnel. The zero value is plain IP in IP.
type Encap struct {
	Type     EncapType
	Port     uint16 // UDP port of GUE
	Checksum Checksum
}

// EncapType is the protocol of a tunnel, numbered as in the kernel's uapi ip_vs.h.
type EncapType uint8

// Protocols of tunnels.
const (
	IPIP EncapType = iota
	GUE            // Generic UDP Encapsulation
	GRE
)

// Checksum says what of a packet in a GUE or GRE tunnel has a checksum, numbered as in the kernel's
// uapi ip_vs.h.
type Checksum uint8

// Checksums of tunnels.
const (
	NoChecksum Checksum = iota
	FullChecksum
	RemoteChecksum // GUE: remote checksum offload
)

// Key names a virtual service in the kernel's table: protocol, address and port, or a firewall
// mark. A firewall mark of IPv6 traffic is told from one of IPv4 traffic by Addr: the unspecified
// IPv6 address "::", or none.
type Key struct {
	Protocol Protocol
	Addr     netip.Addr
	Port     uint16 // 0 = every port, which needs persistence
	FWMark   uint32 // not 0: Protocol and Port mean nothing
}

// Flags are a service's switches, numbered as in the kernel's uapi ip_vs.h.
type Flags uint32

// Flags that an operator sets. The scheduler flags mean what the scheduler makes of them; the names
// are those of sh and mh.
const (
	OnePacket     Flags = 0x4  // UDP: schedule each packet by itself, ipvsadm -o
	SchedFallback Flags = 0x8  // flag-1, sh-fallback, mh-fallback: pass over a server of weight 0
	SchedPort     Flags = 0x10 // flag-2, sh-port, mh-port: hash the source port too
	Sched3        Flags = 0x20 // flag-3
	// AllFlags are the flags this package plans; all others belong to the kernel.
	AllFlags = OnePacket | SchedFallback | SchedPort | Sched3
)

// Service is a virtual service.
type Service struct {
	Key
	Scheduler   string        // rr, wrr, lc, wlc, sh, mh …
	Persistence time.Duration // whole seconds; 0 = off
	Netmask     netip.Addr    // persistence granularity; a mask in address form; invalid = /32 or /128
	Flags       Flags
	// persistence engine, "sip": what besides the client's address tells clients apart; "" =
	// nothing
	Engine string
	Stats  *Stats // nil: nothing was counted
}

// Stats are counted by the kernel and ignored by Plan. Over socket options connections and packets
// begin anew after 32 bits.
type Stats struct {
	Traffic
	Rates Traffic `json:"rates"` // a second, as the kernel estimates them every two seconds
}

// Traffic is what has passed, or passes in a second.
type Traffic struct {
	Conns      uint64 `json:"connections"`
	PacketsIn  uint64 `json:"packets_in"`
	PacketsOut uint64 `json:"packets_out"`
	BytesIn    uint64 `json:"bytes_in"`
	BytesOut   uint64 `json:"bytes_out"`
}

// Add adds what another service or destination has counted; nil is nothing.
func (s *Stats) Add(o *Stats) {
	if o != nil {
		s.Traffic.add(o.Traffic)
		s.Rates.add(o.Rates)
	}
}

func (t *Traffic) add(o Traffic) {
	t.Conns += o.Conns
	t.PacketsIn += o.PacketsIn
	t.PacketsOut += o.PacketsOut
	t.BytesIn += o.BytesIn
	t.BytesOut += o.BytesOut
}

// Destination is a real server of a service.
type Destination struct {
	Addr   netip.Addr
	Port   uint16
	Weight int // 0 to MaxWeight; 0 = existing connections only
	// ReservedWeight matters only with the mh scheduler and while Weight is 0. The kernel keeps the
	// slots of such a destination by the last weight above 0 that it had, and does not report that
	// weight. Backends set it just before the 0, see Op.Steps. 0 leaves it as it is.
	ReservedWeight int
	Forward        Forward
	Encap          Encap // of Tunnel
	// UpperThreshold: no new connections above so many; LowerThreshold: again below so many. 0 =
	// none.
	UpperThreshold, LowerThreshold uint32
	// ActiveConns, InactiveConns and PersistentConns are read from the kernel and ignored by Plan.
	ActiveConns, InactiveConns, PersistentConns uint32
	Stats                                       *Stats // nil: nothing was counted
}

// Entry is a service with its destinations.
type Entry struct {
	Service      Service
	Destinations []Destination
}

// Table is the state of IPVS, wanted or actual. Functions of this package return it sorted by key,
// and only [Reorder] looks at the order of destinations.
type Table []Entry

// OpKind is what an Op does.
type OpKind uint8

// The zero OpKind is invalid.
const (
	_ OpKind = iota
	AddService
	EditService
	DeleteService
	AddDestination
	EditDestination
	DeleteDestination
	MoveDestination // deletes a destination and adds it again, see Reorder
)

// Op is one change to the kernel's table.
type Op struct {
	Kind        OpKind
	Service     Service     // Key always; the rest for AddService and EditService
	Destination Destination // for *Destination; Addr and Port alone for DeleteDestination
}

// Backend is a kernel's IPVS table. Implementations: kernel.Netlink (root), kernel.Sockopt
// (rootless lab), ipvstest.Memory.
type Backend interface {
	// Table reads the whole table.
	Table() (Table, error)
	// Entries reads these services, in this order and without those that are not there. Their
	// destinations are in the kernel's order: the one that was added last comes first.
	Entries([]Key) (Table, error)
	// Apply carries out ops in order. The error is Refused when the kernel did not take some of
	// them, and an *OpError when it could not be asked: the rest was not tried then. An op whose
	// effect is already there succeeds.
	Apply(ops []Op) error
	// Count costs the same whatever the table has. It returns the number of services of IPv4, which
	// are all that the kernel counts, and whether one more is there. The zero Key is always there.
	Count(one Key) (ipv4 int, there bool, err error)
	// SetTimeouts returns what they were before.
	SetTimeouts(Timeouts) (before Timeouts, err error)
	// RunDaemons starts and stops sync daemons so that those of want run and no others that are
	// mine, see PlanDaemons, and returns how many it has started.
	RunDaemons(want []SyncDaemon, mine func(SyncDaemon) bool) (started int, err error)
	// Name says which interface it is: "netlink", "sockopt" or "memory".
	Name() string
	Close() error
}

// OpError is a failed Op.
type OpError struct {
	Op  Op
	Err error
}

// Error says which command failed and why.
func (e *OpError) Error() string { return e.Op.String() + ": " + e.Err.Error() }

// Unwrap returns the cause.
func (e *OpError) Unwrap() error { return e.Err }
