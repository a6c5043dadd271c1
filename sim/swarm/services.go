package swarm

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"quorate/sim/wire"
)

// balanced is the part of a random scenario that has real servers: two of them behind the first
// VIP, and a client of its own, c2, that opens connections.
type balanced struct {
	on      bool
	algo    string
	retry   int
	delay   int // delay_loop, s
	weights [2]int
	extra   string // options of the virtual server
	sorry   bool   // it has a sorry server
	shared  int    // so many directors check each real server; 0: each for itself
	churn   bool   // the long-lived connections are closed and reopened during the faults
	brief   bool   // the timeouts are briefTimeout, so that outages outlast them
}

const briefTimeout = 60 * time.Second

// services draws them, for a fifth of all seeds, from a stream of its own. Another twelfth has
// shared checks: that takes a cluster of three.
func (g *generator) services(seed uint64) {
	dice := wire.NewStream(seed, "services")
	b := &g.lvs
	b.on = dice.Below(5) == 0
	if more := wire.NewStream(seed, "shared"); more.Below(12) == 0 {
		b.on, b.shared = true, 2+int(more.Below(2))
	}
	if !b.on {
		return
	}
	b.sorry = wire.NewStream(seed, "sorry").Below(3) == 0
	b.churn, b.brief = wire.NewStream(seed, "churn").Below(3) > 0, wire.NewStream(seed, "brief").Below(2) == 0
	b.algo = []string{"rr", "wrr", "wlc", "sh"}[dice.Below(4)]
	b.retry, b.delay = 1+int(dice.Below(3)), 1+int(dice.Below(4))
	for i := range b.weights {
		b.weights[i] = 1 + int(dice.Below(4))
	}
	b.extra = []string{"", "", "    alpha\n", "    inhibit_on_failure\n",
		"    persistence_timeout 5\n"}[dice.Below(5)]
}

// others are all hosts but the directors.
func (g *generator) others() []string {
	if g.held() {
		return []string{"c1", "c2", "c3", "rs1", "rs2"}
	}
	if g.lvs.on {
		return []string{"c1", "c2", "rs1", "rs2"}
	}
	return []string{"c1"}
}

// held says that c3 has connections open, which directors that are a cluster share.
func (g *generator) held() bool { return g.lvs.on && g.pushy }

// hasQuorum reports whether the directors that were not left broken are a majority.
func (g *generator) hasQuorum() bool { return 2*len(g.outs) < len(g.nodes) }

// survive claims that they have lost none, unless too few directors are left to be a cluster.
func (g *generator) survive() {
	if g.held() && g.hasQuorum() && !g.corrupts {
		g.say("expect connections lost=0")
	}
}

// back has a failed owner take its addresses again. It has nothing in its kernel, and must not cost
// anybody a connection, even if it hears of them late. One of priority 255 does not wait for them.
func (g *generator) back(verb string) {
	if !g.held() || g.owner || !strings.HasPrefix(verb, "crash") {
		return
	}
	if g.lvs.brief && !g.corrupts { // in a pair, the shared table's clock is stopped meanwhile
		g.run(briefTimeout + 30*time.Second)
		g.say("start %s", g.best(false))
		g.run(40 * time.Second)
		g.say("expect connections lost=0")
		g.say("check live")
		return
	}
	g.say("cut *>%s proto=raft", g.best(false))
	g.say("start %s", g.best(false))
	g.run(10 * time.Second)
	g.survive()
	g.say("heal")
	g.run(40 * time.Second)
	if g.hasQuorum() {
		g.say("expect vip=10.0.0.100 owner=%s", g.best(false))
	} else { // it cannot get the connections, so it must not preempt
		g.say("expect event=vrrp.master count=0")
	}
	g.survive()
	g.say("check live")
}

// late has an owner tell of connections that have been closed since: it is cut off while it does,
// and so are the clients from it, who say good-bye to the next owner.
func (g *generator) late() {
	if !g.held() || len(g.nodes) < 3 {
		return
	}
	g.say("recover")
	g.run(time.Minute)
	g.say("cut *>@10.0.0.100 proto=raft")
	g.say("crash c3")
	g.say("start c3") // which opens all its connections anew
	g.run(400 * time.Millisecond)
	g.say("split {@10.0.0.100}/{*}")
	g.say("server rs1 hang")
	g.say("server rs2 hang")
	g.run(30 * time.Second) // they have no patience for more
	g.say("heal")
	g.run(10 * time.Second)
	g.say("check live")
}

// lonely restarts the owner of a pair while the other director is off the network and connections close.
func (g *generator) lonely() {
	owner := g.best(false)
	if !g.held() || !g.lvs.churn || len(g.nodes) != 2 || g.keep || strings.Contains(owner, "|") {
		return
	}
	other := g.nodes[1-slices.Index(g.nodes, owner)]
	g.say("recover")
	g.run(time.Minute)
	g.say("nic %s down", other)
	g.say("reconnect c3 2s")
	g.run(5 * time.Second)
	g.say("stop %s", owner)
	g.run(time.Second)
	g.say("start %s", owner)
	g.run(15 * time.Second)
	g.say("reconnect c3 1h")
	g.say("recover")
	g.run(40 * time.Second)
	g.say("check live")
}

// world is what the verb world says of them.
func (g *generator) world() string {
	if g.held() {
		return "client=(c1,c2,c3) real=(rs1,rs2)"
	}
	if g.lvs.on {
		return "client=(c1,c2) real=(rs1,rs2)"
	}
	return "client=c1"
}

func (b *balanced) conf() string {
	if !b.on {
		return ""
	}
	var c strings.Builder
	if b.shared > 0 {
		fmt.Fprintf(&c, "global_defs {\n    shared_checks %d\n}\n", b.shared)
	}
	if b.brief {
		fmt.Fprintf(&c, "global_defs {\n    lvs_timeouts tcp %.0f\n}\n", briefTimeout.Seconds())
	}
	fmt.Fprintf(&c, "virtual_server 10.0.0.100 80 {\n    protocol TCP\n    lb_kind DR\n    lb_algo %s\n    delay_loop %d\n    retry %d\n    delay_before_retry 1\n%s",
		b.algo, b.delay, b.retry, b.extra)
	if b.sorry {
		c.WriteString("    sorry_server 10.0.0.230 80\n")
	}
	for i, w := range b.weights {
		fmt.Fprintf(&c, "    real_server 10.0.0.%d 80 {\n        weight %d\n        TCP_CHECK {\n            connect_timeout 1\n        }\n    }\n", 221+i, w)
	}
	c.WriteString("}\n")
	return c.String()
}

// serverFault hurts a real server, or the way to it.
func (g *generator) serverFault() {
	rs := fmt.Sprintf("rs%d", 1+g.below(2))
	switch g.below(6) {
	case 0, 1:
		g.say("server %s refuse", rs)
	case 2:
		g.say("server %s %s", rs, []string{"up", "down", "hang"}[g.below(3)])
	case 3:
		g.say("server %s refuse flap=%ds", rs, 1+g.below(4))
	case 4:
		g.say("cut %s>%s", g.nodes[g.below(len(g.nodes))], rs)
	case 5:
		g.say("server rs1 refuse")
		g.say("server rs2 refuse")
	}
}

// serviceReload gives a node a file with other weights, other checks, or without the service.
func (g *generator) serviceReload() {
	i := g.pick(nodeRuns)
	if i < 0 {
		return
	}
	was := g.lvs
	switch g.below(3) {
	case 0:
		g.lvs.weights[g.below(2)] = 1 + g.below(9)
	case 1:
		g.lvs.retry, g.lvs.delay = 1+g.below(3), 1+g.below(4)
	case 2:
		g.lvs.on = false
	}
	conf := g.conf(g.prio, "")
	g.lvs = was
	g.configure(g.nodes[i], conf)
}

// serviceClaims must hold when everything has been repaired for a while: every server is in every
// working director's table.
func (g *generator) serviceClaims() {
	if !g.lvs.on {
		return
	}
	for i, w := range g.lvs.weights {
		g.weighs(i+1, fmt.Sprint(w), "")
	}
}

// weighs claims the weight of a real server on every director that is not broken for ever.
func (g *generator) weighs(server int, weight, within string) {
	for i, n := range g.nodes {
		if !slices.Contains(g.outs, i) {
			g.say("expect server=rs%d weight=%s node=%s%s", server, weight, n, within)
		}
	}
}

// serverGone is one clean failure of a real server: found out in the time its check needs, and not
// a moment before.
func (g *generator) serverGone() {
	b := g.lvs
	if !b.on {
		return
	}
	// A probe may have succeeded just now, so that it takes a delay_loop and all retries; and a
	// refused one takes no time.
	bound := time.Duration(b.delay+b.retry) * time.Second
	want := "none"
	if strings.Contains(b.extra, "inhibit") {
		want = "0"
	}
	g.say("server rs1 refuse")
	g.run(time.Duration(b.retry)*time.Second - 100*time.Millisecond)
	g.say("expect event=check.down count=0")
	g.run(bound)
	g.weighs(1, want, fmt.Sprintf(" within=%v", bound+200*time.Millisecond))
	if b.extra == "" || strings.Contains(b.extra, "alpha") {
		g.say("mark")
		g.run(2 * time.Second)
		g.say("expect client=c2 lost=0")
	}
	g.say("server rs1 up")
	g.run(time.Duration(b.delay+b.retry)*time.Second + time.Second)
	g.serviceClaims()
	g.say("check live")
}
