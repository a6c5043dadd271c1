package netnstests

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Every kind of planned move keeps the old connections and the short ones that are under way. Both VIPs
// have clients behind a stateful router and on the segment, on a plain port and on two published ones.
func TestDrainKeepsConnections(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]waitingConf{
		"firewalls": {cluster: drainFor(120)},
		"vmac":      {cluster: drainFor(120), instance: " use_vmac\n"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newDrainingSite(t, c)
			s.nft("gw", fmt.Sprintf(dropsInvalid, ""))
			containers := map[string]string{"d1": s.addContainer("d1"), "d2": s.addContainer("d2")}
			for _, d := range pair {
				if name == "firewalls" {
					s.nft(d, hardened)
				}
			}
			s.begin()
			open := func(d string) (check func(after string), closeThem func()) {
				plain, contained := slices.Concat(s.wait(localPort, d), s.wait(8082, d)), s.wait(8081, containers[d])
				return func(after string) {
					s.Helper()
					s.survive(after, plain, d)
					s.survive(after, contained, containers[d])
				}, func() { closeAll(plain, contained) }
			}
			findings := s.findings()
			stopPlain, stopContained := s.churn(localPort), s.churn(8081)
			first, closeFirst := open("d1")
			drain := s.drain("d1")
			s.servesNew("d2")
			first("a drain")
			second, closeSecond := open("d2")
			stopPlain() // a flush of the neighbours fails the packets that wait for one
			stopContained()
			s.onlyAnswer("d2", func() { first("new ARP requests") })
			stopPlain, stopContained = s.churn(localPort), s.churn(8081)
			s.comesToPrint(5*time.Second, "d2", "status", "HEALTHY", "d1 is finishing")
			for _, f := range s.findings() {
				if !slices.Contains(findings, f) {
					s.Errorf("only during the drain, doctor finds %s", f)
				}
			}
			s.stillWaits(drain)
			closeFirst()
			s.returns(drain)
			second("the end of a drain")

			s.ctl("d1", "undrain", "d1")
			s.servesNew("d1")
			second("an undrain")
			third, closeThird := open("d1")
			s.ctl("d1", "failover", "VI_A", "--to", "d2", "--yes")
			s.ctl("d1", "failover", "VI_B", "--to", "d2", "--yes")
			s.servesNew("d2")
			second("a return of the VIP")
			third("a failover")
			closeSecond()
			closeThird()
			stopPlain()
			stopContained()
			s.tidy()
			s.comesToPrint(5*time.Second, "d1", "events", "clients.draining", "clients.drained")
		})
	}
}

// findings returns the checks of doctor that find something, on either director.
func (s drainingSite) findings() (list []string) {
	for _, d := range pair {
		var got struct {
			Reports []struct{ Findings []finding }
		}
		s.check(json.Unmarshal([]byte(s.tryCtl(d, "doctor", "-o", "json").out), &got))
		for _, f := range got.Reports[0].Findings {
			s.Logf("%s: %s", d, f.Found)
			list = append(list, d+": "+f.Check)
		}
	}
	return list
}

// A drain lasts longer than all timers of release_clients, also while the directors do not hear each other.
func TestLongDrain(t *testing.T) {
	s := newDrainingSite(t, waitingConf{cluster: drainFor(600)})
	s.begin()
	idle, busy := s.wait(localPort, "d1"), s.wait(localPort, "d1")
	drain := s.drain("d1")
	s.servesNew("d2")
	s.signal(syscall.SIGKILL, s.worker("d1", "checker", nil))
	lasts := func(what string) {
		for end := time.Now().Add(70 * time.Second); time.Now().Before(end); time.Sleep(time.Second) {
			s.survive(what, busy, "d1")
		}
		s.survive(what, idle, "d1")
		s.stillWaits(drain)
	}
	lasts("a long drain")
	s.blockClusterPort()
	lasts("a blocked cluster port")
	stop := s.churn(localPort)
	s.cutPower("d1")
	s.haveErrors(10*time.Second, slices.Concat(idle, busy))
	stop()
}

// A push and a failback after a reboot are planned moves too. So is each move among three directors, two of
// which then finish at the same time. The VIPs have leases.
func TestDrainAmongThree(t *testing.T) {
	s := newDrainingSite(t, waitingConf{cluster: drainFor(120) + " takeover quorum\n"})
	s.addThird()
	s.begin()
	stop := s.churn(localPort)
	ofFirst := s.wait(localPort, "d1")
	drainFirst := s.drain("d1")
	s.servesNew("d2")
	ofSecond := s.wait(localPort, "d2")
	drainSecond := s.drain("d2")
	s.servesNew("d3")
	ofThird := s.wait(localPort, "d3")
	stop()
	s.onlyAnswer("d3", func() {
		s.survive("a second move", ofFirst, "d1")
		s.survive("a second move", ofSecond, "d2")
	})
	stop = s.churn(localPort)
	closeAll(ofFirst)
	s.returns(drainFirst)
	s.ctl("d3", "undrain", "d1")
	s.servesNew("d1")
	s.survive("a third move", ofSecond, "d2")
	s.survive("a third move", ofThird, "d3")
	s.stillWaits(drainSecond)
	closeAll(ofSecond, ofThird)
	s.returns(drainSecond)

	ofFirst = s.wait(localPort, "d1")
	s.conf.instance = strings.Replace(s.conf.instance, "priority 150", "priority 252", 1)
	s.push()
	s.servesNew("d3")
	s.survive("a push", ofFirst, "d1")
	closeAll(ofFirst)
	stop()

	s.powerOff("d3")
	ofFirst = s.wait(localPort, "d1")
	stop = s.churn(localPort)
	s.boot("d3")
	s.startDaemon("d3")
	s.arrives("d3")
	s.servesNew("d3")
	s.survive("a failback", ofFirst, "d1")
	closeAll(ofFirst)
	stop()
	s.tidy()
}

// If the new owner hangs, the next one passes the packets on from its first moment.
func TestDrainOutlastsOwner(t *testing.T) {
	s := newDrainingSite(t, waitingConf{cluster: drainFor(120)})
	s.addThird()
	s.begin()
	old := s.wait(localPort, "d1")
	drain := s.drain("d1")
	s.servesNew("d2")
	s.eventually(5*time.Second, "d3 has the rules", func() string { return s.lacksPassed("d3", len(old)) })
	s.freeze("d2")
	lacks := func(a netip.Addr) bool { return !s.hasVIP("d3", a) }
	for end := time.Now().Add(15 * time.Second); slices.ContainsFunc(waitingVIPs, lacks) && time.Now().Before(end); {
		s.survive("a hang of the new owner", old, "d1")
	}
	s.servesNew("d3")
	s.survive("a takeover", old, "d1")
	closeAll(old)
	s.returns(drain)
}

// The drain outlasts an upgrade of either director, the death of their workers, and a reload of the firewall.
func TestDrainOutlastsRestarts(t *testing.T) {
	s := newDrainingSite(t, waitingConf{cluster: drainFor(120)})
	s.begin()
	old := s.wait(localPort, "d1")
	drain := s.drain("d1")
	s.servesNew("d2")
	s.survive("a drain", old, "d1")
	young := s.wait(localPort, "d2")
	lasts := func(what string) {
		s.Helper()
		for end := time.Now().Add(3 * time.Second); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
			s.survive(what, old, "d1")
			s.survive(what, young, "d2")
		}
		s.stillWaits(drain)
	}
	for _, d := range pair {
		s.check(s.director(d).Upgrade(s.ctx))
		lasts("an upgrade of " + d)
		s.signal(syscall.SIGKILL, s.worker(d, "checker", nil))
		s.signal(syscall.SIGKILL, s.worker(d, "vrrp", nil))
		lasts("new workers on " + d)
	}
	s.onlyAnswer("d2", func() { s.survive("new ARP requests", old, "d1") })
	s.run("d2", "{ echo flush ruleset; nft list ruleset; } | nft -f -")
	s.eventually(5*time.Second, "d2 has its rules", func() string { return s.lacksPassed("d2", len(old)) })
	lasts("loading the saved rules")
	// The kernel resets a client that sends while the rules are missing, even a delayed ACK.
	time.Sleep(knownAfter)
	s.run("d2", "nft flush ruleset")
	s.eventually(5*time.Second, "d2 has its rules again", func() string { return s.lacksPassed("d2", len(old)) })
	lasts("a flush")
	closeAll(old)
	s.returns(drain)
	s.tidy()
}

// lacksPassed describes an owner whose kernel lists fewer than count connections of other directors.
func (s drainingSite) lacksPassed(d string, count int) string {
	rules := s.run(d, `nft list ruleset netdev | sed -n '/set to_/,/^\t}/p'`)
	return either(strings.Count(rules, fmt.Sprintf(" . %d", localPort)) >= count, "", "only "+rules)
}

// However a drain ends, no client hangs, and new clients are served all the time.
func TestDrainEnds(t *testing.T) {
	t.Parallel()
	begin := func(t *testing.T, seconds int) (drainingSite, []net.Conn, <-chan result) {
		s := newDrainingSite(t, waitingConf{cluster: drainFor(seconds)})
		s.begin()
		s.tidy() // if d2 had a VIP first, d1 has tables of that move, which it cannot remove once it is killed
		old := s.wait(localPort, "d1")
		drain := s.drain("d1")
		s.servesNew("d2")
		s.survive("a drain", old, "d1")
		return s, old, drain
	}
	t.Run("deadline", func(t *testing.T) {
		s, old, drain := begin(t, 8)
		stop := s.churn(localPort)
		s.haveErrors(10*time.Second, old)
		s.returns(drain)
		s.closes("d1", onVIPs("src"))
		stop()
		s.tidy()
		s.comesToPrint(5*time.Second, "d2", "events", "gave up 2 connections")
	})
	t.Run("power loss", func(t *testing.T) {
		s, old, _ := begin(t, 120)
		stop := s.churn(localPort)
		s.cutPower("d1")
		s.haveErrors(3*time.Second, old)
		stop()
		s.tidy()
	})
	t.Run("stop", func(t *testing.T) {
		s, old, _ := begin(t, 120)
		s.stopDaemon("d1")
		s.haveErrors(releaseLimit, old)
		delete(s.down, "d1")
		s.tidy()
		s.onlyAnswer("d2", func() {})
	})
	t.Run("dead former owner", func(t *testing.T) {
		s, old, _ := begin(t, 10)
		s.kill("d1")
		time.Sleep(3 * time.Second)
		s.onlyAnswer("d2", func() { s.survive("the death of clusterd", old, "d1") })
		stop := s.churn(localPort)
		s.haveErrors(15*time.Second, old)
		stop()
		s.eventually(15*time.Second, "the address and its rule expire", func() string {
			return s.run("d1", "ip -o address show dev lo | grep dynamic; nft list set arp quorate-kept."+
				vip.String()+" silent | grep elements; true")
		})
		s.startDaemon("d1") // only a daemon can delete the empty tables
		s.tidy()
	})
	t.Run("dead owner", func(t *testing.T) {
		s, old, _ := begin(t, 120)
		s.kill("d2")
		s.eventually(10*time.Second, "d1 takes over", func() string {
			own := s.run("d1", "ip address show dev eth0")
			lacks := func(a netip.Addr) bool { return !strings.Contains(own, a.String()+"/") }
			return either(slices.ContainsFunc(waitingVIPs, lacks), own, "")
		})
		s.servesNew("d1")
		s.survive("the return of the VIP", old, "d1")
		s.down["d2"] = true
		s.tidy()
	})
	t.Run("cable returns", func(t *testing.T) {
		s, old, drain := begin(t, 120)
		s.onSwitch("ip link set d1 nomaster")
		s.haveErrors(5*time.Second, old)
		s.onSwitch("ip link set d1 master $(ip -o link show type bridge | cut -d: -f2)")
		s.returns(drain)
		s.tidy()
	})
	t.Run("path breaks", func(t *testing.T) {
		s, old, drain := begin(t, 120)
		s.securePort("d2")
		s.haveErrors(15*time.Second, old)
		s.returns(drain, "port security")
		s.tidy()
	})
}

// securePort makes the switch drop the IP packets of a director that have neither its address nor a VIP as
// their source.
func (s drainingSite) securePort(d string) {
	s.onSwitch(fmt.Sprintf(`nft 'table bridge secure { chain forward { type filter hook forward priority 0;
		ether saddr %[1]s meta l4proto tcp ip saddr != { %[2]s, %[3]v } drop;
		ether saddr %[1]s meta l4proto tcp ip6 saddr != { %[4]v, %[5]v } drop; }; }'`, s.mac(d), addresses[d],
		waitingVIPs[0], lanAddress(d, waitingVIPs[1]), waitingVIPs[1]))
}

// Where a drain cannot work, the command says why, and the clients get their error at once.
func TestDrainIsSafeWhenItFails(t *testing.T) {
	t.Parallel()
	t.Run("port security", func(t *testing.T) {
		s := newDrainingSite(t, waitingConf{cluster: drainFor(120)})
		s.securePort("d2")
		s.begin()
		s.comesToPrint(10*time.Second, "d2", "status", "HEALTHY", "port security")
		s.wait(localPort, "d1")
		s.releasesAt("drain", "d2", func() { s.prints("d1", "drain d1 --yes", 0, "port security") })
		s.tidy()
	})
	t.Run("failed owner", func(t *testing.T) {
		s := newDrainingSite(t, waitingConf{cluster: drainFor(120)})
		health := s.script("health.sh", "[ ! -e sick-$1 ]")
		s.conf.instance = " track_script {\n health\n }\n"
		s.conf.scripts = fmt.Sprintf("vrrp_script health {\n @d1 script \"%[1]s d1\"\n @d2 script \"%[1]s d2\"\n"+
			" weight -100\n}\n", health)
		s.begin()
		s.wait(localPort, "d1")
		s.releasesAt("a failed check", "d2", func() { s.write("sick-d1", "") })
		s.tidy()
	})
}

// New clients never depend on the former owner: not with the ports of a listed connection, and not on a
// switch that floods the frames for a virtual MAC address.
func TestDrainSparesNewClients(t *testing.T) {
	s := newDrainingSite(t, waitingConf{cluster: drainFor(120), instance: " use_vmac\n"})
	s.begin()
	const port = 20000
	var reused []net.Conn
	for k, a := range waitingVIPs {
		reused = append(reused, s.dialFrom("client", port+k, netip.AddrPortFrom(a, localPort)))
	}
	old := s.wait(localPort, "d1")
	onSuccessor := s.connect("d2", netip.AddrPortFrom(vip, localPort), "d1")
	time.Sleep(knownAfter)
	drain := s.drain("d1")
	s.servesNew("d2")
	s.survive("a drain", slices.Concat(old, reused), "d1")
	s.haveErrors(releaseLimit, []net.Conn{onSuccessor})
	for k, a := range waitingVIPs {
		s.check(reused[k].(*net.TCPConn).SetLinger(0))
		closeAll(reused[k : k+1])
		reused[k] = s.dialFrom("client", port+k, netip.AddrPortFrom(a, localPort))
	}
	s.survive("a new connection from the same port", reused, "d2")

	s.onSwitch("ip -o link show type bridge | cut -d: -f2 | xargs -I@ ip link set @ type bridge ageing_time 0")
	stop := s.churn(localPort)
	for range 50 {
		s.survive("flooding", reused, "d2")
		s.survive("flooding", old, "d1")
		time.Sleep(20 * time.Millisecond)
	}
	stop()
	closeAll(old)
	s.returns(drain)
}

// The router's link to the client shrinks during a drain. Its "packet too big" goes to the new owner.
func TestDrainPassesPacketTooBig(t *testing.T) {
	t.Parallel()
	for name, instance := range map[string]string{"plain": "", "vmac": " use_vmac\n"} {
		t.Run(name, func(t *testing.T) {
			s := newDrainingSite(t, waitingConf{cluster: drainFor(120), instance: instance})
			const port, size = 8090, 20_000
			for _, d := range pair {
				s.serveDownloads(d, port, size)
			}
			s.begin()
			dial := func() (conns []net.Conn) {
				for _, a := range waitingVIPs {
					conns = append(conns, s.dialFrom("client", 0, netip.AddrPortFrom(a, port)))
				}
				return conns
			}
			old := dial()
			s.drain("d1")
			s.servesNew("d2")
			young := dial()
			s.ip("gw", "route change 203.0.113.0/24 dev client mtu lock 1300",
				"route change fd03::/64 dev client metric 256 mtu lock 1300")
			s.download(young, size) // first, because the messages for the others would teach its kernel too
			s.download(old, size)
		})
	}
}

// serveDownloads answers the first byte of each connection with size bytes.
func (s drainingSite) serveDownloads(d string, port, size int) {
	var l net.Listener
	s.check(s.lab.Host(d).Do(func() (err error) {
		l, err = (&net.ListenConfig{KeepAlive: -1}).Listen(s.ctx, "tcp", fmt.Sprint(":", port))
		return err
	}))
	s.Cleanup(func() { _ = l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go func() {
				defer func() { _ = c.Close() }()
				if _, err := c.Read(make([]byte, 1)); err == nil {
					_, _ = c.Write(make([]byte, size))
				}
			}()
		}
	}()
}

func (s drainingSite) download(conns []net.Conn, size int) {
	s.Helper()
	for _, c := range conns {
		_ = c.SetDeadline(time.Now().Add(5 * time.Second))
		_, err := c.Write([]byte{1})
		s.check(err)
		if n, err := io.ReadFull(c, make([]byte, size)); err != nil {
			s.Fatalf("the download from %v has stopped after %d bytes: %v", c.RemoteAddr(), n, err)
		}
	}
}
