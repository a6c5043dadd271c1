package stranded

import (
	"net/netip"
	"time"
)

// Event is an input of the Machine. Counters is an event too.
type Event interface{ event() }

// Tick lets time pass.
type Tick struct{}

// Configure replaces the VIPs whose clients are released.
type Configure struct {
	Site  Site
	Found Inspection
}

// Standings has the state of each VIP's instance. A missing VIP is Away.
type Standings map[netip.Addr]Standing

// Present has the VIPs that are on this host, each with the MAC address that answers for it.
type Present map[netip.Addr]MAC

// MAC is an Ethernet address.
type MAC [6]byte

// Heard is another director's Publish.
type Heard struct {
	Member, Topic string
	Data          []byte
}

// Scanned answers a Scan.
type Scanned struct {
	Source Source
	Listing
	Flows  map[netip.Addr]Flow // by VIP, if the Scan has asked
	Failed bool
	Cost   time.Duration // CPU time
}

// Answers are the segments of connections to the VIPs that were captured since a Tickle.
type Answers []Answer

// Answer is a captured segment.
type Answer struct {
	Conn
	Kind Kind
	Numbers
}

// Kind is what a segment shows.
type Kind uint8

// Values of Kind.
const (
	Holds   Kind = iota + 1 // an ACK: the client has a connection
	Refuses                 // a reset, from the client or from a router in its name
	Ended                   // the connection is certainly gone, as after a new SYN
	Local                   // an ACK from this host's end of the connection
)

// Numbers are the header fields of a segment that identify its sender.
type Numbers struct {
	Seq     uint32
	Expects uint32 // the acknowledgement number
	Window  uint16 // not scaled
	TTL     uint8
}

// Shutdown says that clusterd stops, and gives up its VIPs.
type Shutdown struct{}

func (Tick) event()      {}
func (Configure) event() {}
func (Standings) event() {}
func (Present) event()   {}
func (Heard) event()     {}
func (Counters) event()  {}
func (Scanned) event()   {}
func (Sought) event()    {}
func (Answers) event()   {}
func (Shutdown) event()  {}

// Action is an output of the Machine.
type Action interface{ action() }

// Publish sends Data to all other directors. It may be lost, or replaced by a later one with the same Topic.
type Publish struct {
	Topic string
	Data  []byte
}

// ReadCounters asks for Counters.
type ReadCounters struct{}

// Scan asks for this host's connections. Scanned answers.
type Scan struct {
	Source   Source
	Services Services
	// Flows asks for the progress of the sockets with remote clients, which makes the scan slower.
	Flows bool
}

// Tickle prompts clients for Answers. Each gets a SYN+ACK, which Linux's connection tracking lets pass
// whatever its numbers are. The clients in Broad first get bare ACKs, for firewalls that drop the SYN+ACK,
// and for kernels that limit their challenge ACKs.
type Tickle struct {
	Narrow, Broad []Probe
	// Own are connections of this host. Its end of each gets BroadACKs in the client's name, and so sends the
	// client an ACK with the true numbers.
	Own []Conn
}

// Probe is the tickle of one client.
type Probe struct {
	Conn
	// Exact says that the client has answered, so that Seq and Ack are in its window, and one bare ACK is
	// enough. Otherwise the SYN+ACK acknowledges BlindAck, and the bare ACKs any other number.
	Exact    bool
	Seq, Ack uint32
	// Contested says that the connection is also in Own, and that its Local answer is wanted.
	Contested bool
}

// BroadACKs covers both halves of the sequence space with both halves of the acknowledgement space. Since Linux 6.1,
// connection tracking passes the one whose numbers are both in the past.
const BroadACKs = 4

// BlindAck is arbitrary. A reset has the acknowledgement number of the segment that it answers as its
// sequence number (RFC 9293 3.10.7.1), so BlindAck identifies the reset to a SYN+ACK.
const BlindAck = 0x71756f72

// Reset answers segments with resets. Those to a client bypass this host's firewall, which may have kept the
// kernel from sending them. A Local answer gets one in the client's name.
type Reset struct{ Answers []Answer }

// Close ends this host's side of the connections to some services. The driver skips a VIP that is on this host.
type Close struct{ Services Services }

// Report is the result of one move. A second one follows if clients that were Unanswered are released later.
type Report struct {
	Instance   string
	Released   int // these have had the connection, and have then shown that it has ended
	Unanswered int // unconfirmed: these may have ended, or may still wait
	OverLimit  int // the former owner has not listed these
}

func (Publish) action()      {}
func (ReadCounters) action() {}
func (Scan) action()         {}
func (Seek) action()         {}
func (Tickle) action()       {}
func (Reset) action()        {}
func (Close) action()        {}
func (Report) action()       {}
