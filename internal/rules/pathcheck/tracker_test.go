package pathcheck

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
)

var service = netip.MustParseAddrPort("192.0.2.80:80")

func verdict(t *Tracker) string {
	switch list := t.Conditions(); {
	case len(list) == 0:
		return "ok"
	case list[0].Critical:
		return "critical"
	case list[0].Remark:
		return "remark"
	}
	return "degraded"
}

// play runs one probe per character: '.' accepts all attempts, 'h' all but one and 'x' none. With '?' the
// probe cannot be sent. With 'o' this director owns the VIP for a round, and '>' moves it to another one.
// With '!' sending fails for an unexplained reason, and with 'r' the probe comes back to this host.
func play(probes string, named bool) string {
	var t Tracker
	var now time.Duration
	var owner [6]byte
	for _, state := range probes {
		if state == '>' {
			owner[0]++
			continue
		}
		for done := false; !done; {
			now, done = now+Round, state == 'o'
			for _, p := range t.Pick(now, func(yield func(netip.AddrPort, bool) bool) {
				_ = state == 'o' || yield(service, named)
			}) {
				r := Result{Target: p.Target, Owner: owner, Sent: p.Count,
					Accepted: map[rune]int{'.': p.Count, 'h': p.Count - 1}[state]}
				if done = true; state == '?' || state == '!' {
					r.Sent, r.Unsent = 0, map[rune]string{'!': "no route"}[state]
				} else if state == 'r' {
					r.Returned = p.Count
				}
				t.Record(now, r)
			}
		}
	}
	return verdict(&t)
}

func TestVerdicts(t *testing.T) {
	for _, c := range []struct {
		name, probes string
		named        bool
		want         string
	}{
		{"a failover", ".x", false, "ok"},
		{"two failovers", ".x.x", false, "ok"},
		{"many failovers", ".x>.x>.x>.x>x", false, "ok"},
		{"an outage", ".xx", false, "critical"},
		{"an outage that a move does not end", ".xx>x", false, "critical"},
		{"the end of an outage", ".xx.", false, "ok"},
		{"one server of two", ".hhh", false, "degraded"},
		{"one server of many", ".h...h...h.", false, "degraded"},
		{"a repaired server", ".hhh..", false, "ok"},
		{"a server that only seemed repaired", ".hhh..h", false, "degraded"},
		{"rare losses", ".h....h....h", false, "ok"},
		{"a firewall that blocks directors", "xxxxxxxx", false, "remark"},
		{"a named service that never worked", "xx", true, "critical"},
		{"a VIP that was always delivered to a backup", "rr", false, "critical"},
		{"a provider's address that is moving", ".r.", false, "ok"},
		{"probes that cannot be sent", ".!!!!!!!", false, "remark"},
		{"a route that is missing for a moment", ".!!", false, "ok"},
		{"a route that has returned", ".!!!!!!!.", false, "ok"},
		{"no owner", ".xx?", false, "ok"},
		{"this director takes over", ".xxo", false, "ok"},
		{"the next owner fails", ".oooooxx", false, "critical"},
	} {
		if got := play(c.probes, c.named); got != c.want {
			t.Errorf("%s (%s): got %s, want %s", c.name, c.probes, got, c.want)
		}
	}
}

// limitedSite has ports behind "ufw limit": they share one counter per source, which refuses the sixth
// attempt in 30 s and counts refused ones too.
type limitedSite struct {
	Tracker
	ports    uint16
	now      time.Duration
	attempts []time.Duration
	tripped  bool
}

// run probes for a while, or until the verdict is the given one, and returns the time that it took.
func (s *limitedSite) run(limit time.Duration, works bool, until string) time.Duration {
	began := s.now
	for s.now-began < limit && verdict(&s.Tracker) != until {
		s.now += Round
		for _, p := range s.Pick(s.now, func(yield func(netip.AddrPort, bool) bool) {
			for port := range s.ports {
				yield(netip.AddrPortFrom(service.Addr(), port+1), false)
			}
		}) {
			r := Result{Target: p.Target, Sent: p.Count}
			for range p.Count {
				s.attempts = slices.DeleteFunc(append(s.attempts, s.now),
					func(at time.Duration) bool { return s.now-at > 30*time.Second })
				if len(s.attempts) >= 6 {
					s.tripped = true
					r.Refused++
				} else if works {
					r.Accepted++
				}
			}
			s.Record(s.now, r)
		}
	}
	return s.now - began
}

// TestRateLimit checks the times and limits that docs/monitoring.md states, for outages of any phase
// and length.
func TestRateLimit(t *testing.T) {
	const never = "never"
	for ports := uint16(1); ports <= 5; ports++ {
		report, clears := 45*time.Second, 35*time.Second
		if ports > 2 {
			report, clears = 70*time.Second, 70*time.Second
		}
		for before := Round; before <= interval; before += 3 * Round {
			for outage := Round; outage <= 5*interval; outage += 5 * Round {
				s := limitedSite{ports: ports}
				s.run(time.Minute+before, true, never)
				took := s.run(outage, false, "critical")
				s.run(outage-took, false, never)
				var faults []string
				if took > report {
					faults = append(faults, "reported late")
				}
				if s.run(time.Hour, true, "ok") > clears {
					faults = append(faults, "cleared late")
				}
				if s.run(3*time.Minute, true, never); verdict(&s.Tracker) != "ok" || s.tripped {
					faults = append(faults, "tripped the limit")
				}
				if len(faults) > 0 {
					t.Fatalf("%d ports, outage of %v after %v: %s", ports, outage, before, strings.Join(faults, ", "))
				}
			}
		}
	}
}

// Probes that cannot be sent, because no host has the VIP yet, do not count against the rate limit.
func TestUnsentProbes(t *testing.T) {
	var tr Tracker
	for k := range 2 * rateLimit {
		now := time.Duration(k+1) * Round
		if len(tr.Pick(now, func(yield func(netip.AddrPort, bool) bool) { yield(service, true) })) != 1 {
			t.Fatalf("no probe in round %d", k)
		}
		tr.Record(now, Result{Target: service})
	}
}

// Even if all services fail, the rate and the report stay bounded and every service gets its turn.
func TestRateIsBounded(t *testing.T) {
	const services = 400
	var tr Tracker
	probed := map[netip.AddrPort]bool{}
	for k := range services {
		now, attempts := time.Duration(k+1)*Round, 0
		for _, p := range tr.Pick(now, func(yield func(netip.AddrPort, bool) bool) {
			for port := range uint16(services) {
				yield(netip.AddrPortFrom(service.Addr(), port+1), true)
			}
		}) {
			attempts, probed[p.Target] = attempts+p.Count, true
			tr.Record(now, Result{Target: p.Target, Sent: p.Count})
		}
		if attempts > 10 {
			t.Fatalf("round %d has %d attempts", k, attempts)
		}
	}
	if n := len(tr.Conditions()); len(probed) != services || n != maxReported {
		t.Errorf("probed %d of %d services, with %d conditions", len(probed), services, n)
	}
}

// A service that has passed under an earlier process is not taken for one that a firewall blocks on purpose.
func TestRecalledServiceIsExpected(t *testing.T) {
	service := netip.MustParseAddrPort("192.0.2.100:80")
	probe := func(tr *Tracker, accepted int) {
		for now := time.Hour; now < time.Hour+time.Minute; now += Round {
			for _, p := range tr.Pick(now, func(yield func(netip.AddrPort, bool) bool) { yield(service, false) }) {
				tr.Record(now, Result{Target: service, Sent: p.Count, Accepted: accepted})
			}
		}
	}
	var old, upgraded Tracker
	probe(&old, 1)
	upgraded.Recall(time.Hour-Round, old.Memory())
	probe(&upgraded, 0)
	if got := upgraded.Conditions(); len(got) != 1 || !got[0].Critical {
		t.Errorf("got %+v", got)
	}
	if upgraded.Forget(); len(upgraded.Memory()) > 0 || !upgraded.Conditions()[0].Remark {
		t.Errorf("after Forget: %+v", upgraded.Conditions())
	}
	if upgraded.DiscardFailures(); len(upgraded.Conditions()) > 0 {
		t.Errorf("after DiscardFailures: %+v", upgraded.Conditions())
	}
}
