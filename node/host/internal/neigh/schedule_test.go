package neigh

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/config"
)

// TestPace: what an announcer sends when, with the intervals of a configuration.
func TestPace(t *testing.T) {
	cfg, found := config.Parse("x.conf", config.Files{"x.conf": `global_defs {
    vrrp_garp_interval 0.1
    vrrp_gna_interval 0.5
}
garp_group {
    garp_interval 1
    interfaces {
        eth1 eth2
    }
}
garp_group {
    garp_interval 0
    interface eth3
}
`}, config.Options{})
	if found.HasErrors() {
		t.Fatal(found)
	}
	n := NewSchedule()
	n.SetPace(PacesOf(cfg))
	add := func(dev, segment, addr string, times int) {
		p := Target{Key: Address{Dev: dev, Addr: netip.MustParseAddr(addr)}, Segment: segment}
		for range times {
			n.Announce(p)
		}
	}
	add("eth0", "eth0", "10.0.0.1", 2)
	add("vrrp.51", "eth0", "10.0.0.2", 2) // shares the segment
	add("eth0", "eth0", "2001:db8::1", 2)
	add("eth1", "eth1", "10.0.1.1", 2)
	add("eth2", "eth2", "10.0.2.1", 2)
	add("eth3", "eth3", "10.0.3.1", 3)
	var got []string
	for now := time.Duration(0); now < 10*time.Second; {
		list, due := n.nextAnnouncements(now, func(Address) bool { return true })
		for _, p := range list {
			got = append(got, fmt.Sprintf("%v %s", now.Round(time.Millisecond), p.Key.Addr))
		}
		if len(list) > 0 {
			now += time.Millisecond
			continue
		}
		if due == 0 {
			break
		}
		if due <= now {
			t.Fatalf("%v is due at %v", due, now)
		}
		now = due
	}
	want := strings.Split(`0s 10.0.0.1
0s 2001:db8::1
0s 10.0.1.1
0s 10.0.3.1
1ms 10.0.3.1
2ms 10.0.3.1
100ms 10.0.0.2
200ms 10.0.0.1
300ms 10.0.0.2
500ms 2001:db8::1
1s 10.0.2.1
2s 10.0.1.1
3s 10.0.2.1`, "\n")
	if !slices.Equal(got, want) {
		t.Errorf("sent\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// TestAskPace: a second after an announcement, after growing pauses while each answer is followed
// by one, and then every half minute; not of an address that was given up.
func TestAskPace(t *testing.T) {
	n := NewSchedule()
	at := func(addr string) Target {
		return Target{Key: Address{Dev: "eth0", Addr: netip.MustParseAddr(addr)}, Segment: "eth0"}
	}
	var got []string
	answered := map[string]bool{}
	until := func(end time.Duration) {
		for now := time.Duration(0); ; {
			list, due := n.nextProbes(now)
			for _, p := range list {
				got = append(got, fmt.Sprintf("%v %s", now, p.Key.Addr))
				if answered[p.Key.Addr.String()] { // the machine announces it again
					n.probeLater(p, now+200*time.Millisecond)
					_, due = n.nextProbes(now)
				}
			}
			if due == 0 || due > end {
				return
			}
			now = due
		}
	}
	n.probeLater(at("10.0.0.1"), 0)
	n.probeLater(at("10.0.0.2"), 0)
	n.probeLater(at("10.0.0.3"), 0)
	n.probeLater(at("10.0.0.1"), 500*time.Millisecond) // asked soon anyhow
	n.Cancel(at("10.0.0.2").Key)
	until(5 * time.Second)
	n.probeLater(at("10.0.0.1"), 5*time.Second)
	n.probeLater(at("10.0.0.2"), 5*time.Second)
	until(time.Minute)
	if want := []string{"1s 10.0.0.1", "2s 10.0.0.3", "6s 10.0.0.1", "7s 10.0.0.2", "32s 10.0.0.3",
		"36s 10.0.0.1", "37s 10.0.0.2"}; !slices.Equal(got, want) { // at most one a second
		t.Errorf("asked %v, want %v", got, want)
	}

	got, answered["10.0.0.4"] = nil, true
	n = NewSchedule()
	n.probeLater(at("10.0.0.4"), 0)
	until(40 * time.Second)
	if want := "1s 2.2s 4.2s 8.2s 12.2s 16.2s 20.2s 24.2s 28.2s 32.2s 36.2s"; strings.Join(got,
		"") != strings.ReplaceAll(want+" ", " ", " 10.0.0.4") {
		t.Errorf("asked %v, want %v", got, want)
	}
}

// A bond that changes its card while a probe is pending must not probe with the old card's address.
func TestProbeHasTheLatestMAC(t *testing.T) {
	n, ready := NewSchedule(), func(Address) bool { return true }
	p := Target{Key: Address{Dev: "bond0", Addr: netip.MustParseAddr("10.0.0.1")}, Segment: "bond0"}
	for k := range byte(2) {
		p.MAC[5] = k
		n.Announce(p)
		n.Next(time.Second+time.Duration(k)*time.Millisecond, ready)
	}
	if b, _ := n.Next(time.Minute, ready); !slices.Equal(b.Probe, []Target{p}) {
		t.Errorf("got %v, want %v", b.Probe, p)
	}
}
