package clients

import (
	"net/netip"
	"slices"
	"time"
)

// Flags are those of a TCP header.
type Flags uint8

// The TCP flags that matter here.
const (
	FIN Flags = 1 << iota
	SYN
	RST
	PSH
	ACK
)

// Segment is the header of a TCP segment towards a VIP.
type Segment struct {
	At              time.Duration
	Client, Service netip.AddrPort
	Seq, Ack        uint32
	Len             uint16 // of the payload
	Flags           Flags
	// Hole says that a SACK block lies beyond Ack, so the client has missed a segment.
	Hole bool
}

// MaxSegments limits a Window.
const MaxSegments = 2048

// Window is one capture.
type Window struct {
	Began, Ended time.Duration
	Segments     []Segment // in the order of arrival
	// Incomplete says that segments were missed, so the absence of one proves nothing.
	Incomplete bool
	Networks   // zero if there is no segment
}

// Networks are the addresses around a host.
type Networks struct {
	Links []netip.Prefix // its subnets; other clients are behind a router
	Own   []netip.Prefix // its addresses, and those of its containers; their requests say nothing about clients
}

func contains(list []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(list, func(p netip.Prefix) bool { return p.Contains(a) })
}
