package netnstests

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorate/sim/netns"
)

// daemonKind is the software that a group of directors runs.
type daemonKind string

const (
	kindCluster    daemonKind = "cluster"
	kindStandalone daemonKind = "standalone"
	kindKeepalived daemonKind = "keepalived"
)

// contender is a column of the result table.
type contender struct {
	kind daemonKind
	size int
}

func (c contender) String() string { return fmt.Sprintf("%s of %d", c.kind, c.size) }

var contenders = []contender{{kindCluster, 2}, {kindCluster, 3}, {kindStandalone, 2},
	{kindKeepalived, 2}, {kindKeepalived, 3}}

// setup describes the configuration file that all contenders of a trial run.
type setup struct {
	name      string
	allPhases bool // the whole table plays it at every phase, not at one per fault

	notify, unicast, nopreempt, ipv6 bool
	// virtualServer turns fast takeover on in a cluster. Without ipvs nothing forwards connections,
	// so the client only pings.
	virtualServer, ipvs bool
	nat                 bool // instead of direct routing
}

var (
	setups = []setup{
		{name: "plain", allPhases: true},
		{name: "notify", allPhases: true, notify: true},
		{name: "fast", allPhases: true, virtualServer: true},
		{name: "nopreempt", notify: true, nopreempt: true, unicast: true},
		{name: "fast6", virtualServer: true, ipv6: true},
	}
	ipvsSetup = setup{name: "ipvs", virtualServer: true, ipvs: true}
)

const (
	// settleTime covers the second block of announcements and the longer timeout that backups grant
	// a new owner. Both would hide the effect of a fault.
	settleTime = 12 * time.Second
	// watchTime is how long the client goes on after the last step of a fault.
	watchTime = 7 * time.Second
)

// group is one contender on its own segment. d1 has the highest priority and is the first owner.
type group struct {
	*world
	contender
	setup      setup
	directors  []string
	vip        netip.Addr
	tap        *segmentTap
	ownedSince time.Time

	// State of the fault that is being played.
	pids    map[string][]int
	began   time.Time
	offset  time.Duration // of the current step
	late    time.Duration // the longest delay of a step
	refused error
}

// newGroup returns once d1 owns the VIP.
func newGroup(t *testing.T, c contender, s setup) *group {
	g := &group{contender: c, setup: s, directors: []string{"d1", "d2", "d3"}[:c.size], vip: vip}
	hosts := append([]string{"client"}, g.directors...)
	if s.virtualServer {
		hosts = append(hosts, "rs1")
	}
	g.world = openWorld(t, netns.Options{IPv6: s.ipv6}, hosts...)
	g.must(g.stop()) // recording every ping of every lab costs too much
	if s.ipv6 {
		g.vip = netip.MustParseAddr("fd02::240")
		for _, h := range hosts {
			g.must(g.lab.Host(h).AddAddress("eth0", g.prefix(g.hostAddr(h))))
		}
		time.Sleep(3 * time.Second) // duplicate address detection
	}
	g.tap = newSegmentTap(g)
	g.serve()
	conf := g.write("keepalived.conf", g.config())
	if c.kind == kindCluster {
		g.formServing(conf, g.directors...)
	} else {
		g.startServing(g.vip, g.startDaemon, g.directors...)
	}
	g.owned(30*time.Second, "d1", g.vip, g.directors...)
	g.ownedSince = time.Now()
	return g
}

func (g *group) must(err error) {
	g.Helper()
	if err != nil {
		g.Fatalf("%v: %v", g.contender, err)
	}
}

// hostAddr is a host's own address in the family of the VIP.
func (g *group) hostAddr(host string) netip.Addr {
	a := g.lab.Host(host).Addr()
	if g.setup.ipv6 {
		return netip.MustParseAddr(fmt.Sprintf("fd02::%d", a.As4()[3]))
	}
	return a
}

func (g *group) prefix(a netip.Addr) string {
	if a.Is6() {
		return a.String() + "/64"
	}
	return a.String() + "/24"
}

// serve starts a web server on the real server, or else on every director.
func (g *group) serve() {
	hosts := g.directors
	if g.setup.virtualServer {
		hosts = []string{"rs1"}
	}
	if g.setup.ipvs && !g.setup.nat {
		g.direct("rs1")
	}
	for _, h := range hosts {
		g.web(h)
	}
}

func (g *group) config() string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line("global_defs {\nscript_user root\n}")
	line("vrrp_instance VI_1 {\nstate BACKUP\ninterface eth0\nvirtual_router_id 51\nadvert_int 1")
	line("virtual_ipaddress {\n%s\n}", g.prefix(g.vip))
	if g.setup.nopreempt {
		line("nopreempt")
	}
	script := g.write("notify", "#!/bin/sh\necho \"$1 $2\" >>"+g.scriptLog()+"\n")
	g.must(os.Chmod(script, 0o755))
	for _, d := range g.directors {
		line("@%s priority %d", d, priorities[d])
		if g.setup.notify {
			for _, event := range []string{"master", "backup", "fault", "stop", "master_rx_lower_pri"} {
				line(`@%s notify_%s "%s %[1]s notify_%[2]s"`, d, event, script)
			}
		}
	}
	if g.setup.unicast {
		line("unicast_peer {")
		for _, d := range g.directors {
			line("@^%s %s", d, g.hostAddr(d))
		}
		line("}")
	}
	line("}")
	if g.setup.virtualServer {
		method := "DR"
		if g.setup.nat {
			method = "NAT"
		}
		line("virtual_server %s 80 {\nlb_algo rr\nlb_kind %s\nprotocol TCP\nreal_server %s 80 {\n}\n}",
			g.vip, method, g.hostAddr("rs1"))
	}
	return b.String()
}

func (g *group) scriptLog() string { return filepath.Join(g.dir, "notified") }

// startDaemon starts the group's software on a director and does not wait for it.
func (g *group) startDaemon(host string) { g.startAs(g.kind, host) }

func (g *group) startAs(kind daemonKind, host string) {
	args := []string{"-n", "-l", "-D", "-f", filepath.Join(g.dir, "keepalived.conf"), "-i", host}
	if !g.setup.ipvs {
		args = append(args, "-P")
	}
	switch kind {
	case kindCluster:
		g.startClusterd(host)
	case kindStandalone:
		g.start(host, program(g, "clusterd"), append(args, "--run-dir", g.runDir(host))...)
	case kindKeepalived:
		g.start(host, "keepalived", args...)
	}
}

// play injects a fault at a phase of this group's own advert timer and measures what it costs.
func (g *group) play(f fault, phase time.Duration) outcome {
	time.Sleep(time.Until(g.ownedSince.Add(settleTime)))
	g.findProcesses()
	if f.before != nil {
		f.before(g)
	}
	client := startClient(g)
	defer client.stop()
	g.began = g.tap.nextAdvert("d1").Add(phase)
	g.must(os.WriteFile(g.scriptLog(), nil, 0o644))
	g.at(0)
	f.play(g)
	end := g.began.Add(g.offset + watchTime)
	time.Sleep(time.Until(end))

	o := outcome{refused: g.refused, scripts: map[string]int{}}
	for line := range strings.Lines(string(readFile(g, g.scriptLog()))) {
		o.scripts[strings.TrimSpace(line)]++
	}
	client.measure(&o, g.began, end)
	g.tap.measure(&o, g.began, end)
	o.noise = max(o.noise, g.late)
	return o
}

// findProcesses lists the directors' processes in advance, so that signals are sent without delay.
func (g *group) findProcesses() {
	g.pids = map[string][]int{}
	for _, d := range g.directors {
		list, err := g.lab.Host(d).Processes()
		g.must(err)
		for _, p := range list {
			g.pids[d] = append(g.pids[d], p.PID)
		}
	}
}

// at waits until the given time after the start of the fault.
func (g *group) at(offset time.Duration) {
	g.offset = offset
	time.Sleep(time.Until(g.began.Add(offset)))
}

// stepDone records how long after its scheduled time a step of the fault took effect.
func (g *group) stepDone() {
	if !g.began.IsZero() {
		g.late = max(g.late, time.Since(g.began.Add(g.offset)))
	}
}
