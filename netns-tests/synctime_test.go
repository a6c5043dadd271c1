package netnstests

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/internal/lab"
	"quorate/internal/testenv"
)

// syncTimeout is every timeout of testdata/synctime.conf.
const syncTimeout = 45 * time.Second

// syncSite is a pair of directors that runs testdata/synctime.conf.
type syncSite struct {
	*farm
	sources []netip.Addr // of the client
	// run starts a director. With keepalived, losses are logged instead of failing the test.
	run  func(host string)
	peer bool
}

// connSet is a set of connections to one service.
type connSet struct {
	name string
	lab.Conns
}

// inSyncSite runs a story in a guest. With withPeer, a soak repeats it with keepalived and the kernel's sync.
func inSyncSite(t *testing.T, withPeer bool, story func(*syncSite)) {
	conf := string(readFile(t, "testdata/synctime.conf"))
	if !withPeer { // these stories are not about time, and may be slow
		conf = strings.ReplaceAll(conf, " 45", " 1800")
	}
	if !inGuest(t, func() []string { return formed(t, conf, pair...) }) {
		return
	}
	s := &syncSite{farm: newFarm(t)}
	for _, rs := range []string{"rs1", "rs2"} {
		for _, port := range []uint16{21, 90, 91, 443, 40000} {
			s.webOn(rs, port)
		}
		stop, err := lab.Serve(s.lab.Host(rs), lab.UDP, 53)
		s.check(err)
		t.Cleanup(stop)
	}
	script := ""
	for k := range 24 {
		s.sources = append(s.sources, netip.AddrFrom4([4]byte{192, 168, 2, byte(20 + k)}))
		script += fmt.Sprintf("address add %v/24 dev eth0\n", s.sources[k])
	}
	s.script("client", "ip -batch "+s.write("sources", script))
	s.run = s.member
	s.start()
	s.shared(0, pair...)
	story(s)
	if !withPeer || !testenv.Soak() {
		return
	}
	file := s.write("peer.conf", "global_defs {\n lvs_sync_daemon eth0 VI_1\n}\n"+conf)
	s.peer, s.run = true, func(host string) {
		path, _ := testenv.Find("keepalived")
		s.world.start(host, path, "-n", "-l", "-f", file, "-i", host)
	}
	for _, d := range pair {
		s.fail(d)
		s.boot(d)
	}
	s.start()
	story(s)
}

func (s *syncSite) start() {
	s.Helper()
	for _, d := range pair {
		s.mark(d)
		s.run(d)
	}
	s.owned(60*time.Second, "d1", vip, pair...)
}

func (s *syncSite) mark(host string) {
	s.Helper()
	for port, mark := range map[int]int{90: 2, 443: 2, 91: 3} {
		s.script(host, fmt.Sprintf("iptables-legacy -t mangle -A PREROUTING -d %v -p tcp --dport %d -j MARK --set-mark %d",
			vip, port, mark))
	}
}

// returns boots d1, and waits until it has preempted.
func (s *syncSite) returns() {
	s.Helper()
	s.boot("d1")
	s.mark("d1")
	s.run("d1")
	s.owned(60*time.Second, "d1", vip, pair...)
}

func (s *syncSite) client(port uint16, from []netip.Addr) lab.Client {
	c := s.clientOf(netip.AddrPortFrom(vip, port))
	if c.From = from; port == 53 {
		c.Protocol = lab.UDP
	}
	return c
}

// open opens connections to every service.
func (s *syncSite) open(prefix string) (sets []connSet) {
	s.Helper()
	for _, service := range []struct {
		name string
		port uint16
	}{{"NAT", 80}, {"UDP", 53}, {"persistent", 83}, {"fwmark", 90}, {"fwmark, second port", 443}, {"FTP", 21},
		{"FTP data", 40000}} {
		client := s.client(service.port, s.sources[:8])
		conns, err := client.OpenMany(s.ctx, 8)
		s.check(err)
		s.Cleanup(conns.Close)
		sets = append(sets, connSet{prefix + " " + service.name, conns})
	}
	return sets
}

// keep sends heartbeats until the test ends.
func (s *syncSite) keep(sets []connSet, every time.Duration) {
	ctx, cancel := context.WithCancel(s.ctx)
	s.Cleanup(cancel)
	for _, set := range sets {
		for _, c := range set.Conns {
			go c.Keep(ctx, every)
		}
	}
}

// survive makes a request on every connection.
func (s *syncSite) survive(event string, sets []connSet) {
	s.Helper()
	for _, set := range sets {
		broken, why := set.Ask()
		s.lost(event, set.name+" connections", broken, len(set.Conns), why)
	}
}

func (s *syncSite) lost(event, what string, n, of int, why error) {
	s.Helper()
	switch {
	case s.peer:
		s.Logf("keepalived, %s: lost %d of %d %s", event, n, of, what)
	case n > 0:
		s.Errorf("%s: lost %d of %d %s: %v", event, n, of, what, why)
	}
}

// servers makes one request from each address that has no long-lived connection, in random order so that a
// scheduler does not repeat its choices by chance.
func (s *syncSite) servers(port uint16) map[netip.Addr]string {
	s.Helper()
	from, got := s.sources[8:], map[netip.Addr]string{}
	for _, k := range rand.Perm(len(from)) {
		e := s.client(port, from[k:k+1]).Ask(s.ctx)
		s.check(e.Err)
		got[from[k]] = e.Server
	}
	return got
}

// The owner dies late in the timeout of idle connections and sticky clients. It returns after more than the
// timeout, and preempts.
func TestSyncOverTime(t *testing.T) {
	inSyncSite(t, true, func(s *syncSite) {
		busy := s.open("busy")
		s.keep(busy, 5*time.Second)
		idle := s.open("idle")
		sticky := map[uint16]map[netip.Addr]string{83: s.servers(83), 91: s.servers(91), 443: s.servers(443)}
		opened := time.Now()

		time.Sleep(11 * time.Second) // the kernel reports the next packet, early in the timeout
		s.survive("before any fault", idle)
		for port := range sticky {
			s.servers(port)
		}
		time.Sleep(time.Until(opened.Add(syncTimeout + 2*time.Second)))
		s.fail("d1")
		failed := time.Now()
		s.owned(30*time.Second, "d2", vip, "d2")
		for port, before := range sticky {
			moved := 0
			for client, server := range s.servers(port) {
				if server != before[client] {
					moved++
				}
			}
			s.lost("power loss", fmt.Sprint("sticky clients of port ", port), moved, len(before), lab.ErrServerChanged)
		}
		s.survive("power loss", append(idle, busy...))

		during := s.open("later")
		s.keep(during, 5*time.Second)
		time.Sleep(time.Until(failed.Add(syncTimeout + 20*time.Second)))
		s.returns()
		s.survive("return after a long outage", append(busy, during...))
	})
}

// The last director is restarted. Only its kernel has the connections, which are idle, when the other returns.
func TestSyncAcrossRestart(t *testing.T) {
	inSyncSite(t, true, func(s *syncSite) {
		daemon := map[bool]string{false: "clusterd", true: "keepalived"}[s.peer]
		idle := s.open("idle")
		time.Sleep(3 * time.Second) // the kernel's sync needs that long
		s.fail("d1")
		s.owned(30*time.Second, "d2", vip, "d2")
		s.survive("power loss", idle)
		idle = append(idle, s.open("later")...)
		busy := s.open("busy")[:1]
		s.keep(busy, 100*time.Millisecond)
		restart := func(host string) {
			s.end(host, daemon, syscall.SIGTERM)
			s.run(host)
			s.owned(30*time.Second, host, vip, host)
		}

		restart("d2")
		s.survive("restart", append(busy, idle[0])) // the others must stay silent
		s.returns()
		s.survive("restart and return", idle)
		if s.peer {
			return
		}

		for _, d := range pair {
			s.fail(d)
			s.boot(d)
		}
		s.write("keepalived.conf", string(readFile(s, "testdata/synctime.conf")))
		s.run = s.alone
		s.mark("d1")
		s.run("d1")
		s.owned(30*time.Second, "d1", vip, "d1")
		idle = s.open("idle")
		restart("d1")
		s.survive("restart of a standalone director", idle)
	})
}

// A planned move waits for the connections that a stalled checker worker has not passed on.
func TestSyncBeforePlannedMove(t *testing.T) {
	inSyncSite(t, false, func(s *syncSite) {
		pid := s.worker("d1", "checker", nil)
		s.check(syscall.Kill(pid, syscall.SIGSTOP))
		idle := s.open("idle")
		out := s.ctl("d2", "failover", "VI_1", "--yes")
		s.owned(30*time.Second, "d2", vip, pair...)
		s.survive("failover", idle)
		if strings.Contains(out, "incomplete") {
			s.Errorf("no connection was at risk, but failover says:\n%s", out)
		}
	})
}

// Sync starts on an owner whose kernel is full of idle connections, as after a migration.
func TestSyncOfExistingTable(t *testing.T) {
	inSyncSite(t, false, func(s *syncSite) {
		s.fail("d2")
		idle := s.open("idle")
		flows := testenv.SoakSize(10_000, 200_000)
		s.floods(flows)
		s.end("d1", "clusterd", syscall.SIGTERM) // so that nothing is queued
		s.run("d1")
		s.owned(30*time.Second, "d1", vip, "d1")
		s.boot("d2")
		s.mark("d2")
		s.run("d2")
		began := time.Now()
		s.eventually(testenv.SoakSize(time.Minute, 10*time.Minute), "both are in sync", func() string {
			time.Sleep(time.Second) // the guest has one CPU
			if r := s.tryCtl("d1", "sync", "status"); strings.Count(r.out, " in sync\n") != 2 {
				return r.String()
			}
			return ""
		})
		own, copied := s.datagramFlows("d1"), s.datagramFlows("d2")
		s.Logf("in sync after %v: the backup's kernel has %d of %d flows", time.Since(began).Round(time.Second),
			copied, own)
		if own < flows || copied != own {
			s.Errorf("of %d flows, the owner's kernel has %d and the backup's %d", flows, own, copied)
		}
		s.fail("d1")
		s.owned(30*time.Second, "d2", vip, "d2")
		s.survive("power loss", idle)
	})
}

// floods sends one datagram from each of n ports.
func (s *syncSite) floods(n int) {
	s.Helper()
	from := s.sources[8:]
	s.check(s.lab.Host("client").Do(func() error {
		for k := range n {
			c, err := net.ListenUDP("udp4",
				net.UDPAddrFromAddrPort(netip.AddrPortFrom(from[k%len(from)], uint16(2000+k/len(from)))))
			if err != nil {
				return err
			}
			_, err = c.WriteToUDPAddrPort([]byte("x"), netip.AddrPortFrom(vip, 53))
			if err = errors.Join(err, c.Close()); err != nil {
				return err
			}
			if k%50 == 0 {
				time.Sleep(10 * time.Millisecond) // lets the lab's switch keep up
			}
		}
		return nil
	}))
	s.eventually(10*time.Second, "the owner has the flows", func() string {
		if got := s.datagramFlows("d1"); got < n {
			return fmt.Sprint(got, " of ", n)
		}
		return ""
	})
}

// datagramFlows returns the kernel's count of the UDP service's entries.
func (s *syncSite) datagramFlows(host string) (n int) {
	s.Helper()
	for line := range strings.Lines(s.said(host, "ipvsadm -Ln -u 192.168.2.240:53")) {
		if f := strings.Fields(line); len(f) == 6 && f[0] == "->" {
			inactive, _ := strconv.Atoi(f[5]) // 0 for the heading
			n += inactive
		}
	}
	return n
}
