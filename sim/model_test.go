package sim

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/config"
	"quorate/node"
	"quorate/node/netstate"
	"quorate/sim/scenario"
	"quorate/sim/wire"
	"quorate/vrrp"
)

var vip = netip.MustParseAddr("10.0.0.100")

// grabber is a machine as wrong as can be: it takes the VIP when configured and never lets go.
type grabber struct {
	out   []node.Action
	seen  []node.Event
	every time.Duration // between wake-ups, 0 for none
	next  time.Duration

	status []node.InstanceStatus
}

func (g *grabber) Step(now time.Duration, ev node.Event) {
	g.seen = append(g.seen, ev)
	if _, ok := ev.(node.Configure); ok {
		g.out = append(g.out, node.Listen{Interface: "eth0"},
			node.Change{Op: &netstate.Op{Thing: netstate.Thing{Dev: "eth0",
				Address: config.Address{Prefix: netip.PrefixFrom(vip, 32)}}}})
	}
	if g.every > 0 {
		g.next = now + g.every
	}
}

func (g *grabber) Ready() []node.Action                                     { out := g.out; g.out = nil; return out }
func (g *grabber) Deadline() (time.Duration, bool)                          { return g.next, g.every > 0 }
func (g *grabber) Status() []node.InstanceStatus                            { return g.status }
func (g *grabber) Trackers() []node.TrackerStatus                           { return nil }
func (g *grabber) State(string, int, bool) (string, vrrp.State)             { return "", 0 }
func (g *grabber) Held() []node.Held                                        { return nil }
func (g *grabber) Signed() map[string]time.Duration                         { return nil }
func (g *grabber) Testify(time.Duration, node.PeerQuery) (t node.PeerReply) { return t }
func (g *grabber) count(is func(node.Event) bool) (n int) {
	for _, ev := range g.seen {
		if is(ev) {
			n++
		}
	}
	return n
}

// grabbers is a world of directors that are all grabbers, configured with oneVIP.
func grabbers(t *testing.T, world scenario.World) (*World, []*grabber) {
	t.Helper()
	var all []*grabber
	opt := Options{World: world}
	opt.NewMachine = func() Machine { g := &grabber{}; all = append(all, g); return g }
	w, err := New(opt)
	if err != nil {
		t.Fatal(err)
	}
	for _, h := range w.hosts {
		if h.director {
			h.d.conf, _ = config.Parse(ConfName, config.Files{ConfName: oneVIP},
				config.Options{ConfigID: h.Name})
		}
	}
	w.check.Configured()
	for _, h := range w.hosts {
		if h.director {
			h.d.start()
		}
	}
	return w, all
}

func violations(w *World) (texts []string) {
	for _, e := range w.Journal() {
		if e.Kind == EventViolation {
			texts = append(texts, e.Text)
		}
	}
	return texts
}

// S1 must find a machine that breaks it, at T and not before, and only among hosts that hear
// each other.
func TestS1FindsTwoOwners(t *testing.T) {
	// T is that of the lower priority, 100: 3 s + 156/256 s, twice 0.5 ms, 1 ms processing.
	const bound = 3*time.Second + 156*time.Second/256 + time.Millisecond + time.Millisecond
	w, _ := grabbers(t, scenario.World{Nodes: []string{"d1", "d2"}})
	w.Run(bound)
	if v := violations(w); len(v) != 0 {
		t.Fatalf("condemned before T is over: %v", v)
	}
	w.Run(bound + 2)
	if v := violations(w); len(v) != 1 ||
		!strings.Contains(v[0], "10.0.0.100 has been held by both d1 and d2 since +0.000, longer than the limit of 3.611s") {
		t.Fatalf("at T: %q", v)
	}
	w.Run(10 * time.Minute)
	if v := violations(w); len(v) != 1 {
		t.Errorf("one pair was condemned %d times", len(v))
	}
	if line, ok := checked(w, "S1"); ok {
		t.Errorf("check finds nothing wrong: %s", line)
	}

	apart, _ := grabbers(t, scenario.World{Nodes: []string{"d1", "d2"}})
	apart.net.LANs[0].Path(0, 1).Cut = true
	apart.check.Look()
	apart.Run(time.Minute)
	if v := violations(apart); len(v) != 0 {
		t.Errorf("condemned though d2 cannot hear d1: %v", v)
	}
	apart.net.LANs[0].Heal()
	apart.check.Look()
	apart.Run(time.Minute + bound + 2)
	if v := violations(apart); len(v) != 1 {
		t.Errorf("healed, T later: %q", v)
	}
}

// Time in which they did not hear each other does not count.
func TestS1StartsAfreshAfterACut(t *testing.T) {
	w, _ := grabbers(t, scenario.World{Nodes: []string{"d1", "d2"}})
	for range 20 {
		w.Run(w.Now() + 2*time.Second)
		w.hosts[0].setCarrier(w.hosts[0].k.NICs()[0], false)
		w.Run(w.Now() + time.Second)
		w.hosts[0].setCarrier(w.hosts[0].k.NICs()[0], true)
	}
	if v := violations(w); len(v) != 0 {
		t.Errorf("never 3.6 s together, and yet: %v", v)
	}
}

// That two hosts hear each other on another segment does not count.
func TestS1LooksAtTheSegmentOfTheVIP(t *testing.T) {
	w, _ := grabbers(t, scenario.World{Nodes: []string{"d1", "d2"}, LANs: 2})
	w.net.LANs[0].Split([]int{0, 1})
	w.check.Look()
	w.Run(time.Minute)
	if v := violations(w); len(v) != 0 {
		t.Errorf("condemned though split on eth0, where the VIP lives: %v", v)
	}
}

// An address that no configuration has is found.
func TestStrays(t *testing.T) {
	w, _ := grabbers(t, scenario.World{Nodes: []string{"d1"}})
	w.hosts[0].k.AddAddress(w.hosts[0].k.NICs()[0], config.Address{Prefix: netip.MustParsePrefix("10.0.0.77/32")})
	lines, ok := checked(w, "L1")
	if ok || !strings.Contains(lines,
		"d1 holds [10.0.0.77], which is not in its configuration") {
		t.Errorf("%v", lines)
	}
}

func TestL1FindsAWrongNeighbourEntry(t *testing.T) {
	w, _ := grabbers(t, scenario.World{Nodes: []string{"d1", "d2"}, Clients: []string{"c1"}})
	d1, d2, c1 := w.Host("d1"), w.Host("d2"), w.Host("c1")
	d2.k.RemoveAddress(d2.k.NICs()[0], config.Address{Prefix: netip.PrefixFrom(vip, 32)})
	w.check.Look()
	c1.startLoad(vip, 0, 20*time.Millisecond, false)
	w.Run(time.Second)
	if lines, ok := checked(w, "L1"); !ok {
		t.Fatalf("d1 owns it, the client asks d1: %v", lines)
	}
	// The VIP moves without a word to the client.
	d1.k.RemoveAddress(d1.k.NICs()[0], config.Address{Prefix: netip.PrefixFrom(vip, 32)})
	d2.k.AddAddress(d2.k.NICs()[0], config.Address{Prefix: netip.PrefixFrom(vip, 32)})
	w.check.Look()
	w.Run(2 * time.Second)
	lines, ok := checked(w, "L1")
	if ok || !strings.Contains(lines,
		"d2 owns it, but the client's neighbour entry points at d1") {
		t.Errorf("%v", lines)
	}
	// Linux finds out by itself: 30 s reachable, 5 s delay, three probes, then it asks everybody.
	w.Run(45 * time.Second)
	if lines, ok := checked(w, "L1"); !ok {
		t.Errorf("45 s later: %v", lines)
	}
	if l := c1.loads[0]; l.server != "d2" || l.longest < 35*time.Second || l.longest > 40*time.Second {
		t.Errorf("served by %s after %v; without an announcement a client is lost for some 38 s", l.server,
			l.longest)
	}
}

// The martian rule, closed sockets, cards that are down, processes that are gone.
func TestWhatReachesTheMachine(t *testing.T) {
	received := func(ev node.Event) bool { _, ok := ev.(node.Received); return ok }
	advert := func(w *World, src string) {
		h := w.hosts[1]
		h.k.SendIP(h.k.NICs()[0], wire.MulticastMAC(netip.MustParseAddr("224.0.0.18")),
			wire.IP{TOS: vrrp.TOS, TTL: 255, Protocol: vrrp.ProtocolNumber, Src: netip.MustParseAddr(src),
				Dst: netip.MustParseAddr("224.0.0.18")}, make([]byte, 20))
		w.Run(w.Now() + time.Second)
	}
	tests := []struct {
		name string
		do   func(w *World)
		src  string
		want int
	}{
		{"an advert", func(*World) {}, "10.0.0.2", 1},
		{"from our own address", func(*World) {}, "10.0.0.1", 0},
		{"from our own VIP", func(*World) {}, "10.0.0.100", 0},
		{"socket closed", func(w *World) { w.hosts[0].k.Listen(w.hosts[0].k.NICs()[0], false, nil) }, "10.0.0.2", 0},
		{"cable pulled", func(w *World) { w.hosts[0].setCarrier(w.hosts[0].k.NICs()[0], false) }, "10.0.0.2", 0},
		{"killed", func(w *World) { w.hosts[0].d.kill() }, "10.0.0.2", 0},
		{"crashed", func(w *World) { w.hosts[0].crash() }, "10.0.0.2", 0},
		{"paused", func(w *World) { w.hosts[0].d.pause() }, "10.0.0.2", 0},
		{"paused and resumed", func(w *World) {
			w.hosts[0].d.pause()
			w.after(2*time.Millisecond, w.hosts[0].d.resume)
		}, "10.0.0.2", 1},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w, all := grabbers(t, scenario.World{Nodes: []string{"d1", "d2"}})
			tt.do(w)
			advert(w, tt.src)
			if got := all[0].count(received); got != tt.want {
				t.Errorf("the machine got %d adverts, want %d; drops %v", got, tt.want, w.hosts[0].k.Drops())
			}
		})
	}
}

// A stopped process finds in its socket what fits into it, no more.
func TestSocketBufferIsFinite(t *testing.T) {
	w, all := grabbers(t, scenario.World{Nodes: []string{"d1"}})
	h := w.hosts[0]
	h.d.pause()
	for range 1000 {
		h.d.feed(node.Received{Interface: "eth0"})
	}
	before := len(all[0].seen)
	h.d.resume()
	if got := len(all[0].seen) - before; got != socketBuffer+1 { // and the tick
		t.Errorf("%d events after the pause, want %d", got, socketBuffer+1)
	}
}

// A killed process leaves its addresses in the kernel, which goes on answering; a crash takes all.
func TestKillAndCrash(t *testing.T) {
	w, _ := grabbers(t, scenario.World{Nodes: []string{"d1"}, Clients: []string{"c1"}})
	d1, l := w.Host("d1"), w.Host("c1").startLoad(vip, 0, 20*time.Millisecond, false)
	w.Run(time.Second)
	d1.d.kill()
	w.Run(2 * time.Second)
	if good := l.good; good < 95 || l.server != "d1" {
		t.Errorf("after kill: %d answers from %q", good, l.server)
	}
	good := l.good
	d1.crash()
	w.Run(3 * time.Second)
	if l.good != good || d1.k.NICs()[0].Has(vip) || len(w.check.Owners(vip)) != 0 {
		t.Errorf("after crash: %d more answers, holders %v", l.good-good, w.check.Owners(vip))
	}
	d1.boot()
	if !slices.Equal(d1.k.Addrs(0), []netip.Prefix{d1.k.NICs()[0].Base}) {
		t.Errorf("booted with %v", d1.k.Addrs(0))
	}
}

// A machine whose clock is slow by a tenth is woken a tenth late.
func TestDriftMovesDeadlines(t *testing.T) {
	w, all := grabbers(t, scenario.World{Nodes: []string{"d1", "d2"}})
	for _, g := range all {
		g.every = time.Second
	}
	w.hosts[1].k.SetDrift(-100_000)
	w.hosts[1].d.clockChanged()
	for _, h := range w.hosts {
		h.d.feed(node.Tick{})
	}
	tick := func(ev node.Event) bool { _, ok := ev.(node.Tick); return ok }
	w.Run(100*time.Second + time.Millisecond)
	if a, b := all[0].count(tick), all[1].count(tick); a != 101 || b != 91 {
		t.Errorf("%d and %d wake-ups in 100 s, want 101 and 91", a, b)
	}
}

// S4 must see an advert that no director may send.
func TestS4FindsUnlawfulAdverts(t *testing.T) {
	good := vrrp.Packet{Src: netip.MustParseAddr("10.0.0.1"), Dst: netip.MustParseAddr("224.0.0.18"),
		TTL:     255,
		Payload: make([]byte, 20)}
	good.Payload[1], good.Payload[2] = 51, 100
	tests := []struct {
		name    string
		change  func(p *vrrp.Packet)
		state   string
		want    string
		yielded bool // this moment
	}{
		{"a master's", func(*vrrp.Packet) {}, "MASTER", "", true},
		{"a farewell", func(p *vrrp.Packet) { p.Payload[2] = 0 }, "INIT", "", false},
		{"a backup's", func(*vrrp.Packet) {}, "BACKUP", "with priority 100 while VI_1 is BACKUP", false},
		{"a last word", func(*vrrp.Packet) {}, "BACKUP", "", true},
		{"in fault", func(*vrrp.Packet) {}, "FAULT", "while VI_1 is FAULT", false},
		{"TTL", func(p *vrrp.Packet) { p.TTL = 64 }, "MASTER", "with TTL 64", false},
		{"source is a VIP", func(p *vrrp.Packet) { p.Src = vip }, "MASTER",
			"from 10.0.0.100, which is not one of its own addresses on eth0", false},
		{"forged source", func(p *vrrp.Packet) { p.Src = netip.MustParseAddr("10.0.0.2") }, "MASTER", "from 10.0.0.2", false},
		{"other group", func(p *vrrp.Packet) { p.Dst = netip.MustParseAddr("224.0.0.19") }, "MASTER", "to 224.0.0.19", false},
		{"empty", func(p *vrrp.Packet) { p.Payload = nil }, "MASTER", "of only 0 bytes", false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w, all := grabbers(t, scenario.World{Nodes: []string{"d1", "d2"}})
			d1, at := w.hosts[0], w.hosts[0].k.Mono()-time.Second
			if tt.yielded {
				at = d1.k.Mono()
			}
			d1.d.conf = &config.Config{Instances: []*config.Instance{{Name: "VI_1",
				HigherPrioSendAdvert: config.Value[bool]{V: true}}}}
			all[0].status = []node.InstanceStatus{{Name: "VI_1", VRID: 51, State: tt.state, ChangedAt: at}}
			p := good
			p.Payload = slices.Clone(good.Payload)
			tt.change(&p)
			all[0].out = append(all[0].out, node.SendAdvert{Interface: "eth0", Packet: p})
			w.hosts[0].d.feed(node.Tick{})
			v := violations(w)
			if line, ok := checked(w, "S4"); ok != (tt.want == "") {
				t.Errorf("%s: %v", line, v)
			}
			if tt.want != "" && (len(v) != 1 || !strings.Contains(v[0], tt.want)) {
				t.Errorf("got %q, want %s", v, tt.want)
			}
		})
	}
}

// checked returns the lines that the check verb prints for one invariant, and whether it holds.
func checked(w *World, invariant string) (lines string, ok bool) {
	r, _ := w.check.Check(true, true, 0)
	lines = strings.Join(slices.DeleteFunc(r.Lines, func(l string) bool { return !strings.HasPrefix(l, invariant) }), "\n")
	return lines, !strings.Contains(lines, "VIOLATED")
}
