package clients

import (
	"net/netip"
	"slices"
	"testing"
	"time"
)

var service = netip.MustParseAddrPort("192.0.2.100:80")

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
	keepalives = append(slices.Clone(largePage[:2]), Segment{At: 20 * ms, Flags: ACK, Seq: 81, Ack: 3000},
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
		w := Window{Began: s.now, Ended: s.now + time.Second, Links: append(s.bridges, netip.MustParsePrefix("192.0.2.0/24"))}
		for len(s.pending) > 0 && s.pending[0].At < w.Ended {
			w.Segments, s.pending = append(w.Segments, s.pending[0]), s.pending[1:]
		}
		s.Record(w)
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

func TestVerdicts(t *testing.T) {
	local := func(c []Segment) func(*site) { return func(s *site) { s.connect(onLink(7), c) } }
	refused := func(s *site) {
		for k := range 5 {
			s.connect(routed(50+k), blocked)
		}
	}
	for _, c := range []struct {
		name          string
		before, after func(*site)
		want          Extent
	}{
		{"served", each(largePage), each(largePage), 0},
		{"gone", each(largePage), each(), 0},
		{"blocked", each(largePage), each(blocked), Most},
		{"refused, or too impatient to retransmit", each(largePage), each(loneSYN), Most},
		{"requests without a reply", each(largePage), each(resent), Most},
		{"a neighbour does not vouch", both(local(largePage), each(largePage)), both(local(largePage), each(blocked)), Most},
		{"a bridge that claims their subnet", each(largePage), func(s *site) {
			s.bridges = []netip.Prefix{netip.MustParsePrefix("203.0.0.0/16")}
			each(blocked)(s)
		}, Most},
		{"small replies do not vouch", each(largePage), both(each(smallPage), each(withHole)), Most},
		{"large replies that end in a timeout", each(largePage), each(givenUp), Most},
		{"the same from a client that never had one", each(smallPage), each(givenUp), 0},
		{"large replies of which nothing arrives", each(largePage), both(each(smallPage), each(noReplyAtAll)), Most},
		{"requests that end in a timeout", each(smallPage), each(noReplyAtAll), Most},
		{"a protocol without replies", each(noReplyAtAll), each(noReplyAtAll), 0},
		{"a page that has shrunk", each(largePage), each(lingering), 0},
		{"keepalives", each(largePage), each(keepalives), 0},
		{"one client of three", each(times(3, largePage)...), each(blocked, largePage, largePage), Some},
		{"a ban among many", each(times(30, largePage)...), each(append(times(29, largePage), blocked)...), 0},
		{"every other connection", each(largePage), both(each(largePage), each(oneLostSYN)), Troubled},
		{"four connections of five", each(largePage), func(s *site) {
			for _, c := range append(times(4, blocked), largePage) {
				s.connect(routed(1), c)
			}
		}, Some},
		{"scanners", each(largePage), newcomers(20, scan), 0},
		{"a monitor that only scans", each(largePage), each(scan), 0},
		{"a SYN flood", newcomers(5, largePage), newcomers(1000, loneSYN), 0},
		{"clients that were always refused", both(newcomers(5, largePage), refused), refused, 0},
		{"a new refused client beside served ones", each(largePage), both(each(largePage), refused), 0},
		{"refused clients alone", each(largePage), refused, Strangers},
		{"a site that sees no client twice", newcomers(5, largePage), newcomers(5, blocked), Most},
		{"the same in a flood", newcomers(5, largePage), both(newcomers(500, loneSYN), newcomers(5, blocked)), Most},
	} {
		s := &site{now: time.Hour}
		s.run(10, c.before)
		s.run(12, c.after)
		var got Extent
		if list := s.Failures(s.now); len(list) > 0 {
			got = list[0].Extent
		}
		if got != c.want {
			t.Errorf("%s: extent %d, want %d", c.name, got, c.want)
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
			Segments: []Segment{{At: began, Client: netip.AddrPortFrom(routed(1), k), Service: service, Flags: SYN}}})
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
	if list := next.Failures(next.now); len(list) != 1 || list[0].Extent != Most {
		t.Errorf("%+v", list)
	}
}

func TestTablesAreBounded(t *testing.T) {
	s := &site{now: time.Hour}
	s.run(30, both(newcomers(600, blocked), newcomers(400, keepalives)))
	if len(s.flows.table) > maxFlows || len(s.served) > maxServed || len(s.strangers) > maxStrangers {
		t.Errorf("%d flows, %d clients, %d strangers", len(s.flows.table), len(s.served), len(s.strangers))
	}
}
