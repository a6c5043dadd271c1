package swarm

import (
	"fmt"
	"strings"
	"time"

	"quorate/sim/wire"
)

// stalls writes a scenario in which the store's leader is stalled again and again, among lost messages
// and restarts. L1 requires every member to be current within 10 s of each pause in the faults.
//
// A scenario cannot name the leader, so it stalls the directors in random order until each has had many turns.
func stalls(seed uint64) string {
	g := &generator{writer: writer{dice: wire.NewStream(seed, "stalls/scenario")}, vrid: 51, advert: time.Second}
	for i := range []int{2, 3, 3, 3, 3, 4, 5}[g.below(7)] {
		g.nodes = append(g.nodes, fmt.Sprintf("d%d", i+1))
		g.prio, g.state = append(g.prio, 150-20*i), append(g.state, nodeRuns)
	}
	fmt.Fprintf(&g.b, "# Random scenario (seed %d). Tests the store under repeated stalls.\n", seed)
	g.say("world nodes=(%s) client=c1 seed=%d%s", strings.Join(g.nodes, ","), seed, []string{"", " shuffle"}[g.below(2)])
	g.say("push\n%s", g.conf(g.prio, ""))
	g.run(5 * time.Second)
	some := func() string { return g.nodes[g.below(len(g.nodes))] }
	upTo := func(ms int) time.Duration { return time.Duration(g.below(ms)) * time.Millisecond }
	for range 30 + g.below(30) {
		switch g.below(16) {
		case 0:
			g.say("loss *>* 1/%d proto=raft", 2+g.below(3))
		case 1:
			g.say("cut %s>* proto=raft", some())
		case 2:
			g.say("cut *>%s proto=raft", some())
		case 3:
			g.quickRestart()
		}
		node := some()
		g.say("pause %s", node)
		g.run(time.Second + upTo(9000))
		g.put(g.below(2))
		g.say("resume %s", node)
		g.run(upTo(1500))
		g.heal()
		g.run([]time.Duration{upTo(3000), 11 * time.Second}[g.below(2)])
	}
	g.put(1)
	g.run(15 * time.Second)
	g.say("check live")
	return g.b.String()
}
