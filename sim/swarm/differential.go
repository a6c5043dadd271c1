package swarm

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"quorate/sim/wire"
)

// Differential writes a short scenario that ends with "expect never-worse": a small world with
// default settings, and one to three faults. Half of the scenarios have a single fault, because
// there nothing is left to chance and no gain can hide a loss.
func Differential(seed uint64) string {
	g := &differential{generator: generator{writer: writer{dice: wire.NewStream(seed, "differential")}}}
	g.drawWorld()
	fmt.Fprintf(&g.b, "# Random scenario (seed %d). Checks that quorate is no worse than plain VRRP.\n",
		seed)
	g.start(seed)
	for i := range pick(g, 1, 1, 1, 2, 2, 3) {
		if i > 0 {
			g.wait(g.span())
		}
		g.fault()
	}
	g.wait(max(g.quiet-g.now, 0) + pick[time.Duration](g, 5, 5, 5, 9)*g.advert)
	g.say("expect never-worse")
	return g.b.String()
}

// differential is the generator's state for Differential.
type differential struct {
	generator
	cluster, balancer, notify, unicast, checks bool
	// now is the scenario's time, quiet the instant at which the last timed fault ends.
	now, quiet time.Duration
	// busy is, per director, the instant until which a timed pause keeps it from running commands.
	busy []time.Duration
}

func pick[T any](g *differential, choices ...T) T { return choices[g.below(len(choices))] }

func (g *differential) oneIn(n int) bool { return g.below(n) == 0 }

func (g *differential) millis(below time.Duration) time.Duration {
	return time.Duration(g.below(int(below.Milliseconds()))) * time.Millisecond
}

func (g *differential) wait(d time.Duration) {
	g.now += d
	g.run(d)
}

func (g *differential) drawWorld() {
	g.nodes = []string{"d1", "d2"}
	if g.cluster = !g.oneIn(4); g.cluster && g.oneIn(2) {
		g.nodes = append(g.nodes, "d3")
	}
	g.prio = pick(g, []int{150, 100, 50}, []int{150, 100, 50}, []int{101, 100, 99}, []int{100, 100, 100},
		[]int{250, 20, 200})
	g.busy = make([]time.Duration, len(g.nodes))
	for range g.nodes {
		g.state = append(g.state, nodeRuns)
	}
	// Most balancers qualify for fast takeover: no notify scripts and no nopreempt.
	g.balancer = g.oneIn(3)
	if !g.balancer || g.oneIn(5) {
		g.notify, g.keep = !g.oneIn(3), g.oneIn(4)
	}
	g.checks = g.balancer && g.oneIn(4)
	g.unicast = g.oneIn(4)
	switch g.below(10) {
	case 0:
		g.group = true
	case 1:
		g.two = true
	case 2, 3:
		if !g.balancer { // simulated services are IPv4
			g.six = onlyIPv6
		}
	}
	g.advert = time.Second
	if g.v3 = g.six == onlyIPv6 || g.oneIn(3); g.v3 {
		g.advert = pick(g, time.Second, time.Second, 500*time.Millisecond, 200*time.Millisecond)
	}
}

// start builds the world, waits for a master, and starts the clients.
func (g *differential) start(seed uint64) {
	// A fixed delay makes frames that both runs send arrive at the same instants.
	world := fmt.Sprintf("world nodes=(%s) client=c1 delay=200us seed=%d", strings.Join(g.nodes, ","), seed)
	if g.balancer {
		world += " real=(rs1,rs2)"
	}
	if g.group {
		world += " lans=2"
	}
	if g.six == onlyIPv6 {
		world += " nets6=(2001:db8::/64)"
	}
	if g.oneIn(10) {
		world += " unfenced=(" + strings.Join(g.nodes, ",") + ")"
	}
	g.say("%s", world)
	if g.cluster {
		g.say("push\n%s", g.file())
	} else {
		g.say("conf %s\n%s", strings.Join(g.nodes, " "), g.file())
	}
	if g.oneIn(4) {
		g.say("arp-proxy on")
	}
	if g.oneIn(2) {
		g.say("arp-cache c1 4h")
	}
	if g.oneIn(10) {
		g.say("stp %v", pick(g, time.Second, 4*time.Second))
	}
	// A new master repeats its announcement after 5 s. Faults come before and after that.
	g.wait(4*g.advert + 500*time.Millisecond + g.millis(7*time.Second))
	for _, vip := range g.vips() {
		g.say("load c1 %s every=40ms", vip)
	}
	if g.balancer {
		g.say("load c1 10.0.0.100:80 keep every=%v", pick(g, 50*time.Millisecond, 100*time.Millisecond))
	}
	g.wait(100*time.Millisecond + g.millis(time.Second))
}

func (g *differential) vips() []string {
	switch {
	case g.six == onlyIPv6:
		return []string{"2001:db8::100"}
	case g.group:
		return []string{"10.0.0.100", "10.0.1.101"}
	case g.two:
		return []string{"10.0.0.100", "10.0.0.101"}
	}
	return []string{"10.0.0.100"}
}

// file writes a keepalived.conf without any of quorate's own keywords.
func (g *differential) file() string {
	var c strings.Builder
	if g.group {
		c.WriteString("vrrp_sync_group G {\n    group {\n        VI_1\n        VI_2\n    }\n")
		if g.notify {
			c.WriteString("    notify /bin/true\n")
		}
		c.WriteString("}\n")
	}
	for i, vip := range g.vips() {
		g.instance(&c, i, vip)
	}
	if g.balancer {
		c.WriteString("virtual_server 10.0.0.100 80 {\n    protocol TCP\n    lb_algo rr\n    lb_kind DR\n")
		for _, addr := range []string{"10.0.0.221", "10.0.0.222"} {
			fmt.Fprintf(&c, "    real_server %s 80 {\n", addr)
			if g.checks {
				c.WriteString("        TCP_CHECK {\n            connect_timeout 3\n        }\n")
			}
			c.WriteString("    }\n")
		}
		c.WriteString("}\n")
	}
	return strings.TrimSpace(c.String())
}

func (g *differential) instance(c *strings.Builder, index int, vip string) {
	lan, prio := 0, slices.Clone(g.prio[:len(g.nodes)])
	if g.group {
		lan = index
	} else if index > 0 {
		slices.Reverse(prio)
	}
	fmt.Fprintf(c, "vrrp_instance VI_%d {\n    interface eth%d\n    virtual_router_id %d\n    advert_int %g\n",
		index+1, lan, 51+index, g.advert.Seconds())
	if g.v3 {
		c.WriteString("    version 3\n")
	}
	for i, n := range g.nodes {
		fmt.Fprintf(c, "    @%s priority %d\n", n, prio[i])
	}
	if g.keep {
		c.WriteString("    nopreempt\n")
	}
	if g.notify {
		c.WriteString("    notify /bin/true\n    notify_master_rx_lower_pri /bin/true\n")
	}
	if g.unicast {
		c.WriteString("    unicast_peer {\n")
		for i, n := range g.nodes {
			if g.six == onlyIPv6 {
				fmt.Fprintf(c, "        @^%s %v\n", n, wire.MAC{2, 0, 0, 0, 0, byte(i + 1)}.LinkLocal())
			} else {
				fmt.Fprintf(c, "        @^%s 10.0.%d.%d\n", n, lan, i+1)
			}
		}
		c.WriteString("    }\n")
	}
	if g.six == onlyIPv6 {
		vip = "fe80::51\n        " + vip
	}
	fmt.Fprintf(c, "    virtual_ipaddress {\n        %s\n    }\n}\n", vip)
}
