package clients

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"
)

var service = netip.MustParseAddrPort("192.0.2.100:80")

func declared(port netip.AddrPort) netip.AddrPort { return port }

func routed(n int) netip.Addr { return netip.AddrFrom4([4]byte{203, 0, byte(n >> 8), byte(n)}) }

func onLink(n int) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, byte(n)}) }

const ms = time.Millisecond

// Connections, as the segments that the owner sees. At counts from the SYN.
var (
	syn     = Segment{Flags: SYN}
	request = Segment{At: 10 * ms, Flags: ACK | PSH, Seq: 1, Ack: 1, Len: 80}

	smallPage = []Segment{syn, request, {At: 20 * ms, Flags: ACK | FIN, Seq: 81, Ack: 200}}
	largePage = []Segment{syn, request, {At: 20 * ms, Flags: ACK | FIN, Seq: 81, Ack: 3000}}
	blocked   = []Segment{syn, {At: time.Second, Flags: SYN}}
	loneSYN   = []Segment{syn}
	scan      = []Segment{syn, {At: 10 * ms, Flags: RST, Seq: 1}}
	withHole  = []Segment{syn, request, {At: 20 * ms, Flags: ACK, Seq: 81, Ack: 1, Hole: true}}
	// Only the headers of the reply arrive, and the client gives up.
	givenUp = []Segment{syn, request, {At: 20 * ms, Flags: ACK, Seq: 81, Ack: 200},
		{At: 2 * time.Second, Flags: ACK | FIN, Seq: 81, Ack: 200}}
	// The same from a content client, whose FIN the server answers.
	lingering    = append(slices.Clone(givenUp), Segment{At: 2010 * ms, Flags: ACK, Seq: 82, Ack: 201})
	noReplyAtAll = []Segment{syn, request, {At: 2 * time.Second, Flags: ACK | FIN, Seq: 81, Ack: 1}}
	resent       = []Segment{syn, request, {At: 300 * ms, Flags: ACK | PSH, Seq: 1, Ack: 1, Len: 80},
		{At: 900 * ms, Flags: ACK | PSH, Seq: 1, Ack: 1, Len: 80}}
	oneLostSYN = []Segment{syn, {At: time.Second, Flags: SYN}, {At: 1010 * ms, Flags: ACK | PSH, Seq: 1, Ack: 1, Len: 80},
		{At: 1020 * ms, Flags: ACK | FIN, Seq: 81, Ack: 3000}}
	fastOpen = []Segment{{Flags: SYN, Len: 80}, {At: 10 * ms, Flags: ACK, Seq: 81, Ack: 1}, largePage[2]}
	// The server ignores the data of the SYN.
	fastOpenRefused = []Segment{fastOpen[0], request, largePage[2]}
	keepalives      = append(slices.Clone(largePage[:2]), Segment{At: 20 * ms, Flags: ACK, Seq: 81, Ack: 3000},
		Segment{At: time.Second, Flags: ACK, Seq: 80, Ack: 3000, Len: 1},
		Segment{At: 2 * time.Second, Flags: ACK, Seq: 80, Ack: 3000, Len: 1})
)

// site plays connections through an Observer, in windows of a second.
type site struct {
	Observer
	now     time.Duration
	port    uint16
	pending []Segment
	fresh   int
	bridges []netip.Prefix
}

func (s *site) connect(client netip.Addr, segments []Segment) {
	s.port++
	for _, x := range segments {
		x.At, x.Client, x.Service = s.now+x.At+ms, netip.AddrPortFrom(client, s.port), service
		s.pending = append(s.pending, x)
	}
}

func (s *site) newcomer() netip.Addr {
	s.fresh++
	return routed(100 + s.fresh)
}

func (s *site) run(seconds int, each func(*site)) {
	for range seconds {
		each(s)
		slices.SortStableFunc(s.pending, func(a, b Segment) int { return int(a.At - b.At) })
		w := Window{Began: s.now, Ended: s.now + time.Second}
		for len(s.pending) > 0 && s.pending[0].At < w.Ended {
			w.Segments, s.pending = append(w.Segments, s.pending[0]), s.pending[1:]
		}
		if len(w.Segments) > 0 {
			w.Links = append(s.bridges, netip.MustParsePrefix("192.0.2.0/24"))
			w.Own = append(s.bridges, netip.PrefixFrom(onLink(1), 32))
		}
		s.Record(w, declared)
		s.now = w.Ended
	}
}

// each has the clients 1, 2 and so on behind the router make one connection.
func each(connections ...[]Segment) func(*site) {
	return func(s *site) {
		for k, c := range connections {
			s.connect(routed(k+1), c)
		}
	}
}

func newcomers(n int, c []Segment) func(*site) {
	return func(s *site) {
		for range n {
			s.connect(s.newcomer(), c)
		}
	}
}

func both(a, b func(*site)) func(*site) { return func(s *site) { a(s); b(s) } }

func times(n int, c []Segment) [][]Segment { return slices.Repeat([][]Segment{c}, n) }

// lasting describes the first failure that is more than a lost packet.
func (s *site) lasting() string {
	for _, f := range s.Failures(s.now) {
		if !f.Young {
			side := map[bool]string{true: "routed", false: "link"}[f.Routed]
			return fmt.Sprint(side, " ", [...]string{"connect", "reply", "large", "first-try"}[f.Need], " ", f.Known)
		}
	}
	return ""
}

func TestVerdicts(t *testing.T) {
	from := func(a netip.Addr, c []Segment) func(*site) { return func(s *site) { s.connect(a, c) } }
	local := func(c []Segment) func(*site) { return from(onLink(7), c) }
	sparse := func(s *site) { // its failures show in windows without a segment
		if s.now/time.Second%3 == 0 {
			s.connect(onLink(7), []Segment{{At: 900 * ms, Flags: SYN}})
		}
	}
	oldConnection := func(s *site) {
		n := uint32(s.now / time.Second)
		s.pending = append(s.pending, Segment{At: s.now, Client: netip.AddrPortFrom(routed(9), 0), Service: service,
			Flags: ACK | PSH, Seq: n, Ack: n, Len: 1})
	}
	for _, c := range []struct {
		name          string
		before, after func(*site)
		want          string
	}{
		{"served", each(largePage), each(largePage), ""},
		{"gone", each(largePage), each(), ""},
		{"blocked", each(largePage), each(blocked), "routed connect 1"},
		{"a blocked crowd", each(times(9, largePage)...), each(times(9, blocked)...), "routed connect 3"},
		{"refused, or too impatient to retransmit", each(largePage), each(loneSYN), "routed connect 1"},
		{"a rare client on the link", local(largePage), sparse, "link connect 1"},
		{"Fast Open", each(largePage), each(fastOpen), ""},
		{"Fast Open that the server refuses", each(largePage), each(fastOpenRefused), ""},
		{"requests without a reply", each(largePage), each(resent), "routed reply 1"},
		{"a neighbour does not vouch", both(local(largePage), each(largePage)), both(local(largePage), each(blocked)),
			"routed connect 1"},
		{"the host itself does not vouch", local(largePage), both(from(onLink(1), largePage), local(blocked)), "link connect 1"},
		{"the host itself does not fail", from(onLink(1), largePage), from(onLink(1), blocked), ""},
		{"an old connection does not vouch", each(largePage), both(oldConnection, each(blocked)), "routed connect 1"},
		{"a bridge that claims their subnet", each(largePage), func(s *site) {
			s.bridges = []netip.Prefix{netip.MustParsePrefix("203.0.0.0/16")}
			each(blocked)(s)
		}, "routed connect 1"},
		{"small replies do not vouch", each(largePage), both(each(smallPage), each(withHole)), "routed large 1"},
		{"large replies that end in a timeout", each(largePage), each(givenUp), "routed large 1"},
		{"the same from a client that never had one", each(smallPage), each(givenUp), ""},
		{"large replies of which nothing arrives", each(largePage), both(each(smallPage), each(noReplyAtAll)), "routed large 1"},
		{"requests that end in a timeout", each(smallPage), each(noReplyAtAll), "routed reply 1"},
		{"a protocol without replies", each(lingering[:2]), each(lingering[:2]), ""},
		{"a client that has never had a reply", each(), each(noReplyAtAll), "routed reply 0"},
		{"a page that has shrunk", each(largePage), each(lingering), ""},
		{"keepalives", each(largePage), each(keepalives), ""},
		{"a ban among many", each(times(30, largePage)...), each(append(times(29, largePage), blocked)...), ""},
		{"every other connection", each(largePage), both(each(largePage), each(oneLostSYN)), "routed first-try 0"},
		{"scanners", each(largePage), newcomers(20, scan), ""},
		{"a monitor that only scans", each(largePage), each(scan), ""},
		{"a SYN flood beside served clients", each(largePage), both(each(largePage), newcomers(1000, loneSYN)), ""},
		{"a site that sees no client twice", newcomers(5, largePage), newcomers(5, blocked), "routed connect 0"},
		{"a flood does not hide a known client", each(largePage), both(newcomers(500, loneSYN), each(blocked)), "routed connect 1"},
	} {
		s := &site{now: time.Hour}
		s.run(10, c.before)
		s.run(12, c.after)
		if got := s.lasting(); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
		s.run(25, c.before)
		if list := s.Failures(s.now); len(list) > 0 {
			t.Errorf("%s: after the repair: %+v", c.name, list)
		}
	}
}

// A window that has missed segments cannot show that one is absent.
func TestIncompleteWindowProvesNoFailure(t *testing.T) {
	s := &site{now: time.Hour}
	s.run(3, each(largePage))
	for k := range uint16(20) {
		began := s.now
		s.now += time.Second
		s.Record(Window{Began: began, Ended: s.now, Incomplete: true,
			Segments: []Segment{{At: began, Client: netip.AddrPortFrom(routed(1), k), Service: service, Flags: SYN}}}, declared)
	}
	if list := s.Failures(s.now); len(list) > 0 {
		t.Errorf("%+v", list)
	}
}

func TestNewOwnerKnowsTheClients(t *testing.T) {
	old, next := &site{now: time.Hour}, &site{now: time.Hour}
	old.run(3, each(largePage))
	next.Learn(next.now, old.Sample(10))
	// A connection of the old owner fails whatever the new one does.
	next.run(12, func(s *site) { s.port = 0; s.connect(routed(1), resent[1:2]) })
	if list := next.Failures(next.now); len(list) > 0 {
		t.Errorf("an old connection counts: %+v", list)
	}
	next.run(5, each(blocked))
	if got := next.lasting(); got != "routed connect 1" {
		t.Errorf("got %q", got)
	}
}

func TestTablesAreBounded(t *testing.T) {
	s := &site{now: time.Hour}
	s.run(30, both(newcomers(600, blocked), newcomers(400, keepalives)))
	if len(s.flows.table) > maxFlows || len(s.served) > maxServed {
		t.Errorf("%d flows, %d clients", len(s.flows.table), len(s.served))
	}
}
