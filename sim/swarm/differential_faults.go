package swarm

import (
	"strings"
	"time"
)

// span draws the length of a fault or of a wait. The ranges lie around the two thresholds: fast
// takeover and the master-down interval.
func (g *differential) span() time.Duration {
	return 10*time.Millisecond + g.millis(pick(g, 600*time.Millisecond, 2*g.advert, 4*g.advert, 7*g.advert))
}

// timed draws the length of a fault that ends by itself.
func (g *differential) timed() time.Duration {
	d := g.span()
	g.quiet = max(g.quiet, g.now+d)
	return d
}

// undo reverts a fault after a while, or in one case of three leaves it in place.
func (g *differential) undo(format string, args ...any) bool {
	if g.oneIn(3) {
		return false
	}
	g.wait(g.span())
	g.say(format, args...)
	return true
}

// fault writes one fault. d1, the usual master, is its most likely target.
func (g *differential) fault() {
	i := pick(g, 0, 0, g.below(len(g.nodes)), g.below(len(g.nodes)))
	if g.busy[i] >= g.now || g.state[i] != nodeRuns {
		pick(g, g.portPause, g.linkFlap, g.oneWayCut, g.firewall)(i)
		return
	}
	pick(g, g.powerLoss, g.powerLoss, g.killDaemon, g.killDaemon, g.stopDaemon, g.stall, g.stall, g.stallAll,
		g.portPause, g.portPause, g.portPause, g.hostPause, g.hypervisorPause, g.linkFlap, g.flush,
		g.oneWayCut, g.firewall, g.loss)(i)
}

func (g *differential) end(verb string, i int, state nodeState) {
	g.say("%s %s", verb, g.nodes[i])
	if !g.undo("start %s", g.nodes[i]) {
		g.state[i] = state
	}
}

func (g *differential) powerLoss(i int)  { g.end("crash", i, nodeCrashed) }
func (g *differential) killDaemon(i int) { g.end("kill", i, nodeStopped) }
func (g *differential) stopDaemon(i int) { g.end("stop", i, nodeStopped) }

func (g *differential) stall(i int) {
	if g.oneIn(6) {
		g.say("pause %s", g.nodes[i])
		g.state[i] = nodePaused
		return
	}
	d := g.timed()
	g.say("pause %s %v", g.nodes[i], d)
	g.busy[i] = g.now + d
}

// occupy marks every running director as paused for d and returns their names.
func (g *differential) occupy(d time.Duration) (names []string) {
	for i, name := range g.nodes {
		if g.state[i] == nodeRuns && g.busy[i] < g.now {
			g.busy[i] = g.now + d
			names = append(names, name)
		}
	}
	return names
}

func (g *differential) stallAll(int) {
	d := g.timed()
	for _, name := range g.occupy(d) {
		g.say("pause %s %v", name, d)
	}
}

func (g *differential) hostPause(i int) {
	d := g.timed()
	g.busy[i] = g.now + d
	g.say("host-pause for=%v %s%s", d, pick(g, "", "", "stop-clock "), g.nodes[i])
}

func (g *differential) hypervisorPause(int) {
	d := g.timed()
	g.say("host-pause for=%v %s%s", d, pick(g, "", "", "stop-clock "), strings.Join(g.occupy(d), " "))
}

// card draws the interface argument of a verb.
func (g *differential) card() string {
	if g.group {
		return pick(g, "", " eth1")
	}
	return ""
}

func (g *differential) portPause(i int) { g.say("port-pause %s %v%s", g.nodes[i], g.timed(), g.card()) }

func (g *differential) linkFlap(i int) {
	card := g.card()
	g.say("nic %s down%s", g.nodes[i], card)
	g.undo("nic %s up%s", g.nodes[i], card)
}

func (g *differential) flush(i int) {
	g.say("addr-flush %s %v%s", g.nodes[i], pick(g, 5*time.Millisecond, 100*time.Millisecond, g.timed()),
		g.card())
}

// peerPath draws a direction between director i and another director.
func (g *differential) peerPath(i int) string {
	peer := g.nodes[(i+1+g.below(len(g.nodes)-1))%len(g.nodes)]
	return pick(g, g.nodes[i]+">"+peer, peer+">"+g.nodes[i])
}

func (g *differential) oneWayCut(i int) {
	g.say("cut %s", pick(g, g.peerPath(i), g.peerPath(i), g.nodes[i]+">*", "*>"+g.nodes[i]))
	g.undo("heal")
}

// firewall blocks adverts, the cluster's port, or everything between directors except adverts.
func (g *differential) firewall(i int) {
	node := g.nodes[i]
	switch g.below(5) {
	case 0:
		g.say("filter %s on", node)
		g.undo("filter %s off", node)
		return
	case 1:
		g.say("cut *>%s proto=vrrp", node)
	case 2:
		g.say("cut *>%s %s>* proto=raft", node, node)
	default:
		var paths []string
		for _, peer := range g.nodes {
			if peer != node {
				paths = append(paths, peer+">"+node, node+">"+peer)
			}
		}
		g.say("cut %s proto=%s", strings.Join(paths, " "),
			pick(g, "icmp", "arp", "icmp+raft", "icmp+raft+arp", "vrrp+raft", "vrrp+icmp+raft"))
	}
	g.undo("heal")
}

func (g *differential) loss(i int) {
	node := g.nodes[i]
	g.say("loss %s 1/%d timed", pick(g, g.peerPath(i), node+">* *>"+node), pick(g, 2, 5, 20))
	g.undo("heal")
}
