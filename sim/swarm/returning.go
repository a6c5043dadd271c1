package swarm

import (
	"fmt"
	"strings"
	"time"

	"quorate/sim/wire"
)

// returns writes episodes in which a VIP with release_clients moves, and directors leave and return.
// Invariants S11 and L4 judge what happens to the idle connections of the clients c1 and c2.
type returns struct {
	writer
	nodes []string
	// hasPrimary says that the VIP follows a primary. Otherwise it has the keyword.
	hasPrimary bool
	// lead is the true primary, or else the director with the highest priority.
	lead string
}

// returning generates a pair or three directors, and one to four episodes.
func returning(seed uint64) string {
	g := &returns{writer: writer{dice: wire.NewStream(seed, "returning/scenario")}, lead: "d1"}
	g.nodes, g.hasPrimary = []string{"d1", "d2", "d3"}[:2+g.below(2)], g.below(3) > 0
	fmt.Fprintf(&g.b, "# Random scenario (seed %d). Checks that lost connections end, and no others.\n", seed)
	shuffle := g.oneOf("", " shuffle")
	g.say("world nodes=(%s) client=(c1,c2) seed=%d%s", strings.Join(g.nodes, ","), seed, shuffle)
	g.say("push\n%s", g.conf())
	g.run(7 * time.Second)
	g.say("load c1 10.0.0.100 every=500ms")
	g.say("load c2 10.0.0.100 every=500ms")
	g.run(3 * time.Second)
	episodes := []func(){g.alone, g.alone, g.split, g.reboot, g.powerLoss, g.move, g.unroutedVisit}
	if g.hasPrimary {
		episodes = append(episodes, g.staleVisits, g.silentPrimary, g.silentPrimary,
			g.powerOffAfterPromotion, g.powerOffAfterPromotion)
	}
	for range 1 + g.below(4) {
		if g.below(5) == 0 {
			g.say("loss *>* 1/%d", 5+g.below(20))
		}
		episodes[g.below(len(episodes))]()
		g.say("heal")
		g.rest()
	}
	g.say("recover")
	g.run(30 * time.Second)
	g.say("check")
	return g.b.String()
}

func (g *returns) conf() string {
	marker, keyword, priorities := "", "    release_clients on\n", []int{150, 100, 50}
	if g.hasPrimary {
		marker, keyword = "    primary\n", ""
		priorities[0] = []int{150, 80, 30, 30}[g.below(4)]
	}
	lines := g.oneOf("", "", "    nopreempt\n")
	for k, n := range g.nodes {
		lines += fmt.Sprintf("    @%s priority %d\n", n, priorities[k])
	}
	return fmt.Sprintf("vrrp_script service {\n    script \"/bin/true\"\n    interval 0.5\n%s}\n"+
		"vrrp_instance VI_1 {\n    interface eth0\n    version 3\n    advert_int %s\n"+
		"    virtual_router_id 51\n%s"+
		"    virtual_ipaddress {\n        10.0.0.100\n    }\n    track_script {\n        service\n    }\n}\n"+
		"cluster {\n%s    takeover %s\n}",
		marker, g.oneOf("0.25", "1"), lines, keyword, g.oneOf("vrrp", "witness"))
}

func (g *returns) oneOf(list ...string) string { return list[g.below(len(list))] }

// other draws a director that is not the lead.
func (g *returns) other() string {
	for {
		if n := g.oneOf(g.nodes...); n != g.lead {
			return n
		}
	}
}

// wait lets some seconds pass.
func (g *returns) wait(least, most float64) {
	g.run(time.Duration(least*1000+float64(g.below(int((most-least)*1000)))) * time.Millisecond)
}

// rest mostly gives the cluster the time to settle, after which L4 applies.
func (g *returns) rest() {
	if g.below(3) == 0 {
		g.wait(0.1, 5)
	} else {
		g.wait(15, 17)
	}
}

// outage is sometimes longer than a release tries, and than a silent director's list is usually kept.
func (g *returns) outage() {
	if g.below(8) == 0 {
		g.wait(40, 120)
	} else {
		g.wait(1, 12)
	}
}

// check lets a director's service pass or fail. With a primary, that is a promotion or a demotion.
func (g *returns) check(node string, passes bool) {
	g.say("script %s service exit=%d", node, map[bool]int{true: 0, false: 1}[passes])
}

func (g *returns) cutOff(node, protocol string) {
	g.say("cut %s>* *>%[1]s proto=%s", node, protocol)
}

// alone cuts off a backup's switch, perhaps with a client on it. When it returns, ARP may work first.
func (g *returns) alone() {
	n := g.other()
	if g.hasPrimary {
		g.check(n, true)
	}
	g.say("split {%s}/{*}", n+g.oneOf("", "", " c2"))
	g.outage()
	g.say("heal")
	if g.below(4) > 0 {
		g.cutOff(n, "vrrp")
		g.cutOff(n, "raft")
		g.wait(1, 6)
	}
	if g.hasPrimary {
		g.check(n, false)
	}
}

// split cuts off the lead, which keeps some or none of the clients.
func (g *returns) split() {
	g.say("split {%s}/{*}", g.lead+g.oneOf("", " c1", " c1 c2"))
	if g.hasPrimary && g.below(2) == 0 {
		g.switchOver()
	}
	g.outage()
}

// switchOver promotes another director and demotes the lead, in either order.
func (g *returns) switchOver() {
	from, to := g.lead, g.other()
	steps := []func(){func() { g.check(from, false) }, func() { g.check(to, true) }}
	first := g.below(2)
	steps[first]()
	g.wait(0, 6)
	steps[1-first]()
	g.lead = to
}

// move takes the VIP from the lead. Without a primary, it returns.
func (g *returns) move() {
	if g.hasPrimary {
		g.switchOver()
		return
	}
	verbs := [][2]string{{"script %s service exit=1", "script %s service exit=0"}, {"stop %s", "start %s"},
		{"drain %s try", "undrain %s try"}}[g.below(3)]
	g.say(verbs[0], g.lead)
	g.wait(0.1, 8)
	g.say(verbs[1], g.lead)
}

// unroutedVisit lets the VIP visit a director that cannot reach the clients.
func (g *returns) unroutedVisit() {
	n := g.other()
	g.say("cut %s>c1 %[1]s>c2", n)
	g.check(n, true)
	g.check(g.lead, false)
	g.outage()
	if g.below(2) == 0 { // the VIP stays until the route works again
		g.say("heal")
		g.rest()
	}
	g.check(g.lead, true)
	g.check(n, !g.hasPrimary)
}

func (g *returns) reboot() {
	n := g.oneOf(g.lead, g.lead, g.other())
	g.say("crash %s", n)
	g.wait(0.1, 8)
	g.say("start %s", n)
}

// powerLoss keeps the lead off until the others have settled.
func (g *returns) powerLoss() {
	n := g.lead
	g.say("crash %s", n)
	if g.hasPrimary {
		g.switchOver()
	}
	g.rest()
	g.say("start %s", n)
}

// staleVisits lets a stale primary compete for the VIP several times.
func (g *returns) staleVisits() {
	n := g.other()
	for range 1 + g.below(5) {
		g.check(n, true)
		g.wait(1, 6)
		g.check(n, false)
		g.wait(0.5, 5)
	}
}

// silentPrimary lets a stale primary compete while the true one runs, but says nothing.
func (g *returns) silentPrimary() {
	n := g.other()
	verbs := [][2]string{{"pause %s", "resume %s"}, {"kill %s", "start %s"},
		{"cut %s>* *>%[1]s proto=raft", "mark # the port of %s is open again"}}[g.below(3)]
	steps := []func(){func() { g.say(verbs[0], g.lead) }, func() { g.check(n, true) }}
	first := g.below(2)
	steps[first]()
	g.wait(0, 6)
	steps[1-first]()
	g.outage()
	g.say("heal")
	g.say(verbs[1], g.lead)
	g.wait(0, 3)
	g.check(n, false)
}

// powerOffAfterPromotion fences a former primary whose check still passes.
func (g *returns) powerOffAfterPromotion() {
	from, to := g.lead, g.other()
	g.check(to, true)
	g.wait(3, 8)
	if g.below(3) == 0 {
		g.cutOff(from, "raft")
		g.outage()
	}
	g.say("crash %s", from)
	g.check(from, false)
	g.say("heal")
	g.lead = to
	g.rest()
	g.say("start %s", from)
}
