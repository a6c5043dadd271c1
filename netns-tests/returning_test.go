package netnstests

import (
	"net"
	"os"
	"strings"
	"testing"
	"time"
)

const (
	noPreempt = " nopreempt\n"
	// returnWatch covers the lag of multicast, a master-down interval and the second announcement.
	returnWatch = 6 * time.Second
	// isolatedAfter is how long a blocked director needs to take over.
	isolatedAfter = 6 * time.Second
)

// patientSite returns a pair with more lines in each instance. It adds them once d1 has the VIPs, because
// they would let chance decide the first election.
func patientSite(t *testing.T, instance string) *waitingSite {
	s := queuedWaitingSite(t, waitingConf{}, onRaft)
	s.begin()
	s.conf.instance = instance
	s.push()
	s.comesToPrint(15*time.Second, "d2", "status", "generation 2 on 2/2")
	return s
}

// block makes a director's switch port drop all frames. The link keeps its carrier, as under spanning tree.
func (s *waitingSite) block(directors ...string) {
	var matches []string
	for _, d := range directors {
		matches = append(matches, "iifname "+d, "oifname "+d)
	}
	s.drops(matches...)
}

// unplug takes the directors' carrier, until they have given up the VIPs.
func (s *waitingSite) unplug(directors ...string) {
	for _, d := range directors {
		s.check(s.lab.Host(d).Link(false))
	}
	for _, d := range directors {
		s.leaves(d)
	}
}

// replug gives the carrier back on blocked ports.
func (s *waitingSite) replug(directors ...string) {
	s.block(directors...)
	for _, d := range directors {
		s.check(s.lab.Host(d).Link(true))
	}
}

// keeps opens a blocked port, and checks that the owner and its connections stay. The clients use them
// meanwhile.
func (s *waitingSite) keeps(owner, returning string, conns []net.Conn, open func()) {
	s.Helper()
	open()
	for end := time.Now().Add(returnWatch); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		for _, a := range waitingVIPs {
			if !s.hasVIP(owner, a) {
				s.Fatalf("%s has lost %v", owner, a)
			}
		}
		s.survive(returning+"'s return", conns, owner)
	}
	s.leaves(returning)
	s.wait(localPort, owner)
}

// A director that no host could reach leaves the VIPs to the one that has served.
func TestReturningDirector(t *testing.T) {
	t.Parallel()
	// d1 has the higher priority, and boots while its port is blocked.
	boots := func(t *testing.T, instance string) (*waitingSite, []net.Conn) {
		s := patientSite(t, instance)
		s.powerOff("d1")
		s.arrives("d2")
		conns := s.wait(localPort, "d2")
		s.block("d1")
		s.boot("d1")
		s.startDaemon("d1")
		s.arrives("d1")
		s.comesToPrint(5*time.Second, "d1", "status", "no host answers d1 on eth0")
		time.Sleep(2 * time.Second)
		return s, conns
	}
	t.Run("boot", func(t *testing.T) {
		s, conns := boots(t, noPreempt)
		s.keeps("d2", "d1", conns, func() { s.drops() })
		s.comesToPrint(15*time.Second, "d1", "status", "HEALTHY")
		s.comesToPrint(5*time.Second, "d2", "why", "no host answered d1")
	})
	t.Run("member-without-instances", func(t *testing.T) {
		s := queuedWaitingSite(t, waitingConf{}, onRaft)
		s.file.directors = []string{"d1", "d2", "d3"}
		s.boot("d3")
		s.conf.without, s.conf.scripts = "d3", "@d3 virtual_server 192.168.2.250 80 {\n@d3 protocol TCP\n@d3 }\n"
		s.formCluster()
		s.push()
		s.arrives("d1")
		s.conf.instance = noPreempt
		s.push()
		s.comesToPrint(15*time.Second, "d2", "status", "generation 2 on 3/3")
		s.unplug("d1")
		s.arrives("d2")
		conns := s.wait(localPort, "d2")
		s.replug("d1")
		s.arrives("d1")
		time.Sleep(isolatedAfter - 3*time.Second)
		s.keeps("d2", "d1", conns, func() { s.drops() })
	})
	t.Run("late-multicast", func(t *testing.T) {
		s, conns := boots(t, noPreempt)
		time.Sleep(5 * time.Second) // garp_master_delay
		s.keeps("d2", "d1", conns, func() { s.drops("meta l4proto 112") })
		s.keeps("d2", "d1", conns, func() { s.drops() })
	})
	t.Run("replugged-owner", func(t *testing.T) {
		s := patientSite(t, " preempt_delay 12\n")
		s.unplug("d1")
		s.arrives("d2")
		conns := s.wait(localPort, "d2")
		s.replug("d1")
		s.arrives("d1")
		time.Sleep(isolatedAfter - 3*time.Second)
		s.keeps("d2", "d1", conns, func() { s.drops() })
		s.arrives("d1") // the ordinary rules apply again
	})
	t.Run("switch-reboots", func(t *testing.T) {
		s := patientSite(t, noPreempt)
		s.stopDaemon("d1")
		s.arrives("d2")
		s.startDaemon("d1")
		conns := s.wait(localPort, "d2")
		s.comesToPrint(15*time.Second, "d2", "status", "HEALTHY")
		s.unplug("d1", "d2")
		s.replug("d1", "d2")
		s.arrives("d1")
		time.Sleep(isolatedAfter)
		s.block("d2") // the port of d1 opens first
		time.Sleep(3 * time.Second)
		s.keeps("d2", "d1", conns, func() { s.drops() })
	})
}

// A director that starts or leaves FAULT behind a switch without multicast asks the members for the owner.
func TestNoSecondOwnerWithoutMulticast(t *testing.T) {
	s := patientSite(t, noPreempt)
	s.stopDaemon("d1")
	s.arrives("d2")
	conns := s.wait(localPort, "d2")
	s.drops("meta l4proto 112")
	staysBackup := func(after string) {
		for end := time.Now().Add(returnWatch); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
			if s.hasVIP("d1", waitingVIPs[0]) || s.hasVIP("d1", waitingVIPs[1]) {
				t.Fatalf("d1 has become a second owner after %s", after)
			}
		}
		s.survive(after, conns, "d2")
	}
	s.startDaemon("d1")
	staysBackup("its start")
	s.check(s.lab.Host("d1").Link(false))
	time.Sleep(time.Second)
	s.check(s.lab.Host("d1").Link(true))
	staysBackup("a fault")
	for _, command := range []string{"status", "doctor"} {
		if out := s.tryCtl("d1", command).out; !strings.Contains(out, "unicast_peer") {
			t.Errorf("%s does not mention unicast_peer:\n%s", command, out)
		}
	}
}

// After a member's silence, the owner sends segments to its own sockets. They must not make those hold the
// interface.
func TestInterfaceGoesAfterReview(t *testing.T) {
	s := queuedWaitingSite(t, waitingConf{cluster: releaseOn}, onRaft)
	s.begin()
	s.wait(localPort, "d1")
	time.Sleep(knownAfter)
	s.block("d2")
	s.arrives("d2")
	s.drops()
	s.leaves("d2")
	s.comesToPrint(15*time.Second, "d1", "status", "HEALTHY")
	time.Sleep(2 * knownAfter)
	deleted := make(chan error, 1)
	go func() { deleted <- s.lab.Host("d1").Command(s.ctx, "ip", "link", "delete", "eth0").Run() }()
	select {
	case err := <-deleted:
		s.check(err)
	case <-time.After(5 * time.Second * patience):
		t.Error("the interface cannot be deleted while the connections are open")
	}
}

// A command works soon after a cut that was too short to end the members' connections.
func TestMembersAnswerAfterShortCut(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat("/proc/sys/net/ipv4/tcp_rto_max_ms"); err != nil {
		t.Skip("it needs Linux 6.15")
	}
	w := newWorld(t, pair...)
	w.formServing(w.write("site.conf", siteConf(false, pair...)), pair...)
	w.comesToBeHealthy(pair...)
	w.drops("iifname d1", "oifname d1")
	end := time.Now().Add(4400 * time.Millisecond)
	w.tryCtl("d1", "status") // leaves a request unacknowledged
	time.Sleep(time.Until(end))
	w.drops()
	time.Sleep(time.Second)
	if out := w.tryCtl("d1", "status").out; strings.Contains(out, "unreachable") {
		t.Errorf("d2 does not answer after the cut:\n%s", out)
	}
}
