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
type Configure struct{ Site Site }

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
	Failed bool
	Cost   time.Duration // CPU time
}

// Answers are segments that have arrived for the VIPs since a Tickle.
type Answers []Answer

// Answer is a client's segment.
type Answer struct {
	Conn
	// Ends says that the client no longer has the connection: it has sent a reset, or a new SYN.
	Ends bool
	// Expects is the acknowledgement number.
	Expects uint32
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
}

// Tickle prompts clients for Answers. Each gets a SYN+ACK, which Linux's connection tracking lets pass whatever its
// numbers are. The clients in Broad also get BroadACKs bare ACKs, for firewalls that drop the SYN+ACK.
type Tickle struct{ Narrow, Broad []Conn }

// BroadACKs covers both halves of the sequence space with both halves of the acknowledgement space. Since Linux 6.1,
// connection tracking passes the one whose numbers are both in the past.
const BroadACKs = 4

// Reset sends resets past this host's firewall, which has kept the kernel from sending them.
type Reset struct{ Answers []Answer }

// Close ends this host's side of the connections to some services. The driver skips a VIP that is on this host.
type Close struct{ Services Services }

// Report is the result of one move. A second one follows if clients that were Unanswered are released later.
type Report struct {
	Instance   string
	Released   int
	Unanswered int // these may have ended before, or may still wait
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
