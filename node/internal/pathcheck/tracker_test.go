package pathcheck

import (
	"net/netip"
	"testing"
	"time"
)

var service = netip.MustParseAddrPort("192.0.2.80:80")

// play runs one round per character: '.' accepts all attempts, 'h' half of them and 'x' none. With '?' the
// probe cannot be sent, and with 'o' this director owns the VIP.
func play(rounds string, named bool) string {
	var t Tracker
	for k, state := range rounds {
		now := time.Duration(k+1) * Round
		for _, p := range t.Pick(now, func(yield func(netip.AddrPort, bool) bool) {
			_ = state == 'o' || yield(service, named)
		}) {
			r := Result{Target: p.Target, Sent: p.Count, Accepted: map[rune]int{'.': p.Count, 'h': p.Count / 2}[state]}
			if state == '?' {
				r.Sent = 0
			}
			t.Record(now, r)
		}
	}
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

func TestVerdicts(t *testing.T) {
	for _, c := range []struct {
		name, rounds string
		named        bool
		want         string
	}{
		{"a failover", ".....xxx", false, "ok"},
		{"two failovers", ".....xx.......xx", false, "ok"},
		{"an outage", ".....xxxx", false, "critical"},
		{"the end of an outage", ".....xxxx.", false, "ok"},
		{"one server of two", ".....hhhh", false, "degraded"},
		{"one server of many", ".....h..h..h..h.", false, "degraded"},
		{"a repaired server", ".....hhhh...", false, "ok"},
		{"a firewall that blocks directors", "xxxxxxxx", false, "remark"},
		{"a named service that never worked", "xxxx", true, "critical"},
		{"no owner", ".....xxxx?", false, "ok"},
		{"this director takes over", ".....xxxxo", false, "ok"},
		{"the next owner fails", ".oooooxxxx", false, "critical"},
	} {
		if got := play(c.rounds, c.named); got != c.want {
			t.Errorf("%s (%s): got %s, want %s", c.name, c.rounds, got, c.want)
		}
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
		if attempts > 24 {
			t.Fatalf("round %d has %d attempts", k, attempts)
		}
	}
	if n := len(tr.Conditions()); len(probed) != services || n != maxReported {
		t.Errorf("probed %d of %d services, with %d conditions", len(probed), services, n)
	}
}
