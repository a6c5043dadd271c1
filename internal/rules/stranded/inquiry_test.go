package stranded

import (
	"encoding/json"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	ownerMAC  = MAC{2, 0, 0, 0, 0, 1}
	ownerHost = Host{Addr: netip.MustParseAddr("192.0.2.1"), MAC: ownerMAC[:]}
)

// segment is a director that serves vip4, and what its probes find of a former owner and of three clients.
type segment struct {
	*Machine
	now    time.Duration
	conns  []Conn
	book   book
	answer func() // of the running Seek
	dueAt  time.Duration
	sent   []Publish

	reaches          func(client netip.Addr) bool
	hasVIP, isUp     bool // the former owner
	isElsewhere      bool // its host is on another network
	tickled          map[Conn]int
	reports          []Report
	seeks, hopProbes int
}

func everyClient(netip.Addr) bool { return true }
func noClient(netip.Addr) bool    { return false }

func newSegment(site Site) *segment {
	s := &segment{Machine: New(2), reaches: everyClient, tickled: map[Conn]int{}}
	for k := range 3 {
		s.conns = append(s.conns, testConn(vip4, k<<16))
		s.book.add(1, s.conns[k])
	}
	s.step(Configure{Site: site})
	return s
}

// hearOwner delivers a notice and the pages of the former owner.
func (s *segment) hearOwner(r role, host Host) {
	e := entry{VIP: vip4, Role: r, MAC: ownerMAC[:], Lists: true, Host: host}
	s.step(Heard{"d1", topicNotice, encodeNotice(1, []entry{e}, &s.book)})
	all := make([]uint8, pageCount)
	for p := range all {
		all[p] = uint8(p)
	}
	s.step(Heard{"d1", topicFor(topicPages, 2), encodePages(1, &s.book, all)})
}

func (s *segment) takeOver() {
	s.step(Standings{vip4: Serving})
	s.step(Present{vip4: {2}})
}

// step lets no client answer a tickle.
func (s *segment) step(ev Event) {
	s.Step(s.now, ev)
	for _, a := range s.Ready() {
		switch a := a.(type) {
		case Publish:
			s.sent = append(s.sent, a)
		case Seek:
			s.seek(a)
		case Report:
			s.reports = append(s.reports, a)
		case Tickle:
			for c, state := range s.release.clients {
				s.tickled[c] = max(s.tickled[c], int(state.silent))
			}
		}
	}
}

func (s *segment) seek(a Seek) {
	s.seeks, s.hopProbes = s.seeks+1, s.hopProbes+len(a.Routes)
	result := Sought{VIPs: a.VIPs}
	for _, r := range a.Routes {
		if s.reaches(r.Client) {
			result.Reached = append(result.Reached, r)
		}
	}
	if s.hasVIP {
		result.Claims = append(result.Claims, Claim{vip4, ownerMAC})
	}
	if !s.isElsewhere {
		result.Hosts = a.Hosts
	}
	for _, h := range result.Hosts {
		mac := MAC{2, 9} // of a router that answers for every address
		if s.isUp {
			mac = ownerMAC
		}
		result.Claims = append(result.Claims, Claim{h.Addr, mac})
	}
	s.answer, s.dueAt = func() { s.step(result) }, s.now+SeekWait
}

func (s *segment) run(d time.Duration) {
	for end := s.now + d; ; {
		at, _ := s.Deadline()
		next := func() { s.step(Tick{}) }
		if s.answer != nil && s.dueAt <= at {
			at, next = s.dueAt, s.answer
		}
		if at > end {
			s.now = end
			return
		}
		if s.now = max(s.now, at); s.answer != nil && s.dueAt <= s.now {
			next, s.answer = s.answer, nil
		}
		next()
	}
}

// afterSilence returns a director that has taken over from one that has been silent for three seconds.
func afterSilence(site Site, last role, host Host, prepare func(*segment)) *segment {
	s := newSegment(site)
	s.hearOwner(last, host)
	prepare(s)
	s.run(3 * time.Second)
	s.takeOver()
	return s
}

func TestPowerLossNeedsOneSeek(t *testing.T) {
	for _, site := range []Site{testSite, primarySite} {
		s := afterSilence(site, serves, ownerHost, func(*segment) {})
		if s.run(SeekWait); len(s.tickled) != 3 || s.seeks != 1 {
			t.Errorf("%d clients have had a tickle after %d Seeks", len(s.tickled), s.seeks)
		}
	}
}

// A director that is alone tickles nobody and reports nothing. When it returns, the outcome depends on
// whether the owner is still there.
func TestAloneBehindSwitch(t *testing.T) {
	for _, alone := range []time.Duration{4 * time.Second, 30 * time.Minute} {
		for survives, want := range map[bool]int{true: 0, false: 3} {
			s := afterSilence(testSite, serves, Host{}, func(s *segment) { s.reaches = noClient })
			s.run(alone)
			if len(s.tickled) > 0 || len(s.reports) > 0 {
				t.Fatalf("after %v: %d clients tickled, reports %+v", alone, len(s.tickled), s.reports)
			}
			if most := 3 * (3 + int(alone/longestSeekPause)); s.hopProbes > most {
				t.Errorf("%d probes for next hops in %v", s.hopProbes, alone)
			}
			s.reaches, s.hasVIP = everyClient, survives
			if s.run(5 * time.Second); len(s.tickled) != want {
				t.Errorf("after %v, owner survives: %t; %d tickled", alone, survives, len(s.tickled))
			}
			s.run(5 * time.Second)
			reports := map[bool][]Report{false: {{Instance: "DB", Unanswered: 3}}}[survives]
			if !slices.Equal(s.reports, reports) {
				t.Errorf("after %v, owner survives: %t; reports %+v", alone, survives, s.reports)
			}
		}
	}
}

// A client on the same switch cannot reach the owner either. It says nothing about the others.
func TestOnlyReachedClientsAreReleased(t *testing.T) {
	s := afterSilence(testSite, serves, Host{}, func(s *segment) {
		s.reaches = func(a netip.Addr) bool { return a == s.conns[0].Client().Addr() }
	})
	s.run(10 * time.Second)
	s.reaches, s.hasVIP = everyClient, true
	if s.run(time.Minute); len(s.tickled) != 1 || s.tickled[s.conns[0]] == 0 {
		t.Errorf("the tickles are %v", s.tickled)
	}
}

func TestUnreachedClientsAreForgotten(t *testing.T) {
	s := afterSilence(testSite, serves, Host{}, func(s *segment) { s.reaches = noClient })
	s.run(aloneLimit + 2*forgetAfter)
	seeks := s.seeks
	if s.run(time.Minute); s.seeks > seeks || len(s.copies)+len(s.vips[0].awaited) > 0 {
		t.Error("it still has the clients' addresses, or asks for them")
	}
}

// Tickles that get no answer are repeated. That ends when the former owner answers again, whether the release
// has begun before or after it fell silent.
func TestReturningOwnerStopsRetries(t *testing.T) {
	planned := newSegment(testSite)
	planned.hearOwner(standby, ownerHost)
	planned.takeOver()
	for _, s := range []*segment{planned, afterSilence(testSite, serves, Host{}, func(*segment) {})} {
		s.run(12 * time.Second)
		before := s.tickled[s.conns[0]]
		s.hasVIP = true
		if s.run(time.Minute); before == 0 || s.tickled[s.conns[0]] != before {
			t.Errorf("%d tickles before the return, and %d in all", before, s.tickled[s.conns[0]])
		}
	}
}

// One Seek without an answer does not outweigh an earlier answer.
func TestLostProbesReleaseNothing(t *testing.T) {
	s := afterSilence(testSite, serves, Host{}, func(s *segment) { s.hasVIP = true })
	s.run(5 * time.Second)
	s.hasVIP = false
	for seeks := s.seeks; s.seeks == seeks; {
		s.run(time.Millisecond)
	}
	s.hasVIP = true
	if s.run(time.Minute); len(s.tickled) > 0 {
		t.Errorf("%d clients have had a tickle", len(s.tickled))
	}
}

// A silent primary keeps its clients while its host may be up, but only for spareFor.
func TestSilentPrimary(t *testing.T) {
	for _, c := range []struct {
		name              string
		last              role
		host              Host
		isElsewhere       bool
		whileUp, whenDown int
	}{
		{"owner", serves, ownerHost, false, 0, 3},
		{"backup", standby, ownerHost, false, 0, 3},
		{"demoted", away, Host{}, false, 3, 3},
		{"owner of an older release", serves, Host{}, false, 0, 0},
		{"backup of an older release", standby, Host{}, false, 0, 0},
		{"owner on another network", serves, ownerHost, true, 3, 3},
		{"backup on another network", standby, ownerHost, true, 0, 0},
	} {
		prepare := func(s *segment) { s.isUp, s.isElsewhere = true, c.isElsewhere }
		s := afterSilence(primarySite, c.last, c.host, prepare)
		if s.run(spareFor + time.Second); len(s.tickled) != 3 {
			t.Errorf("%s: %d tickled after %v", c.name, len(s.tickled), spareFor)
		}
		s = afterSilence(primarySite, c.last, c.host, prepare)
		s.run(spareFor - 6*time.Second)
		whileUp := len(s.tickled)
		s.isUp = false
		if s.run(5 * time.Second); whileUp != c.whileUp || len(s.tickled) != c.whenDown {
			t.Errorf("%s: %d tickled while the host is up, then %d", c.name, whileUp, len(s.tickled))
		}
	}
}

// No time counts against a primary in which it is heard, answers for the VIP, or cannot be reached.
func TestSilentPrimaryGetsAllItsTime(t *testing.T) {
	for name, pass := range map[string]func(*segment){
		"heard":    func(s *segment) { s.hearOwner(standby, ownerHost) },
		"defended": func(s *segment) { s.hasVIP = true },
		"cut off":  func(s *segment) { s.isUp, s.reaches = false, noClient },
		"restarted": func(s *segment) {
			e := entry{VIP: vip4, Role: standby, Host: ownerHost}
			s.step(Heard{"d1", topicNotice, encodeNotice(3, []entry{e}, &book{})})
		},
	} {
		s := afterSilence(primarySite, serves, ownerHost, func(s *segment) { s.isUp = true })
		s.run(10 * time.Second)
		for range 200 {
			pass(s)
			s.run(beat)
		}
		s.hasVIP, s.isUp, s.reaches = false, true, everyClient
		s.run(spareFor - time.Second)
		early := len(s.tickled)
		if s.run(7 * time.Second); early > 0 || len(s.tickled) != 3 {
			t.Errorf("%s: %d tickled too early, and %d in the end", name, early, len(s.tickled))
		}
	}
}

func TestHeardPrimaryStopsRetries(t *testing.T) {
	s := afterSilence(primarySite, serves, ownerHost, func(s *segment) { s.isUp = true })
	s.run(spareFor + 5*time.Second)
	before := s.tickled[s.conns[0]]
	for range 40 {
		s.hearOwner(standby, ownerHost)
		s.run(beat)
	}
	if before == 0 || s.tickled[s.conns[0]] != before {
		t.Errorf("%d tickles before it is heard, and %d in all", before, s.tickled[s.conns[0]])
	}
}

// The former primary is heard until it loses power, and its check passes to the end.
func TestPowerOffAfterPromotion(t *testing.T) {
	s := newSegment(primarySite)
	s.hearOwner(standby, ownerHost)
	s.takeOver()
	for range 6 {
		s.run(beat)
		s.hearOwner(standby, ownerHost)
	}
	before := len(s.tickled)
	if s.run(silentAfter + SeekWait); before != 0 || len(s.tickled) != 3 {
		t.Errorf("it tickles %d clients before the power loss, and then %d", before, len(s.tickled))
	}
}

func TestManyClientAddresses(t *testing.T) {
	const count = 2*maxRoutes + 1
	s := newSegment(testSite)
	s.book = book{}
	for k := range count {
		client := netip.AddrFrom4([4]byte{10, 1, byte(k >> 8), byte(k)})
		s.book.add(1, ConnOf(netip.AddrPortFrom(vip4, 5432), netip.AddrPortFrom(client, 1)))
	}
	s.hearOwner(serves, Host{})
	for p := range pageCount {
		s.step(Heard{"d1", topicFor(topicPages, 2), encodePages(1, &s.book, []uint8{uint8(p)})})
	}
	s.run(3 * time.Second)
	s.takeOver()
	if s.run(3 * SeekWait); len(s.release.clients) != count || s.hopProbes != count {
		t.Errorf("%d clients are offered after %d probes", len(s.release.clients), s.hopProbes)
	}
}

func TestLargestNoticeFits(t *testing.T) {
	var b book
	b.add(1, testConn(vip6, 1))
	var entries []entry
	for k := range MaxVIPs {
		a := netip.MustParseAddr("2001:1db8:1111:1111:1111:1111:1111:1100").As16()
		a[15] = byte(k)
		entries = append(entries, entry{VIP: netip.AddrFrom16(a), Role: serves, MAC: ownerMAC[:], Lists: true,
			Excess: maxExcess, Unreached: true, Host: Host{netip.AddrFrom16(a), ownerMAC[:]}})
		if e := &entries[k]; k < MaxDrained {
			e.Port, e.Keeps, e.Obstacle, e.Listens = ownerMAC[:], 86400, NoForwarding, true
		}
	}
	if size := len(encodeNotice(1<<63, entries, &b)); size > 40<<10 {
		t.Errorf("%d bytes", size)
	}
	r := relay{strings.Repeat("d", 64), maxSilence, encodeNotice(1<<63, entries, &b)}
	if data, _ := json.Marshal(r); len(data) > 40<<10 {
		t.Errorf("its relay has %d bytes", len(data))
	}
}
