package swarm

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"quorate/sim/wire"
)

const routedVIP = "198.51.100.10"

// BGP writes a scenario in which a router reaches the VIP by BGP: through all directors or, for one seed in
// five, through the owner of an instance. Random faults come first, during which only the invariants apply.
// After the repair, one seed in four has a drill with exact expectations.
func BGP(seed uint64) string {
	g := &routed{writer: writer{dice: wire.NewStream(seed, "bgp")}}
	g.setUp(seed)
	kinds := []func(int){g.hostFault, g.hostFault, g.workerFault, g.operate, g.partition, g.routerFault, g.blind,
		g.changePool}
	var chosen []func(int)
	for range 2 + g.below(3) {
		chosen = append(chosen, kinds[g.below(len(kinds))])
	}
	for range 2 + g.below(6) {
		chosen[g.below(len(chosen))](g.below(len(g.nodes)))
		g.run(g.someTime())
	}
	switch g.say("recover"); {
	case g.below(4) > 0:
		g.run(8 * time.Second)
	case g.owned:
		g.settle()
		g.drillOwner()
	default:
		g.settle()
		g.drill()
	}
	g.say("check live safe")
	return g.b.String()
}

// routed generates the scenarios of BGP.
type routed struct {
	writer
	nodes   []string
	state   []nodeState
	weights [4]int // of the real servers; -1: not configured
	hold    time.Duration
	restart time.Duration

	owned, bfd, inhibit, shared, twoPorts bool
}

func (g *routed) oneOf(words ...string) string { return words[g.below(len(words))] }

// someTime is as often shorter than connection sync as it is longer than the timers.
func (g *routed) someTime() time.Duration {
	return time.Duration(1+g.below([]int{100, 1500, 5000, 12000}[g.below(4)])) * time.Millisecond
}

func (g *routed) setUp(seed uint64) {
	for i := range []int{2, 3, 3, 3, 4}[g.below(5)] {
		g.nodes, g.state = append(g.nodes, fmt.Sprintf("d%d", i+1)), append(g.state, nodeRuns)
	}
	g.owned, g.bfd, g.inhibit, g.twoPorts = g.below(5) == 0, g.below(2) == 0, g.below(2) == 0, g.below(4) == 0
	g.shared = g.below(4) == 0 && len(g.nodes) > 2
	g.hold, g.restart = time.Duration(3+3*g.below(3))*time.Second, time.Duration(5*g.below(3))*time.Second
	g.weights = [4]int{1, 1 + g.below(3), 1, -1}
	g.say("world nodes=(%s) clients=(c1,r1) real=(rs1,rs2,rs3,rs4) seed=%d%s", strings.Join(g.nodes, ","), seed,
		g.oneOf("", " shuffle"))
	g.say("router r1")
	if last := len(g.nodes) - 1; last > 1 && g.below(4) == 0 { // a director to add later
		g.say("crash %s", g.nodes[last])
		g.state[last] = nodeCrashed
	}
	g.push()
	g.run(4 * time.Second)
	g.say("load c1 %s:80 every=100ms keep", routedVIP)
	if after := g.oneOf("1s", "3s"); !g.owned { // for the rules of several writers
		g.say("reconnect c1 %s", after)
	}
	g.run(3 * time.Second)
}

func (g *routed) push() {
	var b strings.Builder
	line := func(on bool, format string, args ...any) {
		if on {
			fmt.Fprintf(&b, "\n"+format, args...)
		}
	}
	line(g.shared, "global_defs {\n    shared_checks 3\n}")
	line(true, "cluster {\n    dead_interval 0\n    bgp {\n        local_as 65010")
	line(true, "        hold_time %v\n        graceful_restart %v", g.hold.Seconds(), g.restart.Seconds())
	line(g.owned, "        announce VI_1")
	line(!g.owned, "        active_active %s", routedVIP)
	line(true, "        neighbor 10.0.0.202 {\n            remote_as 65000")
	line(g.bfd, "            bfd")
	line(true, "        }\n    }\n}")
	line(g.owned, "vrrp_instance VI_1 {\n    interface eth0\n    virtual_router_id 51")
	for i, name := range g.nodes {
		line(g.owned, "    @%s priority %d", name, 200-20*i)
	}
	line(g.owned, "    track_service {\n        bgp\n    }\n    virtual_ipaddress {\n        %s\n    }\n}", routedVIP)
	const service = "virtual_server %s %d {\n    protocol TCP\n    lb_algo mh\n    mh-port\n    lb_kind DR\n" +
		"    delay_loop 2"
	const server = "    real_server 10.0.0.%d %d {\n        weight %d\n        TCP_CHECK {\n" +
		"            connect_timeout 1\n            retry 0\n            delay_before_retry 1\n        }\n    }"
	line(true, service, routedVIP, 80)
	line(g.inhibit, "    inhibit_on_failure")
	for i, w := range g.weights {
		line(w >= 0, server, 221+i, 80, w)
	}
	line(true, "}")
	line(g.twoPorts, service+"\n"+server+"\n}", routedVIP, 443, 221, 443, 1)
	g.say("push%s", b.String())
}

// hostFault breaks a running director, or brings back a broken one.
func (g *routed) hostFault(i int) {
	name, was := g.nodes[i], g.state[i]
	g.state[i] = nodeRuns
	switch verb := g.oneOf("kill", "stop", "crash", "crash", "pause", "host-pause", "restart"); {
	case was == nodePaused:
		g.say("resume %s", name)
	case was == nodeCrashed:
		g.say("start %s", name)
		g.state[i] = 0 // a new director has no daemon until it reaches the cluster
	case was == nodeStopped:
		g.say("start %s", name)
	case was == 0 || verb == "crash":
		g.say("crash %s", name)
		g.state[i] = nodeCrashed
	case verb == "host-pause":
		d := g.someTime()
		g.say("host-pause for=%v %s%s", d, g.oneOf("", "stop-clock "), name)
		g.run(d)
	default:
		g.say("%s %s", verb, name)
		g.state[i] = map[string]nodeState{"kill": nodeStopped, "stop": nodeStopped, "pause": nodePaused,
			"restart": nodeRuns}[verb]
	}
}

func (g *routed) workerFault(i int) {
	switch {
	case g.state[i] != nodeRuns:
		g.hostFault(i)
	case g.below(3) == 0:
		g.say("upgrade %s", g.nodes[i])
	default:
		g.say("kill-worker %s %s %v", g.nodes[i], g.oneOf("checker", "bgp"), g.someTime())
	}
}

// operate drains or undrains one director, or all that follow it too.
func (g *routed) operate(i int) {
	verb := g.oneOf("drain", "drain", "undrain")
	for _, name := range g.nodes[i:max(i+1, g.below(2)*len(g.nodes))] {
		g.say("%s %s try", verb, name)
	}
}

func (g *routed) partition(i int) {
	g.say("%s", strings.ReplaceAll(g.oneOf("heal", "split {D}/{*}", "cut *>* proto=raft", "cut D>* *>D proto=raft",
		"cut D>* proto=raft", "cut D>r1 r1>D", "cut D>r1", "cut r1>D", "nic D down", "port-pause D 700ms",
		"loss *>* 1/10 proto=raft", "dup *>* 1/5"), "D", g.nodes[i]))
}

func (g *routed) routerFault(i int) {
	if g.below(5) == 0 {
		g.say("crash r1")
		g.run(g.someTime())
		g.say("start r1")
		return
	}
	g.say("bgp %s %s", g.oneOf("r1", g.nodes[i], g.nodes[i]), g.oneOf("up", "down", "down", "down flap=1500ms"))
}

// blind cuts one director or all off from one real server or all.
func (g *routed) blind(i int) {
	g.say("cut %s", strings.ReplaceAll(g.oneOf("D>rs1", allServers, allServers), "D",
		g.oneOf("*", g.nodes[i], g.nodes[i])))
}

const allServers = "D>rs1 D>rs2 D>rs3 D>rs4"

// changePool adds, removes, drains or reweights a real server, or lets one fail or recover.
func (g *routed) changePool(int) {
	if g.below(2) == 0 {
		g.say("server rs%d %s", 1+g.below(3), g.oneOf("refuse", "down", "up", "refuse flap=3s"))
		return
	}
	g.weights[1+g.below(3)] = g.below(4) - 1
	g.push()
}

func (g *routed) settle() {
	for _, name := range g.nodes {
		g.say("undrain %s try", name)
	}
	g.run(20 * time.Second)
	if g.owned {
		g.via("", "d1")
	} else {
		g.via("", g.nodes...)
	}
	g.say("check live safe")
}

func (g *routed) via(condition string, nodes ...string) {
	g.say("%s", strings.TrimSpace(fmt.Sprintf("expect via=(%s) %s", strings.Join(nodes, ","), condition)))
}

// shift expects the router to move to other next hops in time.
func (g *routed) shift(within time.Duration, nodes ...string) {
	g.run(within + time.Second)
	g.via(fmt.Sprint("within=", within), nodes...)
}

// steady expects the router to keep its next hops.
func (g *routed) steady(d time.Duration, nodes ...string) {
	g.run(d)
	g.via("unchanged", nodes...)
}

// replaceWorkers does something to a director that must withdraw nothing.
func (g *routed) replaceWorkers(name string) {
	if g.restart == 0 {
		g.say("kill-worker %s checker 1s", name)
		return
	}
	g.say(g.oneOf("upgrade %s", "kill-worker %s bgp 1s", "kill-worker %s checker 1s"), name)
}

// drill does one thing to a healthy active-active cluster.
func (g *routed) drill() {
	const atOnce = 100 * time.Millisecond
	i := g.below(len(g.nodes))
	name, others := g.nodes[i], slices.Delete(slices.Clone(g.nodes), i, i+1)
	switch g.below(9) {
	case 0:
		g.replaceWorkers(name)
		g.steady(4*time.Second, g.nodes...)
	case 1:
		g.say("drain %s", name)
		g.shift(atOnce, others...)
		g.run(5 * time.Second)
		g.say("expect event=route.withdrawn node=%s count=1", name)
		if g.bfd { // the drained director is the last resort
			g.say("cut %s>r1 r1>%s", strings.Join(others, ">r1 "), strings.Join(others, " r1>"))
			g.shift(500*time.Millisecond, name)
		}
	case 2:
		g.say("stop %s", name)
		g.shift(atOnce, others...)
	case 3:
		g.say("%s %s", g.oneOf("crash", "pause"), name)
		if g.bfd {
			g.shift(400*time.Millisecond, others...)
		} else {
			g.shift(g.hold+atOnce, others...)
		}
	case 4:
		g.say("cut *>* proto=raft")
		g.steady(7*time.Second, g.nodes...)
	case 5:
		g.say("cut %s", strings.ReplaceAll(allServers, "D", "*"))
		g.shift(8*time.Second, g.nodes...)
	case 6:
		g.say("cut %s", strings.ReplaceAll(allServers, "D", name))
		g.shift(7*time.Second, others...) // a shared check takes 3 s to fail, and 3 s to count as overruled
		g.say("reconnect c1 1h")
		g.run(3 * time.Second)
		g.say("heal")
		g.shift(10*time.Second, g.nodes...)
		g.say("expect connections lost=0")
	case 7:
		g.say("kill-worker %s checker 1m", name)
		g.shift(8*time.Second+atOnce, others...)
	default:
		g.drillService(name, others)
	}
}

// drillService takes rs1, which is all that the second service has, from all directors or from one.
func (g *routed) drillService(name string, others []string) {
	if !g.twoPorts || g.below(2) == 0 {
		g.say("server rs1 refuse")
		g.steady(10*time.Second, g.nodes...)
		return
	}
	g.say("cut %s>rs1", name)
	g.shift(14*time.Second, others...)
}

// drillOwner does one thing to the owner of an announced instance.
func (g *routed) drillOwner() {
	switch g.below(5) {
	case 0:
		g.replaceWorkers("d1")
		g.steady(4*time.Second, "d1")
	case 1: // the successor outbids the route that the router still has
		g.say("crash d1")
		g.shift(4*time.Second, "d2")
		if len(g.nodes) > 2 {
			g.say("crash d2")
			g.shift(4*time.Second, "d3")
		}
	case 2:
		g.say("drain d1")
		g.shift(2*time.Second, "d2")
	case 3:
		g.say("bgp d1 down")
		g.shift(10*time.Second, "d2") // 5 s of isolation, a second to notice, and the master-down interval
	default:
		g.say("bgp r1 down")
		g.run(10 * time.Second)
		g.say("expect owner=d1 within=1ms")
	}
}
