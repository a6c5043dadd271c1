package overview

import (
	"fmt"
	"strings"
	"testing"

	"quorate/api/apitest"
	"quorate/api/health"
	"quorate/internal/harness/testenv"
)

// large is a cluster of many instances, of which some have moved lately.
func large(t testing.TB, instances, moved int) Input {
	var reports, journal strings.Builder
	for d := 1; d <= 3; d++ {
		fmt.Fprintf(&reports, "node d%d committed=2 saved=2 vrrp=2 checker=2\n", d)
		for k := range instances {
			state := "BACKUP prio=100 heard=10.0.0.1"
			if d == 1 {
				state = fmt.Sprintf("MASTER prio=150 vip=10.%d.%d.1", k/250, k%250)
			}
			fmt.Fprintf(&reports, "inst d%d VI_%d %s since=%ds\n", d, k, state, 100+k*10)
		}
	}
	for k := range moved {
		fmt.Fprintf(&journal, "-%d d1 VI_%d vrrp.master BACKUP>MASTER/0.3s master-down %d no advert from 10.0.0.2 for 0.9s\n",
			100+k*10, k%instances, k+1)
	}
	list, err := apitest.Reports(reports.String())
	if err != nil {
		t.Fatal(err)
	}
	ev, err := apitest.Events(journal.String())
	if err != nil {
		t.Fatal(err)
	}
	return Input{Status: health.Merge("d1", list, apitest.Now), Events: ev}
}

// TestLarge: thousands of addresses are one screen, those that moved last first. BenchmarkLarge says how
// long it takes.
func TestLarge(t *testing.T) {
	testenv.Heavy(t)
	p := New(large(t, 2000, 5000))
	if len(p.Addresses) != MaxAddresses || p.MoreAddresses != 2000-MaxAddresses ||
		p.Addresses[0].Instance != "VI_0" {
		t.Errorf("%d addresses, %d more, the first %q", len(p.Addresses), p.MoreAddresses,
			p.Addresses[0].Instance)
	}
}

func BenchmarkLarge(b *testing.B) {
	in := large(b, 2000, 5000)
	for b.Loop() {
		New(in)
	}
}
