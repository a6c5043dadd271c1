package netnstests

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

// fault is a row of the differential test.
type fault struct {
	name   string
	before func(g *group) // prepares the group; not measured
	play   func(g *group)

	short       []string // the setups that make test plays
	inGuest     bool     // the whole table plays it on real IPVS too
	silentOwner bool     // fast takeover must end it within fastLimit
}

// faults is the table. A stalled director's processes are stopped while its kernel runs. A paused
// port passes nothing and keeps its carrier. A paused VM has both.
func faults() []fault {
	const ms, s = time.Millisecond, time.Second
	in := func(setups ...string) []string { return setups }
	powerLoss := func(g *group) { g.powerOff("d1") }
	kill := func(g *group) { g.killAll("d1") }
	alone := func(g *group) {
		g.powerOff(g.directors[1:]...)
		time.Sleep(3 * s)
	}
	reload := func(g *group) { g.flushAddresses("d1", 0) }
	return []fault{
		{name: "idle", play: func(g *group) { g.at(10 * s) }},
		{name: "power-loss", short: in("notify", "fast", "ipvs"), inGuest: true, silentOwner: true, play: powerLoss},
		{name: "power-loss-behind-arp-proxy", short: in("fast"), silentOwner: true, play: powerLoss,
			before: func(g *group) { g.tap.answerARP() }},
		{name: "power-loss-and-boot", play: func(g *group) { g.powerOff("d1"); g.at(5 * s); g.boot("d1", g.kind) }},
		{name: "link-flap", inGuest: true, play: func(g *group) { g.link("d1", false); g.at(s); g.link("d1", true) }},
		{name: "link-recreated", play: func(g *group) {
			g.must(g.lab.Host("d1").RecreateLink())
			if g.setup.ipv6 {
				g.must(g.lab.Host("d1").AddAddress("eth0", g.prefix(g.hostAddr("d1"))))
			}
		}},
		{name: "upgrade", inGuest: true, play: (*group).upgrade},
		{name: "owner-killed", play: kill},
		{name: "vrrp-process-killed", play: func(g *group) {
			pid := slices.Max(g.pids["d1"]) // keepalived's only child
			if g.kind != kindKeepalived {
				pid = g.worker("d1", "vrrp", nil)
			}
			g.signal(killSignal, pid)
		}},
		{name: "owner-hung", short: in("fast"), play: func(g *group) { g.send(syscall.SIGSTOP, "d1") }},

		{name: "owner-port-paused-0.3s", short: in("fast"), inGuest: true, play: portPause(300*ms, "d1")},
		{name: "owner-port-paused-0.5s", short: in("fast6"), inGuest: true, play: portPause(500*ms, "d1")},
		{name: "owner-port-paused-1s", inGuest: true, play: portPause(s, "d1")},
		{name: "owner-port-paused-2s", inGuest: true, play: portPause(2*s, "d1")},
		{name: "owner-port-paused-5s", inGuest: true, play: portPause(5*s, "d1")},
		{name: "backup-port-paused-1s", inGuest: true, play: portPause(s, "d2")},
		{name: "backup-port-paused-5s", play: portPause(5*s, "d2")},
		// An active-backup bond with miimon 100 passes nothing for up to two of its checks.
		{name: "bond-failover", inGuest: true, play: portPause(200*ms, "d1")},
		{name: "spanning-tree-2s", inGuest: true, play: portPause(2*s, "d1", "d2", "d3")},
		{name: "spanning-tree-5s", play: portPause(5*s, "d1", "d2", "d3")},
		{name: "spanning-tree-after-flap", play: func(g *group) {
			g.link("d1", false)
			g.forward(false, "d1")
			g.at(500 * ms)
			g.link("d1", true)
			g.at(5 * s)
			g.forward(true, "d1")
		}},

		{name: "owner-stalled-0.3s", short: in("nopreempt"), play: stall(300*ms, "d1")},
		{name: "owner-stalled-0.5s", inGuest: true, play: stall(500*ms, "d1")},
		{name: "owner-stalled-2s", inGuest: true, play: stall(2*s, "d1")},
		{name: "owner-stalled-5s", short: in("notify"), play: stall(5*s, "d1")},
		{name: "owner-stalled-2s-without-arp", play: stall(2*s, "d1"),
			before: func(g *group) { g.dropBetweenDirectors("ether type arp") }},
		{name: "backup-stalled-5s", play: stall(5*s, "d2")},
		{name: "all-stalled-0.5s", play: stall(500*ms, "d1", "d2", "d3")},
		{name: "all-stalled-2s", inGuest: true, play: stall(2*s, "d1", "d2", "d3")},
		{name: "all-stalled-10s", play: stall(10*s, "d1", "d2", "d3")},
		{name: "last-director-stalled-2s", before: alone, play: stall(2*s, "d1")},
		{name: "last-director-stalled-10s", before: alone, play: stall(10*s, "d1")},
		{name: "last-director-killed", short: in("plain"), before: alone, play: kill},

		{name: "vm-paused-0.5s", inGuest: true, play: vmPause(500*ms, "d1")},
		{name: "vm-paused-2s", inGuest: true, play: vmPause(2*s, "d1")},
		{name: "vm-paused-5s", play: vmPause(5*s, "d1")},
		{name: "hypervisor-paused-2s", inGuest: true, play: vmPause(2*s, "d1", "d2", "d3")},
		{name: "hypervisor-paused-5s", play: vmPause(5*s, "d1", "d2", "d3")},

		{name: "address-flush", short: in("plain"), play: func(g *group) { g.flushAddresses("d1", 100*ms) }},
		{name: "networkctl-reload", play: reload},
		{name: "networkctl-reload-after-takeover", play: reload, before: func(g *group) {
			if !g.setup.nopreempt {
				g.link("d1", false)
				g.owned(10*s, "d2", g.vip, g.directors[1:]...)
				g.link("d1", true)
				time.Sleep(s)
				g.owned(20*s, "d1", g.vip, g.directors...)
			}
		}},
		{name: "vip-deleted", play: func(g *group) { g.must(g.lab.Host("d1").DeleteAddress("eth0", g.prefix(g.vip))) }},
		{name: "boot-with-truncated-state", before: alone, play: func(g *group) {
			g.powerOff("d1")
			if g.kind == kindCluster {
				g.must(os.Truncate(filepath.Join(g.stateDir("d1"), "node.json"), 0))
			}
			g.at(s)
			g.boot("d1", g.kind)
			g.at(2 * s)
		}},

		{name: "nft-flush-ruleset", play: func(g *group) { g.command("d1", "nft flush ruleset") }},
		{name: "nft-save-and-reload", short: in("plain"), play: func(g *group) {
			g.command("d1", "nft list ruleset >boot.nft && nft flush ruleset && nft -f boot.nft")
		}},
		{name: "nft-save-and-boot", play: func(g *group) { g.rebootWithSavedRuleset(g.kind) }},
		{name: "nft-save-and-boot-keepalived", play: func(g *group) { g.rebootWithSavedRuleset(kindKeepalived) }},
		{name: "backup-firewall-closed", play: firewall("d2", "iifname eth0 drop")},
		{name: "backup-firewall-drops-vrrp", play: firewall("d2", "meta l4proto 112 drop")},
		{name: "owner-firewall-drops-peer-pings", play: firewall("d1",
			"ip saddr 192.168.2.208/29 icmp type echo-request drop")},

		// Loss follows a fixed pattern, so that every contender loses the same adverts.
		{name: "half-lost-between-directors", short: in("fast"), play: func(g *group) {
			const half = " numgen inc mod 2 == 0"
			g.dropBetweenDirectors("meta l4proto 112"+half, "meta l4proto != 112"+half, "ether type arp"+half)
			g.at(3 * s)
		}},
		{name: "arp-policer", play: func(g *group) {
			g.dropBetweenDirectors("ether type arp limit rate over 15/second")
			g.at(3 * s)
		}},
	}
}

// wakeInterval separates the directors that resume from a common stall, the owner first. If they
// resumed together, the scheduler would decide whether a backup takes over.
const wakeInterval = 50 * time.Millisecond

func portPause(d time.Duration, hosts ...string) func(*group) {
	return func(g *group) {
		g.forward(false, hosts...)
		g.at(d)
		g.forward(true, hosts...)
	}
}

func stall(d time.Duration, hosts ...string) func(*group) {
	return func(g *group) {
		g.send(syscall.SIGSTOP, hosts...)
		g.resume(d, hosts)
	}
}

func vmPause(d time.Duration, hosts ...string) func(*group) {
	return func(g *group) {
		g.send(syscall.SIGSTOP, hosts...)
		g.forward(false, hosts...)
		g.at(d)
		g.forward(true, hosts...)
		g.resume(d, hosts)
	}
}

// firewall applies an input rule on a director for eight seconds.
func firewall(host, rule string) func(*group) {
	return func(g *group) {
		g.nft(host, "table inet firewall {\nchain input {\ntype filter hook input priority 0\n"+rule+"\n}\n}\n")
		g.stepDone()
		g.at(8 * time.Second)
		g.nft(host, "delete table inet firewall\n")
		g.stepDone()
	}
}

func (g *group) resume(offset time.Duration, hosts []string) {
	for i, h := range hosts {
		g.at(offset + time.Duration(i)*wakeInterval)
		g.send(syscall.SIGCONT, h)
	}
}

// send signals all processes of the directors, children first.
func (g *group) send(sig syscall.Signal, hosts ...string) {
	for _, h := range hosts {
		for _, pid := range slices.Backward(g.pids[h]) {
			g.signal(sig, pid)
		}
	}
	g.stepDone()
}

// killAll stops the processes first, so that none reacts to the death of another.
func (g *group) killAll(host string) {
	g.send(syscall.SIGSTOP, host)
	g.kill(host)
}

// forward blocks or unblocks the switch ports of those hosts that the group has.
func (g *group) forward(on bool, hosts ...string) {
	for _, h := range hosts {
		if slices.Contains(g.directors, h) {
			g.must(g.lab.Host(h).Forward(on))
		}
	}
	g.stepDone()
}

func (g *group) link(host string, up bool) {
	g.must(g.lab.Host(host).Link(up))
	g.stepDone()
}

func (g *group) powerOff(hosts ...string) {
	for _, h := range hosts {
		g.send(syscall.SIGSTOP, h)
		g.link(h, false)
		g.kill(h)
	}
}

// boot resets what a director loses with its power, loads its saved ruleset and starts a daemon.
func (g *group) boot(host string, kind daemonKind) {
	_ = g.lab.Host(host).DeleteAddress("eth0", g.prefix(g.vip)) // a backup does not have it
	g.must(os.RemoveAll(g.runDir(host)))
	g.command(host, "rm -f /run/*.pid; nft flush ruleset && if [ -e boot.nft ]; then nft -f boot.nft; fi")
	if g.setup.ipv6 {
		_ = g.lab.Host(host).AddAddress("eth0", g.prefix(g.hostAddr(host))) // it may have survived
	}
	g.link(host, true)
	g.startAs(kind, host)
}

// rebootWithSavedRuleset saves the ruleset of a killed owner after its successor has announced the
// VIP, and boots the owner with that ruleset.
func (g *group) rebootWithSavedRuleset(kind daemonKind) {
	g.killAll("d1")
	g.at(5 * time.Second)
	g.link("d1", false)
	g.command("d1", "nft list ruleset >boot.nft")
	g.boot("d1", kind)
	g.at(7 * time.Second)
}

// upgrade replaces the owner's daemon in the least disruptive way that it offers.
func (g *group) upgrade() {
	if g.kind == kindKeepalived {
		g.signal(termSignal, g.pids["d1"][0])
		g.eventually(5*time.Second, "keepalived ends", func() string {
			if len(g.running("d1", "keepalived")) > 0 {
				return "it runs"
			}
			return ""
		})
		g.startDaemon("d1")
		return
	}
	g.command("d1", program(g, "clusterd")+" --upgrade --run-dir "+g.runDir("d1"))
}

// flushAddresses removes a director's global addresses and restores its own after a delay.
func (g *group) flushAddresses(host string, delay time.Duration) {
	h, own := g.lab.Host(host), g.prefix(g.hostAddr(host))
	g.must(h.DeleteAddress("eth0", own))
	_ = h.DeleteAddress("eth0", g.prefix(g.vip)) // a secondary address goes with the primary one
	g.stepDone()
	g.at(delay)
	g.must(h.AddAddress("eth0", own))
	g.stepDone()
}

// command runs a shell command on a director. Its failure is part of the outcome.
func (g *group) command(host, script string) {
	cmd := g.lab.Host(host).Command(g.ctx, "sh", "-c", script)
	cmd.Dir = g.dir
	if out, err := cmd.CombinedOutput(); err != nil {
		g.refused = fmt.Errorf("on %s: %s: %w: %s", host, script, err, out)
	}
}

// dropBetweenDirectors makes the switch drop matching frames, with separate rules for each direction.
func (g *group) dropBetweenDirectors(matches ...string) {
	var rules []string
	for _, from := range g.directors {
		for _, to := range g.directors {
			for _, match := range matches {
				rules = append(rules, fmt.Sprintf("iifname %s oifname %s %s", from, to, match))
			}
		}
	}
	g.drops(rules...)
	g.stepDone()
}
