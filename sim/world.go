package sim

import (
	"io"
	"net/netip"
	"time"

	"quorate/node"
	"quorate/node/directors"
	"quorate/sim/internal/invariant"
	"quorate/sim/internal/journal"
	"quorate/sim/internal/kernel"
	"quorate/sim/internal/neverworse"
	"quorate/sim/internal/sched"
	"quorate/sim/internal/timeline"
	"quorate/sim/wire"
	"quorate/vrrp"
)

// Machine is what a director's process runs; *node.Elector is one.
type Machine interface {
	Step(now time.Duration, ev node.Event)
	Ready() []node.Action
	Deadline() (time.Duration, bool)
	Status() []node.InstanceStatus
	Trackers() []node.TrackerStatus
	State(iface string, vrid int, ipv6 bool) (instance string, state vrrp.State)
	Held() []node.Held
	Signed() map[string]time.Duration
	Testify(now time.Duration, q node.PeerQuery) node.PeerReply
}

// World is everything there is: hosts, wires and the queue of what happens next.
//
// # Limits
//
// A world has IPv6 if its directive has nets6; addresses need no router and are never tentative,
// multicast over IPv6 is flooded (no MLD), services are IPv4. Scripts take 1 ms, the machine
// itself takes no time. Kernels send IGMP reports only while a switch looks at them (see
// internal/kernel). A message of the store is one segment of TCP and is not sent again by TCP
// but by raft (see store.go). Asking the directors about a configuration and writing it to their
// files takes a time drawn by chance (see push.go). An action that this kernel does not know is
// noted once as not simulated.
type World struct {
	opt     Options
	sched   *sched.Scheduler
	log     *journal.Log
	net     *kernel.Network
	hosts   []*Host
	gateway *gateway // nil without a router
	check   *invariant.Checker
	history *timeline.Recorder
	// chance is for choices of the world itself, under shuffle only.
	chance *wire.Stream

	pcaps   []*wire.Pcap
	cards   []string // "d1 eth0", in pcap order
	sight   func(Frame)
	telling bool // see tellGenerations
	turning bool // see turnKeys
	// members are the directors that have the replicated store; none until somebody uses it.
	members []*daemon
	pushes  int            // so far
	refused int            // of them, for want of a majority
	found   int            // of them, those that found an earlier attempt of theirs
	reads   int            // that were answered after a put
	seen    map[string]int // situations for Coverage
	// spread is within which time members activate what a push of that id has brought.
	spread   map[string]time.Duration
	orders   []node.VIPOrder // that count, see Move
	healings []healed
	waiters  []*waiter
	forecast []directors.Move // of the last Move
	// activations and faults are recorded for comparisons with plain VRRP, see baseline.go.
	activations []activation
	faults      []neverworse.Fault
}

// Seed is the seed of everything that is left to chance.
func (w *World) Seed() uint64 { return w.opt.Seed }

// Now is the time since the world began.
func (w *World) Now() time.Duration { return w.sched.Now() }

// Journal is everything that happened so far, in order.
func (w *World) Journal() []Event { return w.log.Events() }

// Host returns the host of that name, nil if there is none.
func (w *World) Host(name string) *Host {
	for _, h := range w.hosts {
		if h.Name == name {
			return h
		}
	}
	return nil
}

// Capture writes every frame from now on to p, which must have the interfaces of Cards.
func (w *World) Capture(p *wire.Pcap) { w.pcaps, w.net.Tap = append(w.pcaps, p), w.capture }

// captureTo writes every frame from now on as pcapng.
func (w *World) captureTo(out io.Writer) error {
	p, err := wire.NewPcap(out, w.cards)
	if err == nil {
		w.Capture(p)
	}
	return err
}

// Frame is a frame as Watch hands it out. Data must not be changed.
type Frame struct {
	At     time.Duration
	Number uint64 // in the first capture, from 1; 0 without one
	Host   string // whose card
	Sent   bool   // it left the card; otherwise it arrived
	Data   []byte
}

// Watch calls f for every frame from now on.
func (w *World) Watch(f func(Frame)) { w.sight, w.net.Tap = f, w.capture }

// Cards names all network cards, in the order of pcap interfaces.
func (w *World) Cards() []string { return w.cards }

// Trace is the fingerprint of the run: equal for equal seeds and scenarios, on every machine.
func (w *World) Trace() (hash uint64, tasks, frames uint64) {
	return uint64(w.sched.Trace), w.sched.Tasks(), w.net.Frames()
}

// Run lets time pass until the given instant.
func (w *World) Run(until time.Duration) {
	w.observe()
	w.sched.Run(until)
}

// after schedules f.
func (w *World) after(d time.Duration, f func()) {
	w.sched.After(d, f)
}

// Program is what a director behaves like, see Options; empty for our own.
func (w *World) Program(host string) string { return w.opt.Programs[host] }

// HostInfo is what a runner on another backend must know of a host.
type HostInfo struct {
	Name     string
	Director bool
	Server   bool       // a real server
	Cards    []CardInfo // one on each segment
}

// CardInfo is a network card of a HostInfo.
type CardInfo struct {
	Name string
	Addr netip.Prefix
	IPv6 netip.Prefix // not valid in a world without
	More []netip.Prefix
	// Near are addresses of others on the segment that are in none of its nets: it needs a route to
	// each.
	Near []netip.Prefix
}

// Hosts lists all hosts, directors first.
func (w *World) Hosts() []HostInfo {
	var list []HostInfo
	for _, h := range w.hosts {
		info := HostInfo{Name: h.Name, Director: h.director, Server: h.server}
		for _, n := range h.k.NICs() {
			info.Cards = append(info.Cards, CardInfo{n.Name, n.Base, n.IPv6, n.More, w.near(h, n)})
		}
		list = append(list, info)
	}
	return list
}

// Delay is that of every path that has none of its own.
func (w *World) Delay() wire.Range { return w.opt.Delay }

func (w *World) note(host string, kind EventKind, text string) { w.log.Note(host, kind, text) }

func (w *World) capture(n *kernel.NIC, frame []byte, sent bool) {
	var number uint64
	for i, p := range w.pcaps {
		p.Write(w.Now(), n.Index(), frame)
		if i == 0 {
			number = p.Frames()
		}
	}
	if w.sight != nil {
		w.sight(Frame{At: w.Now(), Number: number, Host: n.Host(), Sent: sent, Data: frame})
	}
}
