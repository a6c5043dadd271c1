package netnstests

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"quorate/config"
	"quorate/internal/harness/testenv"
)

// A realCut is a row of sim.TestCuts on real IPVS. d1 owns the VIP before and after it.
type realCut struct {
	name       string
	make, heal string // scripts for the switch
	servers    int    // how many of its four real servers d1 has in service at the end of the cut
	d2Owns     bool   // d2 takes the VIP meanwhile
}

func outOfBridge(bridge string, ports ...string) (unplug, plug string) {
	for _, p := range ports {
		unplug += "ip link set " + p + " nomaster; "
		plug += "ip link set " + p + " master " + bridge + "; "
	}
	return unplug, plug
}

// realCuts returns the distinct rows. CI runs the first two.
func realCuts() []realCut {
	servers, serversBack := outOfBridge("inner", "in-rs1", "in-rs2")
	d1Inside, d1InsideBack := outOfBridge("inner", "in-d1")
	d1, d1Back := outOfBridge("lan", "d1")
	d2, d2Back := outOfBridge("lan", "d2")
	const isolate = "for p in in-d1 in-rs1; do bridge link set dev $p isolated %s; done"
	return []realCut{
		{"the real servers' switch restarts", servers, serversBack, 0, false},
		{"the trunk between two switches fails",
			d2 + "ip link add other type bridge; ip link set other up; for p in in-d2 in-rs2; do ip link set $p master other; done",
			d2Back + "for p in in-d2 in-rs2; do ip link set $p master inner; done; ip link del other", 2, true},
		{"the owner is cut off, and keeps its carrier", d1 + d1Inside, d1Back + d1InsideBack, 0, true},
		{"only the owner misses a real server", fmt.Sprintf(isolate, "on"), fmt.Sprintf(isolate, "off"), 2, false},
		{"the real servers lose their carrier", "ip link set in-rs1 down; ip link set in-rs2 down",
			"ip link set in-rs1 up; ip link set in-rs2 up", 0, false},
	}
}

// newCutSite has the checks of a usual site in a soak, and quicker ones otherwise.
func newCutSite(t *testing.T) *twoArmed {
	s := newTwoArmed(t)
	delay, timeout := 2, 1
	if testenv.Soak() {
		delay, timeout = 6, 3
	}
	s.delay = time.Duration(delay) * time.Second
	s.conf = strings.NewReplacer("DELAY", fmt.Sprint("delay_loop ", delay), "TCP_CHECK {",
		fmt.Sprint("TCP_CHECK {\nconnect_timeout ", timeout)).Replace(string(readFile(t, "testdata/two-armed.conf")))
	return s
}

// openPatient adds connections whose clients keep sending, and wait a minute for each answer.
func (s *twoArmed) openPatient(ctx context.Context) {
	for _, port := range []uint16{80, 83} {
		client := s.clientOf(netip.AddrPortFrom(vip, port))
		client.Timeout = time.Minute
		conns, err := client.OpenMany(s.ctx, 4)
		s.check(err)
		s.Cleanup(conns.Close)
		s.held = append(s.held, conns...)
		for _, c := range conns {
			go c.Keep(ctx, time.Second)
		}
	}
}

// playCut holds a cut until the owner's checks have failed, and for two more intervals.
func (s *twoArmed) playCut(c realCut, clustered bool) {
	ctx, stop := context.WithCancel(s.ctx)
	defer stop()
	s.open()
	if s.openPatient(ctx); clustered {
		s.shared(len(s.held), pair...)
	} else {
		time.Sleep(3 * time.Second)
	}
	s.inSwitch(c.make)
	if c.d2Owns {
		s.owned(30*time.Second, "d2", vip, "d2")
	}
	s.awaitServers("d1", c.servers)
	time.Sleep(2 * s.delay)
	s.inSwitch(c.heal)
	s.awaitServers("d1", 4)
	s.owned(60*time.Second, "d1", vip, pair...)
	if s.survive(c.name); clustered {
		s.shared(len(s.held), pair...)
		s.comesToPrint(20*time.Second, "d1", "sync verify", "exit 0\n")
	}
	stop()
	s.held.Close()
	s.held = nil
}

// Idle and patient clients keep their connections when the directors cannot reach the real servers, or each other.
func TestCutsOnIPVS(t *testing.T) {
	if !inGuest(t) {
		return
	}
	s := newCutSite(t)
	s.startCluster()
	for _, c := range realCuts()[:2] {
		s.playCut(c, true)
	}
}

// The other cuts, for a cluster, and all of them for standalone directors. keepalived's losses are logged.
func TestOtherCutsOnIPVS(t *testing.T) {
	if !inGuest(t) {
		return
	}
	s := newCutSite(t)
	s.startCluster()
	for _, c := range realCuts()[2:] {
		s.playCut(c, true)
	}
	file := s.write("keepalived.conf", "global_defs {\n lvs_sync_daemon eth0 OUTSIDE\n}\n"+s.conf)
	keepalived, _ := testenv.Find("keepalived")
	for _, s.peer = range []bool{false, true} {
		for _, d := range pair {
			s.reboot(d)
		}
		for _, d := range pair {
			if s.peer {
				s.start(d, keepalived, "-n", "-l", "-f", file, "-i", d)
			} else {
				s.alone(d)
			}
		}
		s.owned(60*time.Second, "d1", vip, pair...)
		s.awaitServers("d1", 4)
		for _, c := range realCuts() {
			s.playCut(c, false)
			if s.peer { // after a split brain, keepalived may announce only one instance of its sync group again
				for _, host := range []string{"client", "rs1", "rs2"} {
					s.sh(host, "ip neighbour flush all")
				}
			}
		}
	}
}

// A director that boots behind a blocked cluster port has no connections, so it leaves the VIP with the owner.
func TestBootWithBlockedClusterPort(t *testing.T) {
	if !inGuest(t) {
		return
	}
	s := newCutSite(t)
	s.startCluster()
	s.open()
	s.shared(len(s.held), pair...)
	s.reboot("d1")
	s.owned(30*time.Second, "d2", vip, pair...)
	const rules = "ip rule %s ipproto tcp dport 8377 blackhole; ip rule %[1]s ipproto tcp sport 8377 blackhole"
	s.script("d1", fmt.Sprintf(rules, "add"))
	s.startClusterd("d1")
	s.steady(config.FlowsWait+15*time.Second, "d2", vip, pair...)
	s.comesToPrint(20*time.Second, "d1", "status", "stays owner for now", "connection sync")
	s.survive("the cluster port is blocked")
	s.script("d1", fmt.Sprintf(rules, "del"))
	s.owned(60*time.Second, "d1", vip, pair...)
	s.survive("the cluster port is open")
}
