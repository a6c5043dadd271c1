package real

import (
	"net/netip"
	"testing"
	"time"

	"quorate/sim"
	"quorate/sim/wire"
)

// Two owners are excused only where a guest's kernel lacks the fence that the scenario counts on.
func TestGuestsCannotJudgeTheFence(t *testing.T) {
	vip := netip.MustParseAddr("10.0.0.100")
	for name, tc := range map[string]struct {
		backend string
		old     *host
		excused bool
	}{
		"killed":     {"uml", &host{killed: time.Now()}, true},
		"hung":       {"uml", &host{paused: true}, true},
		"running":    {"uml", &host{}, false},
		"unfenced":   {"uml", &host{paused: true, unfenced: true}, false},
		"keepalived": {"uml", &host{paused: true, program: sim.Keepalived}, false},
		"namespace":  {"netns", &host{paused: true}, false},
	} {
		lan := wire.NewLAN("lan0", 1, wire.Range{})
		s := &session{p: &Player{Backend: tc.backend}, fabric: newFabric([]*wire.LAN{lan}), vips: []netip.Addr{vip},
			hosts: []*host{tc.old, {}}}
		s.watch.has, s.watch.pairs = map[*card][]netip.Addr{}, map[string]time.Duration{}
		for i, h := range s.hosts {
			h.name, h.director, h.on, h.cards = []string{"d1", "d2"}[i], true, true, []*card{{up: true}}
			h.index = lan.AddPort(h.name, wire.MAC{2, 5: byte(i)})
			s.watch.setAddress(h.cards[0], vip, true)
		}
		if s.judge(); (s.slow != "") != tc.excused {
			t.Errorf("%s: the excuse is %q", name, s.slow)
		}
	}
}
