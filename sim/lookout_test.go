package sim

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/node"
	"quorate/sim/wire"
	"quorate/vrrp"
)

var watchMinutes = flag.Int("watch-minutes", 20, "virtual minutes of load that TestWatchedOwnersStay plays")

// TestWatchedOwnersStay proves that the directors take no living owner for a dead one, whatever
// short of a failure happens: busy processors, machines and networks that stand still for a moment,
// elections in the store, and a fifth of all frames lost. With frames lost that happens in plain
// VRRP, and not more often here. go test ./sim -run WatchedOwnersStay -watch-minutes 1440 is a day
// of it, as in make soak.
func TestWatchedOwnersStay(t *testing.T) {
	*watchMinutes = testenv.SoakSize(*watchMinutes, 24*60)
	groups := []struct {
		name, configure, block string
		programs               map[string]string
		takeovers              int
	}{
		{name: "dead_interval 0.3", configure: "push", block: "cluster {\n dead_interval 0.3\n}\n"},
		{name: "dead_interval 0", configure: "push", block: "cluster {\n dead_interval 0\n}\n"},
		{name: "keepalived", configure: "conf d1 d2 d3",
			programs: map[string]string{"d1": "keepalived", "d2": "keepalived", "d3": "keepalived"}},
	}
	runs := uint64((*watchMinutes + 4) / 5)
	first := testenv.SoakSeeds(runs)
	for seed := first; seed < first+runs; seed++ {
		for i := range groups {
			g := &groups[i]
			takeovers, others := busyCluster(t, seed, &Session{Programs: g.programs}, g.configure, g.block)
			if g.takeovers += takeovers; others != "" {
				t.Errorf("%s, seed %d:\n%s", g.name, seed, others)
			}
		}
	}
	plain := groups[2].takeovers
	for _, g := range groups {
		t.Logf("%s: %d takeovers in %d minutes", g.name, g.takeovers, *watchMinutes)
		if g.takeovers > plain && *watchMinutes >= 4*60 { // there are a few in an hour at most
			t.Errorf("with %s addresses move more often than keepalived's", g.name)
		}
	}
}

// busyCluster returns how often somebody became owner within five minutes, and each time that it
// was not for missing adverts.
func busyCluster(t *testing.T, seed uint64, s *Session, configure,
	block string) (takeovers int, others string) {
	t.Helper()
	do := func(input, format string, args ...any) {
		t.Helper()
		if _, err := s.Exec(fmt.Sprintf(format, args...), input); err != nil {
			t.Fatalf(format+": %v", append(args, err)...)
		}
	}
	dice := wire.NewStream(seed, "busy")
	ms := func(most uint64) time.Duration { return time.Duration(1+dice.Below(most)) * time.Millisecond }
	do("", "world nodes=(d1,d2,d3) client=c1 seed=%d", seed)
	do(`vrrp_instance VI_1 {
 interface eth0
 virtual_router_id 51
 @d1 priority 150
 @d2 priority 100
 @d3 priority 90
 virtual_ipaddress {
  10.0.0.100
 }
}
`+block, "%s", configure)
	do("", "run 30s")
	from := len(s.w.Journal())
	for end := s.w.Now() + 5*time.Minute; s.w.Now() < end; {
		switch dice.Below(12) {
		case 0:
			do("", "loss *>* 1/%d", 5+dice.Below(20))
		case 1:
			do("", "delay *>* 100us..%v", ms(5))
		case 2:
			do("", "heal")
		case 3: // the switch
			do("", "cut *>*")
			do("", "run %v", ms(120))
			do("", "heal")
		case 4:
			do("", "cut *>* proto=raft")
			do("", "run %v", ms(4000))
			do("", "heal")
		case 5: // all are guests of one machine
			for _, d := range []string{"d1", "d2", "d3"} {
				do("", "pause %s %v", d, ms(200))
			}
			do("", "run 200ms")
		default:
			do("", "pause d%d %v", 1+dice.Below(3), ms(200>>dice.Below(6)))
			do("", "run 200ms")
		}
		do("", "run %v", ms(1500))
	}
	for _, e := range s.w.Journal()[from:] {
		if e.Kind != EventReport || e.Entry.Event != node.EventVRRPMaster {
			continue
		}
		// A backup that misses the owner's adverts preempts if it has heard another backup that missed them first.
		timedOut := e.Entry.Reason == "master-down" && e.Entry.Facts.Case != vrrp.CaseNoPing
		outwaited := e.Entry.Reason == "preempt" && e.Entry.Facts.Lasted >= 3*time.Second
		if takeovers++; !timedOut && !outwaited {
			others += e.String() + "\n"
		}
	}
	return takeovers, others
}
