package swarm

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"quorate/sim/wire"
)

// drains writes planned moves of a VIP with drain_connections, and in half of the scenarios faults among
// them. Invariants S11, S13 and L4 judge what happens to the connections of the client c1.
type drains struct {
	returns
	seconds    int  // of drain_connections
	unfenced   bool // d2 has no nftables
	priorities []int
	settings   [3]string // advert_int, nopreempt and takeover
}

// draining generates a pair or three directors, and two to six episodes.
func draining(seed uint64) string {
	g := &drains{returns: returns{writer: writer{dice: wire.NewStream(seed, "draining/scenario")}}}
	g.nodes = []string{"d1", "d2", "d3"}[:2+g.below(2)]
	g.seconds, g.priorities = []int{6, 15, 60, 60}[g.below(4)], []int{150, 100, 50}[:len(g.nodes)]
	g.settings = [3]string{g.oneOf("0.25", "1"), g.oneOf("", "", "    nopreempt\n"),
		g.oneOf("vrrp", "witness", "witness\n    dead_interval 0")}
	hasFaults, world := g.below(2) == 0, g.oneOf("", " shuffle")
	if hasFaults && g.below(10) == 0 {
		world, g.unfenced = world+" unfenced=(d2)", true
	}
	fmt.Fprintf(&g.b, "# Random scenario (seed %d). Checks that planned moves break no connection.\n", seed)
	g.say("world nodes=(%s) client=c1 seed=%d%s", strings.Join(g.nodes, ","), seed, world)
	g.push()
	g.run(7 * time.Second)
	g.say("load c1 10.0.0.100 every=500ms")
	g.run(3 * time.Second)
	moves := []func(){g.maintenance, g.maintenance, g.failover, g.failover, g.failover, g.reorder, g.upgrade}
	if hasFaults && g.below(2) == 0 { // the first fault certainly meets a drain
		g.say("failover VI_1 d1 try")
		g.wait(1, 2)
		g.say("failover VI_1 d2 try")
		g.wait(0, 3)
		g.fault(g.oneOf("d1", "d1", "d2"))
		g.pause()
	}
	for range 2 + g.below(5) {
		moves[g.below(len(moves))]()
		if g.pause(); hasFaults && g.below(2) == 0 {
			g.fault(g.any())
			g.pause()
		}
	}
	if wire.NewStream(seed, "draining/power").Below(4) == 0 {
		g.formerOwnerLosesPower()
	}
	g.say("recover")
	g.run(20 * time.Second)
	g.say("check")
	return g.b.String()
}

func (g *drains) push() {
	lines := g.settings[1]
	for k, n := range g.nodes {
		lines += fmt.Sprintf("    @%s priority %d\n", n, g.priorities[k])
	}
	g.say("push\nvrrp_script service {\n    script \"/bin/true\"\n}\n"+
		"vrrp_instance VI_1 {\n    interface eth0\n    version 3\n    advert_int %s\n    virtual_router_id 51\n%s"+
		"    virtual_ipaddress {\n        10.0.0.100\n    }\n    track_script {\n        service\n    }\n}\n"+
		"cluster {\n    drain_connections %d\n    takeover %s\n}", g.settings[0], lines, g.seconds, g.settings[2])
}

// pause is mostly shorter than a drain, so that the next step meets one.
func (g *drains) pause() {
	g.wait(0, []float64{0.1, 1.5, 5, 5, 16}[g.below(5)])
}

// formerOwnerLosesPower outlasts the time in which its clients must be released.
func (g *drains) formerOwnerLosesPower() {
	g.say("recover")
	g.run(10 * time.Second)
	g.say("failover VI_1 d1 try")
	g.run(5 * time.Second)
	g.say("failover VI_1 d2 try")
	g.run(2 * time.Second)
	g.say("crash d1")
	g.run(30 * time.Second)
}

func (g *drains) any() string { return g.oneOf(g.nodes...) }

// maintenance drains a director, and may reboot it.
func (g *drains) maintenance() {
	n := g.oneOf("d1", g.any())
	g.say("drain %s try", n)
	if g.pause(); g.below(4) == 0 {
		g.say("stop %s", n)
		g.say("crash %s", n)
		g.wait(5, 8)
		g.say("start %s", n)
		g.pause()
	}
	g.say("undrain %s try", n)
}

func (g *drains) failover() {
	g.say("failover VI_1 %s try", g.oneOf(g.any(), g.any(), g.any(), "undo"))
}

// reorder pushes other priorities.
func (g *drains) reorder() {
	g.priorities = slices.Concat(g.priorities[1:], g.priorities[:1])
	g.push()
}

func (g *drains) upgrade() { g.say("upgrade %s", g.any()) }

// fault hurts one director for a while, during which the VIP may be moved again.
func (g *drains) fault(n string) {
	g.lead = n
	other := g.other()
	kinds := [][2]string{{"kill %s", "start %s"},
		{"stop %s", "start %s"}, {"pause %s", "resume %s"}, {"nic %s down", "nic %s up"},
		{"script %s service exit=1", "script %s service exit=0"}, {"kill-worker %s checker 3s", ""},
		{"kill-worker %s checker 40s", ""}, {"split {%s}/{*}", ""}, {"split {%s c1}/{*}", ""},
		{"cut %s>* *>%[1]s proto=raft", ""}, {"cut %s>* *>%[1]s proto=vrrp", ""},
		{"cut %s>" + other + " proto=tcp", ""},
		{"loss *>%s 1/5", ""}}
	kind := kinds[g.below(len(kinds))]
	if g.below(3) == 0 {
		kind = [2]string{"crash %s", "start %s"}
	}
	if g.unfenced && n == "d2" && (kind[0] == "kill %s" || kind[0] == "pause %s") {
		return // S1 cannot hold without a fence
	}
	g.say(kind[0], n)
	if g.below(3) == 0 {
		g.pause()
		g.failover()
	}
	g.wait(0.1, []float64{3, 15, 30, 70}[g.below(4)])
	if kind[1] == "" {
		g.say("heal")
	} else {
		g.say(kind[1], n)
	}
}
