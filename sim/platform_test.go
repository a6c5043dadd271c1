package sim

import (
	"strings"
	"testing"
)

// playLines runs directives, one per line, on two keepalived directors after d1 has become master and
// c1 has started to ping the VIP. setup runs before the daemons start.
func playLines(t *testing.T, setup, lines string) (*Session, error) {
	t.Helper()
	s := new(Session)
	script := "world nodes=(d1,d2) client=c1 keepalived=(d1,d2) seed=1\n" + setup +
		"\nconf d1 d2\nrun 10s\nload c1 10.0.0.100\nrun 100ms\n" + lines
	for line := range strings.Lines(script) {
		line, input := strings.TrimSpace(line), ""
		if line == "" {
			continue
		}
		if strings.HasPrefix(line, "conf") {
			input = oneVIP
		}
		if _, err := s.Exec(line, input); err != nil {
			return s, err
		}
	}
	return s, nil
}

func TestPlatformFaults(t *testing.T) {
	const missedAnnouncement = "cut d2>c1 proto=garp\ncrash d1\nrun 60s\n"
	for _, tt := range []struct{ name, setup, lines string }{
		{"a paused port drops frames and keeps its carrier", "", `port-pause d1 500ms
			run 2s
			expect client=c1 outage>=500ms outage<=540ms
			expect event=vrrp.fault count=0`},
		{"port pauses overlap", "", `port-pause d1 1s
			port-pause d1 200ms
			run 2s
			expect client=c1 outage>=1s outage<=1040ms`},
		{"a paused host answers queued requests when it resumes", "", `host-pause for=1s d1
			run 500ms
			expect owners=0
			run 2s
			expect owner=d1
			expect client=c1 outage>=1s outage<=1040ms served=d1`},
		{"a long host pause causes a failover", "", `host-pause for=10s d1
			run 5s
			expect owner=d2
			run 15s
			expect owner=d1`},
		{"hosts with stopped clocks do not notice a pause", "", `host-pause for=10s stop-clock d1 d2
			run 20s
			expect event=vrrp.master count=0
			expect adverts=d1 gap<=11s
			expect client=c1 outage>=10s served=d1`},
		{"a stall that ends during a host pause waits for it", "", `pause d1 100ms
			host-pause for=2s d1
			run 3s
			expect adverts=d1 gap>=2s
			expect owner=d1`},
		{"a stall outlasts a host pause", "", `pause d1
			host-pause for=1s d1
			run 5s
			expect owners=(d1,d2)`},
		{"a crash ends a host pause", "", `host-pause for=1h stop-clock d1
			crash d1
			start d1
			run 5s
			expect owner=d1`},
		{"recover ends a host pause", "", `host-pause for=1h stop-clock d1
			run 1s
			recover
			run 5s
			expect owner=d1
			expect client=c1 served=d1`},
		{"own addresses return after a flush", "", `addr-flush d1 100ms
			expect owners=0
			run 10s
			expect owner=d1
			check`},
		{"Linux repairs a stale ARP entry", "", missedAnnouncement + "expect client=c1 served=d2"},
		{"a router keeps a stale ARP entry", "arp-cache c1 4h", missedAnnouncement + `expect client=c1 outage>=60s
			heal
			garp d2 10.0.0.100
			run 1s
			expect client=c1 served=d2`},
		{"a router's ARP entry expires", "arp-cache c1 20s", missedAnnouncement + "expect client=c1 served=d2"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if _, err := playLines(t, tt.setup, tt.lines); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestSwitchAnswersARPForDeadHost(t *testing.T) {
	for setup, want := range map[string]string{"arp-proxy on": "REACHABLE", "": "INCOMPLETE"} {
		s, err := playLines(t, setup, "crash d1 d2\nrun 60s")
		if err != nil {
			t.Fatal(err)
		}
		if got := s.w.Host("c1").k.Neighbour(0, vip).State; got != want {
			t.Errorf("%q: the client's entry is %v, want %v", setup, got, want)
		}
	}
}

func TestPausedHostRunsNoCommands(t *testing.T) {
	for _, line := range []string{"kill d1", "resume d1", "start d1", "addr-flush d1 1s", "host-pause for=1s d1"} {
		_, err := playLines(t, "", "host-pause for=1s d1\n"+line)
		if err == nil || !strings.Contains(err.Error(), "d1 is paused by host-pause") {
			t.Errorf("%s: %v", line, err)
		}
	}
}
