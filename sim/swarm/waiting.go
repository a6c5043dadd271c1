package swarm

import (
	"fmt"
	"time"

	"quorate/sim/wire"
)

// waiting generates a scenario in which an idle client meets moves and split brains of a VIP with release_clients.
// Most seeds go to returning instead.
func waiting(seed uint64) string {
	if wire.NewStream(seed, "waiting/kind").Below(4) > 0 {
		return returning(seed)
	}
	g := &generator{writer: writer{dice: wire.NewStream(seed, "waiting/scenario")}, nodes: []string{"d1", "d2", "d3"},
		state: []nodeState{nodeRuns, nodeRuns, nodeRuns}}
	fmt.Fprintf(&g.b, "# Random scenario (seed %d). Checks that only stranded clients are released.\n", seed)
	g.say("world nodes=(d1,d2,d3) client=c1 seed=%d%s", seed, []string{"", " shuffle"}[g.below(2)])
	g.say("push\nvrrp_script service {\n    script \"/bin/true\"\n}\n"+
		"vrrp_instance VI_1 {\n    interface eth0\n    version 3\n    advert_int %s\n    virtual_router_id 51\n"+
		"    @d1 priority 150\n    @d2 priority 100\n    @d3 priority 50\n"+
		"    virtual_ipaddress {\n        10.0.0.100\n    }\n    track_script {\n        service\n    }\n}\n"+
		"cluster {\n    release_clients on\n    takeover %s\n}",
		[]string{"0.25", "1"}[g.below(2)], []string{"vrrp", "witness"}[g.below(2)])
	g.run(6 * time.Second)
	g.say("load c1 10.0.0.100")
	g.run(2 * time.Second)
	some := func() int { return g.below(len(g.nodes)) }
	cut := func(protocols ...string) func() {
		return func() {
			for _, p := range protocols {
				g.say("cut d1>* *>d1 proto=%s", p)
			}
		}
	}
	nobodyServes := func() {
		for _, exit := range []int{1, 0} {
			for _, n := range g.nodes {
				g.say("script %s service exit=%d", n, exit)
			}
			g.run(time.Duration(1500+g.below(3000)) * time.Millisecond)
		}
	}
	upgrade := func() {
		if k := some(); g.state[k] == nodeRuns {
			g.say("upgrade %s", g.nodes[k])
		}
	}
	kinds := []func(){cut("vrrp"), cut("vrrp", "raft"), cut("vrrp", "raft"), cut("raft"), nobodyServes, upgrade,
		func() { g.say("split {%s}/{*}", g.nodes[some()]) },
		g.pause, g.crash, g.quickRestart, g.revive, g.cut, g.chance, g.heal, g.heal}
	for range 1 + g.below(6) {
		kinds[g.below(len(kinds))]()
		g.run(time.Duration(g.below(7000)) * time.Millisecond)
	}
	g.say("recover")
	g.run(30 * time.Second)
	g.say("check")
	return g.b.String()
}
