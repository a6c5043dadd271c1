package api

import (
	"net/netip"

	"quorate/cluster/flows"
)

// Flows is what a director knows of the LVS connections that the directors share, see package
// cluster/flows.
type Flows struct {
	Off string `json:"off,omitempty"` // why it shares none; the rest is empty then

	// it has the table of all directors, and their group works
	Joined bool `json:"joined"`
	// its kernel has had all connections of the others since it began: VRRP need not wait
	Caught bool `json:"caught"`
	// revision of its copy of the table, and up to which one its kernel has all
	Rev      int64        `json:"revision"`
	Injected int64        `json:"injected"`
	Conns    int          `json:"connections"`
	Waiting  int          `json:"waiting,omitempty"` // connections to be told to the others
	VIPs     []FlowsVIP   `json:"vips"`
	Marks    []flows.Mark `json:"marks,omitempty"`
	// Dropped counts connections that were not passed on since the workers were started, by the
	// reason.
	Dropped map[string]uint64 `json:"dropped,omitempty"`
	// Displaced counts the established connections and templates for which the table had no room.
	Displaced uint64 `json:"displaced,omitempty"`
	// Scan is set while its kernel may have connections that the table lacks.
	Scan *flows.ScanState `json:"scan,omitempty"`
	// Stalled says that its kernel reports neither connections nor markers. AtRisk is then how many more active
	// connections the kernel has than the table.
	Stalled bool `json:"stalled,omitempty"`
	AtRisk  int  `json:"at_risk,omitempty"`
	// Paused says why its connections have not reached the shared table for some seconds, and PausedTodo what to do.
	// AtRisk counts them.
	Paused     string `json:"paused,omitempty"`
	PausedTodo string `json:"paused_todo,omitempty"`
	// Audit compares its kernel's counters with the table. Older releases leave it out.
	Audit *flows.AuditState `json:"audit,omitempty"`
	// Serves says that it has a VIP. Directors that cannot flush leave it out.
	Serves bool `json:"serves,omitempty"`
	// Flushed says, in the answer to Client.Flush, that Rev includes all connections that its kernel had.
	Flushed bool `json:"flushed,omitempty"`
}

// FlowsVIP is what it knows of one virtual address. The first one is not valid: the connections of
// addresses that no vrrp_instance moves, and of firewall marks.
type FlowsVIP struct {
	VIP      netip.Addr `json:"vip"`
	Owner    string     `json:"owner,omitempty"` // who has claimed it last
	Released bool       `json:"released,omitempty"`
	Epoch    uint64     `json:"epoch"`
	Here     bool       `json:"here,omitempty"` // this host has it
	Conns    int        `json:"connections"`
	Waiting  int        `json:"waiting,omitempty"`
	// of its connections, states and servers at Rev; the same on directors of the same revision
	Digest uint64 `json:"digest,string"`
}
