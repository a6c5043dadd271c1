package routing

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"quorate/config"
	"quorate/node/announce"
)

func TestSessions(t *testing.T) {
	router := netip.MustParseAddr("192.0.2.1")
	var sessions Sessions
	var now time.Duration
	sessions.Configure(now, &config.BGP{Neighbors: []*config.BGPNeighbor{{Addr: router}}})
	for k, c := range []struct {
		seconds, flaps    int
		up, silent        bool
		events, condition string
	}{
		{seconds: 3},
		{seconds: 60, events: "bgp.down", condition: "down: refused"},
		{seconds: 9, up: true, events: "bgp.up"},
		{seconds: 2}, // the bgp worker restarts
		{seconds: 9, up: true, events: "bgp.up"},
		{seconds: 1, flaps: 1, events: "bgp.down"},
		{seconds: 1, flaps: 2, up: true, events: "bgp.up"},
		{seconds: 1, flaps: 3, events: "bgp.down", condition: "flapping"},
		{seconds: 1, flaps: 3, up: true, condition: "flapping"},
		{seconds: 1, flaps: 4, condition: "flapping"},
		{seconds: 300, flaps: 4, up: true, events: "bgp.up"},
		{seconds: 9, silent: true, events: "bgp.down", condition: "not responding"},
	} {
		events, condition := "", ""
		for range c.seconds {
			now += time.Second
			entries := sessions.Tick(now)
			if !c.silent {
				entries = sessions.Hear(now, []announce.Session{{Neighbor: router.Next()},
					{Neighbor: router, Up: c.up, Flaps: c.flaps, Error: "refused"}})
			}
			for _, e := range entries {
				events += string(e.Event)
			}
		}
		for _, c := range sessions.Conditions(now) {
			condition += c.Text
		}
		if events != c.events || !strings.Contains(condition, c.condition) || (condition == "") != (c.condition == "") {
			t.Errorf("step %d: events %q and condition %q, want %+v", k, events, condition, c)
		}
	}
}

func TestStopIsTheCause(t *testing.T) {
	router := netip.MustParseAddr("192.0.2.1")
	var sessions Sessions
	sessions.Configure(0, &config.BGP{Neighbors: []*config.BGPNeighbor{{Addr: router}}})
	sessions.Hear(time.Second, []announce.Session{{Neighbor: router, Up: true}})
	entries := append(sessions.Stop(), sessions.Hear(2*time.Second,
		[]announce.Session{{Neighbor: router, Flaps: 1, Error: "the router ended the session"}})...)
	if len(entries) != 1 || entries[0].Warn || !strings.Contains(entries[0].Detail, "clusterd is stopping") {
		t.Errorf("got %+v", entries)
	}
}
