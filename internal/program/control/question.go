package control

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/internal/rules/fitness"
	"quorate/ipvs"
	"quorate/node"
)

// Question is an on-demand query to a worker, for data that is too large for the periodic status.
// It comes from the cluster worker or, without a cluster, from clusterctl. The vrrp worker also
// answers the queries about the host, which the unprivileged cluster worker cannot look up itself.
type Question struct {
	ID       uint64             `json:"id"`
	Services *node.ServiceQuery `json:"services,omitempty"` // reply: node.ServicePage
	Conns    *ConnQuestion      `json:"conns,omitempty"`    // reply: Conns
	Examine  bool               `json:"examine,omitempty"`  // reply: doctor.Report
	Traffic  bool               `json:"traffic,omitempty"`  // reply: Traffic
	// SourceNAT asks which virtual servers the firewall rewrites. Reply: []doctor.SourceNAT.
	SourceNAT bool `json:"source_nat,omitempty"`
	// LocalConns asks for the TCP connections of this host's programs on the VIPs. Reply: []finishing.Count.
	LocalConns bool `json:"local_conns,omitempty"`
	// Tests ask whether this host has some faults. Reply: one fitness.Verdict for each.
	Tests []fitness.Test `json:"tests,omitempty"`
	// Evidence asks for the host's state and for its logs of this period. Reply: []Piece.
	Evidence time.Duration `json:"evidence,omitempty"`
	Stacks   bool          `json:"stacks,omitempty"` // reply: the worker's goroutine stacks, as lines
	// Networks names a network namespace. Reply: its interfaces and their prefixes.
	Networks *string `json:"networks,omitempty"`
	Ping     *Ping   `json:"ping,omitempty"` // reply: bool
	// Witness holds a peer's queries to the vrrp worker. Reply: one node.PeerReply for each.
	Witness []node.PeerQuery `json:"witness,omitempty"`
	// Errands is a JSON judge.Errands: what a configuration needs from the host. Reply: diagnostics.
	Errands []byte `json:"errands,omitempty"`
	Part    int    `json:"part,omitempty"` // index of this part of Errands, from 1
	More    bool   `json:"more,omitempty"` // more parts follow
}

const (
	maxPattern = 256 // bytes; a pattern is compared with thousands of names
	maxConns   = 10000
	// MaxWitness is the maximum number of peer queries in one message.
	MaxWitness = 100
)

// Check rejects a query that exceeds the limits or is incomplete.
func (q *Question) Check() error {
	var patterns []string
	if q.Services != nil {
		patterns = append(patterns, q.Services.Match, q.Services.After)
	}
	if q.Conns != nil {
		patterns = append(patterns, q.Conns.State)
		if q.Conns.Most < 0 || q.Conns.Most > maxConns {
			return fmt.Errorf("cannot list %d connections: the number is out of range", q.Conns.Most)
		}
	}
	if len(q.Witness) > MaxWitness {
		return fmt.Errorf("the request asks for the owners of %d VRRP instances; the limit is %d",
			len(q.Witness), MaxWitness)
	}
	if q.Ping != nil && !q.Ping.Addr.IsValid() {
		return errors.New("the ping request has no address")
	}
	if slices.ContainsFunc(patterns, func(s string) bool { return len(s) > maxPattern }) {
		return fmt.Errorf("a filter in the request is longer than %d bytes", maxPattern)
	}
	return nil
}

// ForChecker reports whether q holds exactly one of the queries that only the checker worker answers.
func (q *Question) ForChecker() bool {
	n := 0
	for _, is := range []bool{q.Services != nil, q.Conns != nil, q.Examine, q.SourceNAT, q.Evidence > 0,
		q.Traffic, q.LocalConns, len(q.Tests) > 0} {
		if is {
			n++
		}
	}
	return n == 1
}

// Ping asks whether an address answers an echo request in time.
type Ping struct {
	Addr   netip.Addr    `json:"addr"`
	Within time.Duration `json:"within"`
}

// ConnQuestion selects entries of the kernel's connection table.
type ConnQuestion struct {
	ipvs.ConnQuery
	Served bool `json:"served,omitempty"` // leave out entries synced from other directors
	// SkipActive leaves out the active-active VIPs, whose connections another director lists.
	SkipActive bool `json:"skip_active,omitempty"`
}

// Conns is the reply to a [ConnQuestion].
type Conns struct {
	ipvs.ConnSum
	Cut bool `json:"cut,omitempty"` // the table was too large to read in time
}

// Traffic is what IPVS has forwarded since the previous query for it.
type Traffic struct {
	Elapsed  time.Duration           `json:"elapsed"`  // 0 in a worker's first reply, which has no Services
	Services map[string]ipvs.Traffic `json:"services"` // by virtual server, without the idle ones
	// VIPPackets counts the incoming packets of each service address. It is set only with a bgp block.
	VIPPackets map[netip.Addr]uint64 `json:"vip_packets,omitempty"`
	TableSize  int                   `json:"table_size"` // the number of IPVS services that were read
}

// Piece is one file of a debug bundle.
type Piece struct {
	Name    string   `json:"name"`
	About   string   `json:"about"` // a description, or the command that produced it
	Lines   []string `json:"lines,omitempty"`
	Cut     bool     `json:"cut,omitempty"`     // Lines is truncated
	Missing string   `json:"missing,omitempty"` // why it could not be collected
}
