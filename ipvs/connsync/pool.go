package connsync

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
)

// Pool is one real server of a VIP or firewall mark, on any port.
type Pool struct {
	VIP    netip.Addr `json:"vip,omitzero"`
	Mark   uint32     `json:"fwmark,omitempty"`
	Server netip.Addr `json:"server"`
}

// Compare orders pools.
func (p Pool) Compare(o Pool) int {
	return cmp.Or(p.VIP.Compare(o.VIP), cmp.Compare(p.Mark, o.Mark), p.Server.Compare(o.Server))
}

func (p Pool) String() string {
	if p.Mark != 0 {
		return fmt.Sprintf("fwmark %d -> %v", p.Mark, p.Server)
	}
	return fmt.Sprintf("%v -> %v", p.VIP, p.Server)
}

// Destination is a real server of one service, which has either a Mark or a Protocol and a Virtual address.
type Destination struct {
	Protocol byte           `json:",omitempty"`
	Virtual  netip.AddrPort `json:",omitzero"`
	Mark     uint32         `json:",omitempty"`
	Server   netip.AddrPort
}

// PoolCount has the kernel's counters for a Pool. The names are short because a page must fit into a message.
type PoolCount struct {
	Pool
	Active    int    `json:"a,omitempty"` // established and half-open connections
	Inactive  int    `json:"i,omitempty"`
	Templates int    `json:"t,omitempty"`
	Opened    uint64 `json:"o,omitempty"` // all connections so far, up to two seconds ago
	// Ports, if set, are the only server ports whose copies the kernel counts.
	Ports []uint16 `json:"p,omitempty"`
	// Partial says that the counters may lack copies, for example because a health check has removed the server.
	Partial bool `json:"x,omitempty"`
	// Absent says that the real server is missing from one of the pool's services. It implies Partial.
	Absent bool `json:"r,omitempty"`
}

// Counts reports whether the kernel counts a copy with this server port.
func (c *PoolCount) Counts(port uint16) bool {
	return len(c.Ports) == 0 || slices.Contains(c.Ports, port) || slices.Contains(c.Ports, 0)
}

// Page has the counters of some pools.
type Page struct {
	Pools []PoolCount `json:",omitempty"`
	// Next is where the next page begins, or 0 after the last one. Of is the number of all pools.
	Next, Of int
	// Excluded is only on the first page.
	Excluded Excluded `json:",omitzero"`
}

// Excluded describes the services with "flows off".
type Excluded struct {
	Services int      `json:"services"`
	Names    []string `json:"names"`       // of the first few
	Conns    int      `json:"connections"` // active ones in this kernel
}
