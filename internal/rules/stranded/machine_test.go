package stranded

import (
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"quorate/config"
)

var (
	vip4, vip6 = netip.MustParseAddr("192.0.2.240"), netip.MustParseAddr("2001:db8::240")
	testSite   = Site{VIPs: []VIP{{Addr: vip4, Instance: "DB", balanced: []uint16{80}}, {Addr: vip6, Instance: "DB"}}}
)

func testConn(vip netip.Addr, n int) Conn {
	client := netip.AddrFrom4([4]byte{10, 0, byte(n >> 16), 1})
	if vip.Is6() {
		client = netip.AddrFrom16([16]byte{0xfd, 15: byte(n >> 16)})
	}
	return ConnOf(netip.AddrPortFrom(vip, 5432), netip.AddrPortFrom(client, uint16(n)))
}

func testConns(vip netip.Addr, from, to int) (list []Conn) {
	for n := from; n < to; n++ {
		list = append(list, testConn(vip, n))
	}
	return list
}

// director is a machine with a kernel that answers at once.
type director struct {
	*Machine
	name     string
	sockets  []Conn
	dead     bool
	unrouted bool // its tickles reach no client
	scanCost time.Duration
	counters Counters
	scans    int
	closed   bool
	packets  int
	prompts  int
	forced   []Conn
	reports  []Report
	drainKernel
}

// bench has two directors and their clients.
type bench struct {
	t      *testing.T
	now    time.Duration
	d1, d2 *director
	rnd    *rand.Rand
	loss   float64 // of messages and packets
	queue  []func()
	// open are the clients' connections. With muted, the directors' kernels send no resets.
	open  map[Conn]bool
	muted bool
	paths map[Conn]*path
	// challenges counts the challenge ACKs of each second, if the clients' kernel limits them.
	challenges map[time.Duration]int
}

func newBench(t *testing.T, seed uint64, site Site) *bench {
	b := &bench{t: t, rnd: rand.New(rand.NewPCG(seed, 0)), open: map[Conn]bool{}, paths: map[Conn]*path{},
		d1: &director{Machine: New(1), name: "d1"}, d2: &director{Machine: New(2), name: "d2"}}
	b.step(b.d1, Configure{Site: site})
	b.step(b.d2, Configure{Site: site})
	b.become(b.d1, Serving)
	b.become(b.d2, Standby)
	return b
}

func (b *bench) become(d *director, s Standing) {
	present := Present{}
	if s.isMaster() {
		present = Present{vip4: {1}, vip6: {1}}
	}
	b.step(d, Standings{vip4: s, vip6: s})
	b.step(d, present)
}

func (b *bench) connect(d *director, conns []Conn) {
	d.sockets = append(d.sockets, conns...)
	maps.Copy(b.open, setOf(conns))
}

func (b *bench) post(d *director, ev Event) { b.queue = append(b.queue, func() { b.step(d, ev) }) }

func (b *bench) passes() bool { return b.rnd.Float64() >= b.loss }

func (b *bench) step(d *director, ev Event) {
	if d.dead {
		return
	}
	d.Step(b.now, ev)
	for _, a := range d.Ready() {
		b.act(d, a)
	}
}

func (b *bench) act(d *director, a Action) {
	switch a := a.(type) {
	case Publish:
		if len(a.Data) > 40<<10 || len(a.Topic) > 64 {
			b.t.Fatalf("%s has %d bytes, which no stream carries", a.Topic, len(a.Data))
		}
		if b.passes() {
			b.post(map[*director]*director{b.d1: b.d2, b.d2: b.d1}[d], Heard{d.name, a.Topic, a.Data})
		}
	case ReadCounters:
		b.post(d, d.counters)
	case Scan:
		result := Scanned{Source: a.Source, Failed: d.scanFails,
			Flows: map[netip.Addr]Flow{vip4: d.flow, vip6: d.flow}}
		if a.Source == Sockets {
			d.scans, result.Cost = d.scans+1, d.scanCost
			for _, c := range d.sockets {
				if a.Services.Has(c.Service()) {
					result.Add(c)
				}
			}
		}
		b.post(d, result)
	case Seek:
		b.post(d, Sought{Reached: a.Routes, VIPs: a.VIPs, Hosts: a.Hosts})
	case Tickle:
		d.packets += len(a.Narrow) + len(a.Broad)*(1+BroadACKs)
		b.post(d, b.tickle(d, a))
	case Reset:
		b.reset(d, a)
	case Close:
		d.closed, d.sockets = true, nil
	case Report:
		d.reports = append(d.reports, a)
	default:
		b.actForDrain(d, a)
	}
}

func (b *bench) run(d time.Duration) {
	for end := b.now + d; ; {
		for len(b.queue) > 0 {
			next := b.queue[0]
			b.queue = b.queue[1:]
			next()
		}
		next, at := b.d1, never
		for _, o := range []*director{b.d1, b.d2} {
			if due, ok := o.Deadline(); ok && !o.dead && due < at {
				next, at = o, due
			}
		}
		if at > end {
			b.now = end
			return
		}
		b.now = max(b.now, at)
		b.step(next, Tick{})
	}
}

func (b *bench) losePower() {
	b.d1.dead = true
	b.become(b.d2, Serving)
}

func (b *bench) reported(want Report) {
	b.t.Helper()
	if want.Instance = "DB"; !slices.Equal(b.d2.reports, []Report{want}) {
		b.t.Errorf("the reports are %+v, want %+v", b.d2.reports, want)
	}
}

// Connections come and go while messages are lost. After a quiet moment, a move releases exactly the open ones.
func TestCopyConverges(t *testing.T) {
	for seed := range uint64(30) {
		b := newBench(t, seed, testSite)
		b.loss = 0.3
		for k := range 20 {
			b.d1.sockets = slices.DeleteFunc(b.d1.sockets, func(c Conn) bool {
				b.open[c] = b.rnd.IntN(4) > 0
				return !b.open[c]
			})
			b.connect(b.d1, testConns([]netip.Addr{vip4, vip6}[k%2], 1000*k, 1000*k+b.rnd.IntN(1000)))
			b.run(time.Duration(b.rnd.IntN(1500)) * time.Millisecond)
		}
		b.loss = 0
		b.run(time.Second)
		count := len(b.d1.sockets)
		b.losePower()
		b.loss = 0.1
		b.run(time.Minute)
		for _, r := range b.d2.reports {
			count -= r.Released
		}
		if count != 0 || slices.Contains(slices.Collect(maps.Values(b.open)), true) {
			t.Errorf("seed %d: %d clients are missing from %+v", seed, count, b.d2.reports)
		}
	}
}

func TestLimitAndPace(t *testing.T) {
	b := newBench(t, 1, testSite)
	b.connect(b.d1, testConns(vip6, 0, MaxConns+7))
	b.run(time.Second)
	b.d1.dead = true
	b.run(2 * time.Second)
	b.become(b.d2, Serving)
	if b.run(time.Second); b.d2.packets > 26_000 {
		t.Errorf("%d packets in a second", b.d2.packets)
	}
	if b.run(7100 * time.Millisecond); len(b.open) != 7 {
		t.Errorf("%d clients still wait", len(b.open))
	}
	b.run(3 * time.Minute)
	b.reported(Report{Released: MaxConns, OverLimit: 7})
	if len(b.d2.copies) > 0 || b.d2.release.clients != nil {
		t.Error("the clients' addresses are still in memory")
	}
}

// A reboot gives the owner an empty list, and the database is promoted only hours later.
func TestListOutlastsReboot(t *testing.T) {
	b := newBench(t, 1, testSite)
	b.connect(b.d1, testConns(vip4, 0, 3))
	b.run(time.Second)
	b.d1 = &director{Machine: New(3), name: "d1"}
	b.step(b.d1, Configure{Site: testSite})
	b.run(2 * time.Hour)
	b.become(b.d2, Serving)
	b.run(time.Minute)
	b.reported(Report{Released: 3})
}

// The report does not wait for clients that cannot be reached. Those that answer later get a second one.
func TestSilentClients(t *testing.T) {
	all := []Report{{"DB", 3, 0, 0}}
	for silent, want := range map[time.Duration][]Report{30 * time.Second: all, time.Minute: all,
		lingerFor: all, lingerFor + time.Minute: nil} {
		b := newBench(t, 1, testSite)
		b.connect(b.d1, testConns(vip4, 0, 3))
		b.run(time.Second)
		b.losePower()
		b.loss = 1
		b.run(4 * time.Second)
		b.reported(Report{Unanswered: 3})
		b.run(silent)
		b.loss = 0
		if b.run(7 * time.Second); !slices.Equal(b.d2.reports[1:], want) {
			t.Errorf("after %v of silence, the reports are %+v", silent, b.d2.reports)
		}
	}
}

// A stale primary that returns from a partition can win the election. The true one's clients stay, unless it is demoted.
func TestSecondPrimaryReleasesNothing(t *testing.T) {
	b := newBench(t, 1, Site{VIPs: []VIP{{Addr: vip4, Instance: "DB", byDefault: true}}})
	b.connect(b.d1, testConns(vip4, 0, 3))
	b.run(time.Second)
	b.become(b.d1, Standby)
	b.become(b.d2, Serving)
	if b.run(5 * time.Minute); b.d1.closed || b.d2.packets > 0 {
		t.Fatal("connections to a primary have ended")
	}
	b.become(b.d1, Away)
	if b.run(2 * time.Second); !b.d1.closed {
		t.Error("the demoted host keeps its connections")
	}
	b.reported(Report{Released: 3})
}

// If the kernel cannot reset a client, the machine does. It spares one that has reconnected from the same port, and all
// if LVS may have them.
func TestForcedResetSparesOwnConnections(t *testing.T) {
	for _, marks := range []bool{false, true} {
		b := newBench(t, 1, Site{VIPs: testSite.VIPs, marks: marks})
		conns := testConns(vip4, 0, 2)
		b.connect(b.d1, conns)
		b.run(time.Second)
		b.muted, b.d2.scanCost = true, time.Hour // no routine scan finds the new connection
		b.losePower()
		b.run(silentAfter - time.Millisecond)
		b.connect(b.d2, conns[:1])
		b.run(time.Minute)
		if want := map[bool][]Conn{false: conns[1:]}[marks]; !slices.Equal(b.d2.forced, want) {
			t.Errorf("with marks %t, it has reset %v", marks, b.d2.forced)
		}
	}
}

// The former owner waits for a successor that serves. Its last scan adds the newest connections.
func TestOwnerClosesOnlyForSuccessor(t *testing.T) {
	b := newBench(t, 1, testSite)
	b.run(time.Second)
	b.connect(b.d1, append(testConns(vip4, 0, 2), ConnOf(netip.AddrPortFrom(vip4, 80), testConn(vip4, 9).Client())))
	b.become(b.d1, Away)
	b.run(time.Minute)
	b.become(b.d2, Arriving)
	if b.run(20 * time.Second); b.d1.closed || b.d2.packets > 0 {
		t.Fatal("connections have ended before the successor serves")
	}
	b.become(b.d2, Serving)
	if b.run(time.Minute); !b.d1.closed || len(b.open) != 1 {
		t.Errorf("closed: %t; %d connections are open, want that of LVS", b.d1.closed, len(b.open))
	}
	b.reported(Report{Released: 2})
}

// Scans of a long list take a third of a percent, whatever the local health checks do. A new client is found soon.
func TestScansFollowClients(t *testing.T) {
	b := newBench(t, 1, testSite)
	d := b.d1
	d.scanCost = 50 * time.Millisecond
	b.run(time.Second)
	d.scans = 0
	for k := range 1200 {
		d.counters.Accepted, d.counters.Dialled, d.counters.Established = d.counters.Accepted+2, d.counters.Dialled+3, uint64(k%2*2)
		b.run(beat)
	}
	if d.scans > 41 {
		t.Errorf("%d scans in 10 minutes", d.scans)
	}
	for name, connect := range map[string]func(c *Counters){
		"a client":           func(c *Counters) { c.Accepted += 1000 },
		"a client's request": func(c *Counters) { c.Accepted, c.Dialled, c.Established = c.Accepted+1, c.Dialled+1, c.Established+2 },
	} {
		before := d.scans
		connect(&d.counters)
		if b.run(3 * beat); d.scans == before {
			t.Errorf("%s causes no scan", name)
		}
	}
}

func TestSiteOf(t *testing.T) {
	const scripts = "vrrp_script role {\n script /bin/true\n primary\n}\n"
	instance := func(name, vrid, vips, track string) string {
		return "vrrp_instance " + name + " {\n interface eth0\n virtual_router_id " + vrid + "\n priority 100\n" +
			" virtual_ipaddress {\n" + vips + "\n }\n track_script {\n" + track + "\n }\n}\n"
	}
	file := scripts + instance("DB", "1", "192.0.2.1", "role") + instance("REPLICA", "2", "192.0.2.2", "role weight 0 reverse") +
		instance("WEB", "3", "fe80::3\n2001:db8::3", "")
	for more, want := range map[string][]string{
		"":                                      {"DB"},
		"cluster {\n release_clients off\n}":    nil,
		"cluster {\n release_clients on\n}":     {"DB", "REPLICA", "WEB"},
		"cluster {\n release_clients on WEB\n}": {"DB", "WEB"},
		"vrrp_sync_group G {\n group {\n DB\n WEB\n }\n}": {"DB", "WEB"},
	} {
		c, found := config.Parse("k.conf", config.Files{"k.conf": file + more + "\n"}, config.Options{})
		var got []string
		for _, v := range SiteOf(c).VIPs {
			got = append(got, v.Instance)
		}
		if found.HasErrors() || !slices.Equal(got, want) {
			t.Errorf("%q releases the clients of %v, want %v: %v", more, got, want, found)
		}
	}
}

func TestSiteLeavesOutLVS(t *testing.T) {
	server := " real_server 10.0.0.1 80 {\n }\n}\n"
	c, _ := config.Parse("k.conf", config.Files{"k.conf": "cluster {\n release_clients on\n}\n" +
		"vrrp_instance A {\n interface eth0\n virtual_router_id 1\n virtual_ipaddress {\n 192.0.2.1\n }\n}\n" +
		"virtual_server_group G {\n 192.0.2.1-9 443\n}\nvirtual_server group G {\n protocol TCP\n lb_kind NAT\n" + server +
		"virtual_server 192.0.2.1 80 {\n protocol TCP\n lb_kind DR\n" + server +
		"virtual_server 192.0.2.1 53 {\n protocol UDP\n lb_kind NAT\n" + server}, config.Options{})
	v := SiteOf(c).VIPs[0]
	for port, want := range map[uint16]bool{80: false, 443: false, 53: true, 22: true} {
		if v.serves(port) != want {
			t.Errorf("port %d: %t", port, !want)
		}
	}
}

// FuzzHeard gives a new owner any messages from a member.
func FuzzHeard(f *testing.F) {
	var b book
	b.add(1, testConn(vip4, 1))
	b.add(1, testConn(vip6, 2))
	all := make([]uint8, pageCount)
	for p := range all {
		all[p] = uint8(p)
	}
	f.Add(encodeNotice(1, []entry{{VIP: vip4, Lists: true}}, &b), encodePages(1, &b, all), encodeWant(1, all))
	f.Fuzz(func(t *testing.T, notice, pages, want []byte) {
		b := newBench(t, 1, testSite)
		b.losePower()
		b.step(b.d2, Heard{"d1", topicNotice, notice})
		b.step(b.d2, Heard{"d1", topicFor(topicPages, 2), pages})
		b.step(b.d2, Heard{"d1", topicFor(topicWant, 2), want})
		relayed := `{"member":"d3","silence":-1,"notice":` + string(notice) + "}"
		b.step(b.d2, Heard{"d1", relayTopic(2, 1), []byte(relayed)})
		b.run(2 * time.Second)
		for c := range b.d2.release.clients {
			if c.VIP().Is4() != c.Client().Addr().Is4() || c.VIP() != vip4 && c.VIP() != vip6 {
				t.Errorf("it tickles %v from %v", c.Client(), c.Service())
			}
		}
	})
}
