package swarm

import (
	"fmt"
	"strings"
	"time"

	"quorate/sim/wire"
)

// blocked writes a scenario in which directors come back from blocked ports, and none of them may preempt at
// once.
type blocked struct {
	*generator
	// preempts says that the best director takes the VIP back after preempt_delay.
	preempts bool
	leased   bool
	// coldWinner is the director with the best priority or address.
	coldWinner string
}

// blockedPorts generates a scenario for S12. Where the outcome is certain, it also checks the owner and the
// client.
func blockedPorts(seed uint64) string {
	g := blocked{generator: &generator{writer: writer{dice: wire.NewStream(seed, "returning/scenario")}}}
	g.nodes = []string{"d1", "d2", "d3"}[:2+g.below(2)]
	fmt.Fprintf(&g.b, "# Random scenario (seed %d). Checks that a director that returns does no harm.\n",
		seed)
	const ranked = "@d1 priority 150\n    @d2 priority 100\n    @d3 priority 50\n    "
	world := fmt.Sprintf("world nodes=(%s) client=c1 seed=%d%s", strings.Join(g.nodes, ","), seed,
		[]string{"", " shuffle"}[g.below(2)])
	if g.below(6) == 0 {
		g.balancer(world, ranked)
		return g.b.String()
	}
	g.say("%s", world)
	kind := g.below(6)
	if g.preempts, g.coldWinner = kind == 0, "d1"; kind == 1 {
		g.coldWinner = g.nodes[len(g.nodes)-1]
	}
	election := []string{ranked + "preempt_delay 20", "priority 100", ranked + "nopreempt"}[min(kind, 2)]
	election += fmt.Sprintf("\n    advert_int %s%s", []string{"0.5", "1", "1"}[g.below(3)],
		[]string{"", "\n    lower_prio_no_advert true"}[g.below(4)/3])
	more := ""
	if g.leased = len(g.nodes) == 3 && g.below(4) == 0; g.leased {
		more = "cluster {\n    takeover quorum\n}"
	} else if g.below(4) == 0 {
		more = instance(2, election) +
			"vrrp_sync_group G {\n    group {\n        VI_1\n        VI_2\n    }\n}"
	}
	g.say("push\n%s%s%s", serviceScript, instance(1, election), more)
	g.run(6 * time.Second)
	g.say("load c1 10.0.0.100 every=100ms")
	g.run(8 * time.Second)
	kinds := []func(){g.bootBlocked, g.plugBlocked, g.switchReboots,
		g.withoutMulticast, g.deafOwner, g.cutOff, g.lossyReturn, g.coldStart}
	if g.leased { // the other faults can cost the quorum
		kinds = kinds[:2]
	}
	for range 1 + g.below(4) {
		kinds[g.below(len(kinds))]()
		g.say("recover")
		g.run(g.between(30*time.Second, 32*time.Second))
	}
	g.say("check")
	return g.b.String()
}

const serviceScript = "vrrp_script service {\n    script \"/bin/true\"\n}\n"

func instance(n int, election string) string {
	return fmt.Sprintf("vrrp_instance VI_%d {\n    interface eth0\n    version 3\n"+
		"    virtual_router_id 5%[1]d\n    %s\n"+
		"    virtual_ipaddress {\n        10.0.0.%d\n    }\n    track_script {\n        service\n    }\n}\n",
		n, election, 99+n)
}

// balancer checks that the best director syncs the connections before it takes the VIP back.
func (g blocked) balancer(world, election string) {
	g.say("%s real=(rs1)", world)
	g.say("push\n%s%svirtual_server 10.0.0.100 80 {\n    protocol TCP\n    lb_kind DR\n"+
		"    real_server 10.0.0.221 80 {\n    }\n}", serviceScript, instance(1, election))
	g.run(g.between(6*time.Second, 7*time.Second))
	block := g.between(12*time.Second, 30*time.Second)
	steps := [][2]string{{"crash d1", "start d1"}, {"nic d1 down", "nic d1 up"}}[g.below(2)]
	g.say("%s", steps[0])
	g.run(5 * time.Second)
	g.say("stp %v", block)
	g.say("%s", steps[1])
	g.run(6 * time.Second)
	g.say("load c1 10.0.0.100:80 keep every=200ms")
	g.run(block + 20*time.Second)
	g.say("expect owner=d1")
	g.say("expect connections lost=0")
	g.say("check")
}

func (g blocked) between(least, most time.Duration) time.Duration {
	return least + time.Duration(g.below(int((most-least)/time.Millisecond)))*time.Millisecond
}

func (g blocked) some() string { return g.nodes[g.below(len(g.nodes))] }

// opens runs until a blocked port opens, and on. Multicast may take longer than the rest, in either
// direction.
func (g blocked) opens(node string, in time.Duration) {
	g.run(in - 100*time.Millisecond)
	if lag := []string{"", "", "%[1]s>* *>%[1]s", "*>%s", "%s>*"}[g.below(5)]; lag != "" {
		g.say("cut "+lag+" proto=vrrp", node)
	}
	g.say("mark")
	g.run(4 * time.Second)
	g.say("check safe")
	g.say("expect client=c1 outage<=1.1s")
	g.say("expect event=vrrp.master count=0")
	g.say("heal")
	g.run(5 * time.Second)
	g.say("expect event=vrrp.master count=0")
	g.say("expect client=c1 outage<=100ms")
	g.say("expect owners=1 vip=10.0.0.100")
	g.say("expect event=vrrp.backup node=%s reason=higher-priority count=0", node)
}

func (g blocked) behindSTP(down, up string) {
	node, block := g.some(), g.between(12*time.Second, 30*time.Second)
	g.say(down, node)
	g.run(g.between(5*time.Second, 10*time.Second))
	g.say("stp %v", block)
	g.say(up, node)
	g.opens(node, block)
	g.say("stp 0s")
}

func (g blocked) bootBlocked() { g.behindSTP("crash %s", "start %s") }

func (g blocked) plugBlocked() { g.behindSTP("nic %s down", "nic %s up") }

// cutOff keeps the carrier, so the priorities decide when it ends.
func (g blocked) cutOff() {
	g.say("port-pause %s %v", g.some(), g.between(time.Second, 20*time.Second))
	g.run(27 * time.Second)
	g.say("expect owners=1 vip=10.0.0.100")
}

func (g blocked) lossyReturn() {
	g.say("loss *>* 1/%d", 3+g.below(8))
	g.say("port-pause %s %v", g.some(), g.between(8*time.Second, 15*time.Second))
	g.run(25 * time.Second)
}

// switchReboots takes the carrier from all ports, blocks them, and opens them within a few seconds.
// The owner keeps the VIP.
func (g blocked) switchReboots() {
	block := g.between(10*time.Second, 20*time.Second)
	spread := []time.Duration{time.Second / 4, 6 * time.Second}[g.below(2)]
	node := g.some()
	for _, exit := range []int{1, 0} { // the others hand the VIP to it
		for _, other := range g.nodes {
			if other != node {
				g.say("script %s service exit=%d", other, exit)
			}
		}
		g.run(7 * time.Second)
	}
	for _, node := range g.nodes {
		g.say("nic %s down", node)
	}
	g.run(5 * time.Second)
	for _, node := range g.nodes {
		g.say("nic %s up", node)
		g.say("port-pause %s %v", node, block+g.between(0, spread))
	}
	g.run(block + spread + 3*time.Second)
	if !g.preempts {
		g.say("expect owner=%s vip=10.0.0.100", node)
	}
}

// coldStart boots all directors behind blocked ports. None has served, and one must keep the VIP when they
// open.
func (g blocked) coldStart() {
	all, block := strings.Join(g.nodes, " "), g.between(8*time.Second, 12*time.Second)
	g.say("crash %s", all)
	g.say("start %s", all)
	for _, node := range g.nodes {
		g.say("port-pause %s %v", node, block)
	}
	g.run(block + time.Second)
	for range 10 {
		g.run(300 * time.Millisecond)
		g.say("expect owner=%s vip=10.0.0.100", g.coldWinner)
	}
}

// withoutMulticast has a director boot or leave FAULT while the switch drops all adverts.
func (g blocked) withoutMulticast() {
	node := g.some()
	steps := [][2]string{{"crash %s", "start %s"}, {"stop %s", "start %s"},
		{"script %s service exit=1", "script %s service exit=0"}}[g.below(3)]
	g.say(steps[0], node)
	g.run(g.between(6*time.Second, 8*time.Second))
	g.say("cut *>* proto=vrrp")
	g.run(8 * time.Second)
	g.say(steps[1], node)
	g.run(10 * time.Second)
	if g.say("check safe"); !g.preempts {
		g.say("expect event=vrrp.master count=0")
	}
}

// deafOwner is a wrong verdict of isolation: the adverts arrive, so no backup may react to their low
// priority.
func (g blocked) deafOwner() {
	g.say("cut *>@10.0.0.100 proto=arp")
	g.run(g.between(5*time.Second, 40*time.Second))
	if !g.preempts {
		g.say("expect event=vrrp.master count=0")
	}
}
