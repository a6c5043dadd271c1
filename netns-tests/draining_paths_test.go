package netnstests

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"
)

// stallNoticed bounds the time for which old connections hang while the new owner is heard.
const stallNoticed = 8 * time.Second

// drainWithClients drains d1 while it has connections, and returns once those have had an answer through d2.
func (s drainingSite) drainWithClients() (old []net.Conn, drain <-chan result) {
	s.Helper()
	old = s.wait(localPort, "d1")
	drain = s.drain("d1")
	s.servesNew("d2")
	s.survive("a drain", old, "d1")
	return old, drain
}

// ask sends a request on each connection, and does not wait for the answer.
func (s drainingSite) ask(conns []net.Conn) {
	for _, c := range conns {
		_ = c.SetDeadline(time.Time{})
		_, err := c.Write([]byte("GET / HTTP/1.1\r\nHost: lab\r\n\r\n"))
		s.check(err)
	}
}

// failWithin is haveErrors, and logs the time.
func (s drainingSite) failWithin(limit time.Duration, conns []net.Conn) {
	s.Helper()
	began := time.Now()
	s.haveErrors(limit, conns)
	s.Logf("%d clients had an error within %v", len(conns), time.Since(began).Round(100*time.Millisecond))
}

// dropOnSwitch drops the frames that match any of some nftables expressions.
func (s drainingSite) dropOnSwitch(matches ...string) {
	rules := ""
	for _, m := range matches {
		rules += m + " drop; "
	}
	s.onSwitch("nft 'table bridge lossy { chain forward { type filter hook forward priority 0; " + rules + "}; }'")
}

// A drain ends if its connections make no progress, and only then.
func TestDrainIsJudgedByItsConnections(t *testing.T) {
	t.Parallel()
	begin := func(t *testing.T) (drainingSite, []net.Conn, <-chan result) {
		s := newDrainingSite(t, waitingConf{cluster: drainFor(120)})
		s.begin()
		old, drain := s.drainWithClients()
		return s, old, drain
	}
	t.Run("replies are lost", func(t *testing.T) {
		s, old, drain := begin(t)
		s.dropOnSwitch(fmt.Sprintf("ether saddr %s tcp sport %d", s.mac("d1"), localPort))
		s.ask(old[:2]) // one for each VIP; the others stay idle
		s.failWithin(stallNoticed, old)
		s.returns(drain, "made no progress")
		s.comesToPrint(5*time.Second, "d2", "events", "made no progress")
		s.tidy()
	})
	t.Run("directors are blocked", func(t *testing.T) {
		s, old, _ := begin(t)
		// Only adverts and neighbour discovery pass, so d2 keeps the VIPs, and finds that d1 is up.
		s.nft("d1", fmt.Sprintf("table inet blocked { chain input { type filter hook input priority 0;"+
			" ether saddr %s meta l4proto { tcp, udp } drop; }; }", s.mac("d2")))
		s.failWithin(stallNoticed+4*time.Second, old)
		s.nft("d1", "delete table inet blocked")
		s.comesToPrint(20*time.Second, "d1", "events", "made no progress")
		s.tidy()
	})
	t.Run("dead client, then silence", func(t *testing.T) {
		s := newDrainingSite(t, waitingConf{cluster: drainFor(120)})
		s.nft("gw", fmt.Sprintf(dropsInvalid, ""))
		container := s.addContainer("d1")
		s.addContainer("d2")
		s.begin()
		contained := s.wait(8081, container)
		var dead []net.Conn
		for _, a := range waitingVIPs {
			dead = append(dead, s.dialFrom("client", 20000+len(dead), netip.AddrPortFrom(a, localPort)))
		}
		idle, drain := s.drainWithClients()
		s.dropOnSwitch("tcp dport 20000-20001")
		s.ask(dead)
		time.Sleep(stallNoticed)
		s.stillWaits(drain)
		s.survive("the death of another client", idle, "d1")
		closeAll(idle)
		s.blockClusterPort()
		time.Sleep(stallNoticed + 4*time.Second)
		s.survive("a blocked cluster port", contained, container)
	})
}

// A drain ends if the former owner's firewall drops its packets, and uses up none of a client's limits.
func TestDrainBehindFirewall(t *testing.T) {
	t.Parallel()
	const input = "table inet host { chain input { type filter hook input priority 0; %s; }; }"
	for name, rule := range map[string]func(drainingSite) string{
		"strong host": func(drainingSite) string {
			return "iif != lo fib daddr . iif type != { local, broadcast, multicast } drop"
		},
		"other MAC address": func(s drainingSite) string {
			return fmt.Sprintf("ether saddr %s tcp dport %d drop", s.mac("d2"), localPort)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newDrainingSite(t, waitingConf{cluster: drainFor(120)})
			s.nft("d1", fmt.Sprintf(input, rule(s)))
			s.begin()
			old := s.wait(localPort, "d1")
			drain := s.drain("d1")
			s.servesNew("d2")
			s.failWithin(stallNoticed, old)
			s.returns(drain, "firewall")
			s.tidy()
		})
	}
	t.Run("no new connections", func(t *testing.T) {
		s := newDrainingSite(t, waitingConf{cluster: drainFor(120)})
		s.nft("d1", fmt.Sprintf(input, "ct state established accept"))
		s.begin()
		old := s.wait(localPort, "d1")
		s.nft("d1", fmt.Sprintf(input, fmt.Sprintf("tcp dport %d tcp flags syn counter drop", localPort)))
		drain := s.drain("d1")
		s.eventually(10*time.Second, "the VIPs leave d1", func() string {
			return s.run("d1", "ip -o address show dev eth0 | grep -F -e .240/ -e ::241/; true")
		})
		time.Sleep(stallNoticed)
		s.survive("some path tests", old, "d1")
		s.stillWaits(drain)
		if counted := s.run("d1", "nft list table inet host | grep 'packets [1-9]'; true"); counted != "" {
			t.Errorf("d1 has received a SYN: %s", counted)
		}
	})
}

// The replies of a former owner take the routes that have left with the VIPs. Its own traffic does not.
func TestDrainKeepsRoutes(t *testing.T) {
	t.Parallel()
	const routes = " virtual_routes {\n 0.0.0.0/0 via %[1]s dev eth0 %[2]s\n ::/0 via fd02::1 dev eth0 %[2]s\n }\n"
	for name, instance := range map[string]string{
		"main table": fmt.Sprintf(routes, addresses["gw"], "metric 5"),
		"policy": fmt.Sprintf(routes, addresses["gw"], "table 100") + fmt.Sprintf(
			" virtual_rules {\n from %v table 100\n from %v table 100\n }\n", waitingVIPs[0], waitingVIPs[1]),
	} {
		t.Run(name, func(t *testing.T) {
			s := newDrainingSite(t, waitingConf{cluster: drainFor(120), instance: instance})
			for _, d := range pair { // the management network leads to no client
				s.ip(d, "link add mgmt up type veth peer name peer", "link set peer up",
					"address add 10.9.0.2/24 dev mgmt", "route del default", "route del ::/0",
					"route add default via 10.9.0.1 metric 50", "route add ::/0 via fe80::1 dev mgmt metric 50")
			}
			s.begin()
			old, drain := s.drainWithClients()
			time.Sleep(stallNoticed)
			s.survive("some path tests", old, "d1")
			if own := s.run("d1", "ip route get 203.0.113.10; ip route get fd03::10"); strings.Contains(own, "eth0") {
				s.Errorf("the former owner's own traffic takes a kept route:\n%s", own)
			}
			closeAll(old)
			s.returns(drain)
			s.leavesNoRoute("d1")
		})
	}
	t.Run("connected route", func(t *testing.T) {
		s := newDrainingSite(t, waitingConf{cluster: drainFor(120)})
		for _, d := range pair { // only the IPv6 VIP is in the router's subnet
			s.ip(d, "route del ::/0", fmt.Sprintf("address del %v/64 dev eth0", lanAddress(d, waitingVIPs[1])))
		}
		s.begin()
		old := []net.Conn{s.connect("k1", netip.AddrPortFrom(waitingVIPs[1], localPort), "d1")}
		s.drain("d1")
		s.connect("k1", netip.AddrPortFrom(waitingVIPs[1], localPort), "d2")
		time.Sleep(stallNoticed)
		s.survive("a drain", old, "d1")
		s.stopDaemon("d1")
		s.leavesNoRoute("d1")
	})
}

func (s drainingSite) leavesNoRoute(d string) {
	s.Helper()
	s.eventually(3*time.Second, d+" removes the kept routes", func() string {
		return s.run(d, "for f in -4 -6; do ip $f rule; ip $f route show table all; done | "+
			"grep -E '^[12]:|table [0-9]{4}'; true")
	})
}

// The new owner reaches a service on the former one, although its kernel would choose the IPv6 VIP as the source.
func TestDrainSparesConnectionsBetweenDirectors(t *testing.T) {
	s := newDrainingSite(t, waitingConf{cluster: drainFor(120)})
	s.begin()
	old, drain := s.drainWithClients()
	s.connect("d2", netip.AddrPortFrom(lanAddress("d1", waitingVIPs[1]), localPort), "d1")
	closeAll(old)
	s.returns(drain)
	s.eventually(5*time.Second, "d2 removes its label", func() string {
		return s.run("d2", fmt.Sprintf("ip addrlabel | grep %v; true", waitingVIPs[1]))
	})
}

// A handshake that was answered with a SYN cookie is on no list. Its reset does not wait for the end of the hold.
func TestDrainResetsCookieHandshakes(t *testing.T) {
	s := newDrainingSite(t, waitingConf{cluster: drainFor(120)})
	s.sysctls("d1", "ipv4.tcp_syncookies=2")
	s.begin()
	old := s.wait(localPort, "d1")
	s.dropOnSwitch("tcp sport 20000 tcp flags != syn")
	unfinished := []net.Conn{s.dialFrom("client", 20000, netip.AddrPortFrom(vip, localPort))}
	s.drain("d1")
	s.servesNew("d2")
	s.onSwitch("nft delete table bridge lossy")
	began := time.Now()
	s.ask(unfinished)
	s.failWithin(stallNoticed, unfinished)
	if took := time.Since(began); took > 2500*time.Millisecond { // with the whole hold, it takes over 3 s
		s.Errorf("the reset has taken %v", took)
	}
	s.survive("the end of the hold", old, "d1")
}

// The workers stop in order when their supervisor is killed. That ends a drain as any stop does, except that
// the new owner does not hear of it, and keeps its rules until the deadline.
func TestDrainEndsWithSupervisor(t *testing.T) {
	s := newDrainingSite(t, waitingConf{cluster: drainFor(120)})
	s.begin()
	old, _ := s.drainWithClients()
	s.end("d1", "clusterd", syscall.SIGKILL)
	s.failWithin(releaseLimit, old)
	s.eventually(5*time.Second, "d1 removes the VIPs", func() string {
		return s.run("d1", "ip -o address show dev lo | grep dynamic; true")
	})
}

// An owner with the VIP on lo answers ARP for it. So a second owner that cannot hear it releases no client.
func TestSplitSparesOwnerWithVIPOnLoopback(t *testing.T) {
	s := newDrainingSite(t, waitingConf{cluster: releaseOn})
	s.formCluster()
	text := strings.Replace(s.conf.String(), vip.String()+"/24", vip.String()+"/32 dev lo", 1)
	s.ctl("d1", "push", s.write("keepalived.conf", text), "--watch", "0")
	s.arrives("d1")
	s.comesToPrint(15*time.Second, "d2", "status", "d2 (200)")
	old := []net.Conn{s.connect("client", netip.AddrPortFrom(vip, localPort), "d1"),
		s.connect("k1", netip.AddrPortFrom(vip, localPort), "d1")}
	time.Sleep(knownAfter)
	s.dropOnSwitch("meta l4proto 112", "tcp dport 8377", "tcp sport 8377", "udp dport 8377")
	s.arrives("d2")
	time.Sleep(2 * releaseLimit)
	s.survive("a split", old, "d1")
}
