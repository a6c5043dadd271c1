package swarm

import (
	"fmt"
	"strings"
	"time"

	"quorate/cluster/holder"
	"quorate/sim/wire"
)

// Leases writes a scenario of seconds in which an address needs a lease (takeover quorum),
// clocks run as differently as they may, and whoever owns it loses touch with the others. No two
// directors may have it at any instant.
func Leases(seed uint64) string {
	g := &generator{writer: writer{dice: wire.NewStream(seed, "leases/scenario")}, nodes: []string{"d1", "d2", "d3"},
		state: []nodeState{nodeRuns, nodeRuns, nodeRuns}}
	best, prio := 0, [3]int{}
	for i := range prio {
		if prio[i] = 1 + g.below(254); prio[i] > prio[best] {
			best = i
		}
	}
	fmt.Fprintf(&g.b, "# Random scenario (seed %d). Tests VIPs whose owner must hold a lease.\n", seed)
	g.say("world nodes=(d1,d2,d3) client=c1 seed=%d%s", seed, []string{"", " shuffle"}[g.below(2)])
	clock := func(node string) { // no clock is more than a tenth faster than another one: holder.Drift
		g.say("clock %s %dppm", node, []int{-50_000, 50_000, g.below(100_000) - 50_000}[g.below(3)])
	}
	for _, n := range g.nodes {
		clock(n)
	}
	g.say(`push
vrrp_instance VI_1 {
    interface eth0
    version 3
    advert_int %s
    virtual_router_id 51
    @d1 priority %d
    @d2 priority %d
    @d3 priority %d
    virtual_ipaddress {
        10.0.0.100
    }
}
cluster {
    takeover quorum
    without_quorum %s
}`, []string{"0.25", "1"}[g.below(2)], prio[0], prio[1], prio[2],
		[]string{"release", "hold"}[g.below(2)]) // else it is up to VRRP for a while
	g.run(time.Duration(2500+g.below(3000)) * time.Millisecond)
	some := func() string { return g.nodes[g.below(3)] }
	alone := func() {
		g.heal()
		g.run(time.Duration(g.below(3000)) * time.Millisecond)
		g.say("split {%s}/{*}", []string{g.nodes[best], some()}[g.below(2)])
		g.run(holder.TTL)
	}
	kinds := []func(){alone, alone, alone, alone, g.pause, g.crash, g.quickRestart, g.revive, g.revive, g.cut,
		g.chance, g.heal, func() { clock(some()) },
		func() { g.say("delay %s>* 100us..%dms", some(), 1+g.below(2000)) },
		func() { g.say("cut %s>* proto=raft", []string{"*", some()}[g.below(2)]) },
		func() { g.say("disk %s %s", some(), []string{"full", "ok", "slow=300ms", "slow=1500ms"}[g.below(4)]) },
	}
	upgrades := wire.NewStream(seed, "leases/upgrades")
	for range 1 + g.below(5) {
		if k := int(upgrades.Uint64() % 12); k < len(g.nodes) && g.state[k] == nodeRuns {
			g.say("upgrade %s", g.nodes[k])
			g.run(time.Duration(1+upgrades.Uint64()%40) * time.Millisecond / 2) // the fault meets each phase
		}
		kinds[g.below(len(kinds))]()
		g.run(time.Duration(g.below(4000)) * time.Millisecond)
	}
	if g.below(8) > 0 {
		g.say("check safe")
		return g.b.String()
	}
	g.say("delay *>* 50us..500us")
	g.say("recover")
	g.run(30 * time.Second)
	g.say("expect vip=10.0.0.100 owners=1")
	g.say("check")
	return g.b.String()
}

// quorum is Random for addresses that need a lease, with whatever else may happen to a
// cluster. Leases is the search for two owners of one.
func quorum(seed uint64) string {
	g := &generator{writer: writer{dice: wire.NewStream(seed, "scenario")}, vrid: 51, leases: true,
		store: wire.NewStream(seed, "store"), ears: wire.NewStream(seed, "ears"),
		hand: wire.NewStream(seed, "hand")}
	g.cluster(seed)
	g.faults()
	g.say("stp 0s")
	g.say("recover")
	g.run(30 * time.Second)
	if g.tried { // see recovery
		g.run(time.Minute)
	}
	g.configure(strings.Join(g.nodes, " "), g.conf(g.prio, ""))
	g.run(time.Minute)
	if !g.keep {
		g.say("expect vip=10.0.0.100 owner=%s", g.best(false))
	}
	g.say("expect vip=10.0.0.100 owners=1")
	g.say("check")
	return g.b.String()
}
