package pathcheck

import (
	"net/netip"
	"time"

	"quorate/config"
	"quorate/internal/rules/clients"
	"quorate/internal/rules/fitness"
)

// Balancer is what the machine asks of node.Services.
type Balancer interface {
	Serving(yield func(netip.AddrPort) bool)
	WouldServe(service netip.AddrPort, since time.Duration) (_ fitness.Verdict, balanced bool)
}

// Event is an input of the Machine. Result and Memory are events too.
type Event interface{ event() }

// Tick lets time pass.
type Tick struct{}

// Configure replaces the configuration.
type Configure struct {
	Config *config.Config
	Member bool // of a cluster
}

// Held has the addresses that this host has. Nothing is checked before the first one.
type Held struct{ VIPs map[netip.Addr]bool }

// Members names the other directors.
type Members struct{ Names []string }

// Heard is another director's Publish.
type Heard struct {
	Member string
	Data   []byte
}

// FirewallChanged says that the host's nftables rules have changed.
type FirewallChanged struct{}

// TableFull says that the conntrack table is full. That drops pings and adverts, so the host checks must find it
// before the directors elect another owner.
type TableFull struct{}

// Observed answers an Observe. Observation is nil after an error.
type Observed struct {
	Observe     Observe
	Observation *Observation
}

// Watched answers a Watch. After an error, the window is empty and incomplete.
type Watched struct{ clients.Window }

// Finding is a result of doctor's checks that means lost client traffic.
type Finding struct {
	Check, Text string
	VIP         netip.Addr     // zero if it concerns all
	Service     netip.AddrPort // zero unless it concerns a TCP service
}

// Examined answers an Examine.
type Examined struct {
	Findings []Finding
	// Deaf are the ports of vip_probe lines on which no program listens, and which no rule redirects.
	Deaf []netip.AddrPort
	// Waiting has the oldest connection in the accept queue of each of Examine.Local that has one.
	Waiting []Waiting
	// Restricted are those of Examine.Screened that the firewall closes to unknown addresses.
	Restricted []netip.AddrPort
	// Admissions has those of Examine.Clients that are not this host.
	Admissions []Admission
	// Certificates has those of Examine.TLS that accept connections.
	Certificates []Certificate
}

// Waiting is a connection that a program has not accepted yet.
type Waiting struct {
	Service netip.AddrPort
	ID      uint64
}

// Admission says whether a client passes the firewall.
type Admission struct {
	clients.Client
	RefusedBy string // a chain, or ""
	Alone     bool   // the address beside it is admitted, so this is a ban
}

// Certificate is what a program on this host presents.
type Certificate struct {
	Service netip.AddrPort `json:"service"`
	Digest  string         `json:"digest"` // "" if the handshake has failed
	// From and Until limit its validity. They count from the end of the Examine.
	From, Until time.Duration `json:"-"`
	Expiry      string        `json:"-"` // Until as a date
}

// Asked has tests of package heal. An Answer with the same ID follows.
type Asked struct {
	ID    int
	Tests []fitness.Test
}

// PortsTested answers a TestPorts.
type PortsTested struct {
	ID int
	Examined
	Reached []netip.Addr
}

func (Tick) event()            {}
func (Configure) event()       {}
func (Held) event()            {}
func (Members) event()         {}
func (Heard) event()           {}
func (FirewallChanged) event() {}
func (TableFull) event()       {}
func (Observed) event()        {}
func (Watched) event()         {}
func (Examined) event()        {}
func (Asked) event()           {}
func (PortsTested) event()     {}
func (Result) event()          {}
func (Memory) event()          {}

// Action is an output of the Machine.
type Action interface{ action() }

// SendProbe is answered with a Result.
type SendProbe struct {
	Probe
	Dev string
}

// Observe looks up the route from a VIP to a client, and tests its gateway.
type Observe struct {
	Plan
	VIP    netip.Addr
	Client netip.Addr       // zero: any address that only a default route leads to
	Others []clients.Client // to try if the route to Client does not carry
	Dev    string           // of the known route, or ""
	// Carries reports whether the gateway of a route is to be tested. Any goroutine may call it.
	Carries func(Route) bool

	began   time.Duration
	epoch   int // see Machine.epoch
	inquiry int // the ID of the Asked that it serves, or 0
	target  clients.Client
}

// Watch captures the TCP headers towards some VIPs.
type Watch struct {
	VIPs []netip.Addr
	For  time.Duration
	// Thin is the binary logarithm of the sampling rate: with 3, one connection in eight is captured.
	Thin uint8
}

// Examine runs the host checks.
type Examine struct {
	Local    []netip.AddrPort // ports of programs on the director
	Screened []netip.AddrPort
	Clients  []clients.Client
	TLS      []TLSPort
	// Dev returns the interface of a VIP. Any goroutine may call it.
	Dev func(vip netip.Addr) string
}

// TLSPort is a port of a program on the director that speaks TLS.
type TLSPort struct {
	Service netip.AddrPort
	Name    string // for SNI, or ""
}

// TestPorts runs the host checks as if vip_probe lines named some services, and pings some neighbours.
type TestPorts struct {
	ID       int
	Services []netip.AddrPort
	Local    []netip.AddrPort // those of Services whose program must accept a connection; Waiting has the others
	Peers    []Route          // each must answer every ping
}

// Answer has one verdict for each test of an Asked.
type Answer struct {
	ID       int
	Verdicts []fitness.Verdict
}

// Topic is that of Publish.
const Topic = "clients"

// Publish sends data to the other directors. It has client addresses, and must not be stored.
type Publish struct{ Data []byte }

// Remember saves a Memory for the next process.
type Remember struct{ Memory }

// Changed says that Conditions, Probes or AddFacts have a new result.
type Changed struct{}

func (SendProbe) action() {}
func (Observe) action()   {}
func (Watch) action()     {}
func (Examine) action()   {}
func (TestPorts) action() {}
func (Answer) action()    {}
func (Publish) action()   {}
func (Remember) action()  {}
func (Changed) action()   {}
