package netnstests

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"quorate/internal/harness/lab"
	"quorate/internal/harness/testenv"
)

// syncTimeout is every timeout of testdata/synctime.conf.
const syncTimeout = 45 * time.Second

// syncSite is a cluster that runs testdata/synctime.conf.
type syncSite struct {
	*farm
	directors []string
	conf      string
	sources   []netip.Addr // of the client
	// run starts a director. With keepalived, losses are logged instead of failing the test.
	run  func(host string)
	peer bool
}

// connSet is a set of connections to one service.
type connSet struct {
	name string
	lab.Conns
}

// inSyncSite runs a story on a pair in a guest. With withPeer, a soak repeats it with keepalived and the kernel's sync.
func inSyncSite(t *testing.T, withPeer bool, story func(*syncSite)) {
	inSyncSiteOf(t, pair, withPeer, story)
}

func inSyncSiteOf(t *testing.T, directors []string, withPeer bool, story func(*syncSite)) {
	conf := string(readFile(t, "testdata/synctime.conf"))
	if !withPeer { // these stories are not about time, and may be slow
		conf = strings.ReplaceAll(conf, " 45", " 1800")
	}
	if !inGuest(t, func() []string { return formed(t, conf, directors...) }) {
		return
	}
	s := &syncSite{farm: newFarm(t), directors: directors, conf: conf}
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
	s.shared(0, directors...)
	story(s)
	if !withPeer || !testenv.Soak() {
		return
	}
	file := s.write("peer.conf", "global_defs {\n lvs_sync_daemon eth0 VI_1\n}\n"+conf)
	s.peer, s.run = true, func(host string) {
		path, _ := testenv.Find("keepalived")
		s.world.start(host, path, "-n", "-l", "-f", file, "-i", host)
	}
	for _, d := range directors {
		s.fail(d)
		s.boot(d)
	}
	s.start()
	story(s)
}

func (s *syncSite) start() {
	s.Helper()
	for _, d := range s.directors {
		s.mark(d)
		s.run(d)
	}
	s.owned(60*time.Second, "d1", vip, s.directors...)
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
	s.powerOn("d1")
	s.owned(60*time.Second, "d1", vip, "d1", "d2")
}

func (s *syncSite) powerOn(host string) {
	s.Helper()
	s.boot(host)
	s.mark(host)
	s.run(host)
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
	for _, service := range []struct{ name, addr string }{{"NAT", ":80"}, {"UDP", ":53"}, {"persistent", ":83"},
		{"fwmark", ":90"}, {"fwmark, second port", ":443"}, {"FTP", ":21"}, {"FTP data", ":40000"}, {"TUN", ":84"},
		{"IPv6", "[fd02::240]:80"}, {"port 0", "192.168.2.241:90"}} {
		if service.addr[0] == ':' {
			service.addr = vip.String() + service.addr
		}
		to := netip.MustParseAddrPort(service.addr)
		client := s.client(to.Port(), s.sources[:8])
		if client.To = to; to.Addr().Is6() {
			client.From = nil
		}
		conns, err := client.OpenMany(s.ctx, 8)
		for k := 0; k < 2 && err == nil && client.Protocol == lab.UDP; k++ { // one exchange alone need not be synced
			_, err = conns.Ask()
		}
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
		conns := testenv.SoakSize(32_000, 200_000)
		s.handshakes(conns)
		s.end("d1", "clusterd", syscall.SIGTERM) // so that nothing is queued
		s.run("d1")
		s.owned(30*time.Second, "d1", vip, "d1")
		s.powerOn("d2")
		began := time.Now()
		s.eventually(testenv.SoakSize(2*time.Minute, 30*time.Minute), "both are in sync", func() string {
			time.Sleep(3 * time.Second) // the guest has one CPU
			if r := s.tryCtl("d1", "sync", "status"); strings.Count(r.out, " in sync\n") != 2 {
				return r.String()
			}
			return ""
		})
		own, _ := s.counters("d1", "-t", 84)
		copied, _ := s.counters("d2", "-t", 84)
		s.Logf("in sync after %v: the backup's kernel has %d of %d connections", time.Since(began).Round(time.Second),
			copied, own)
		if own < conns || copied != own {
			s.Errorf("of %d connections, the owner's kernel has %d and the backup's %d", conns, own, copied)
		}
		s.prints("d1", "sync verify", 0, "comparing the kernels' counters", "in sync")
		s.fail("d1")
		s.owned(30*time.Second, "d2", vip, "d2")
		s.survive("power loss", idle)
	})
}

// sendRaw sends packets from clients that do not exist, so that nothing answers the real servers.
func (s *syncSite) sendRaw(clients int, protocol byte, port uint16, tails ...[]byte) {
	s.Helper()
	s.sendRawFrom(0, clients, protocol, port, tails...)
}

// sendRawFrom is sendRaw, and skips the first clients.
func (s *syncSite) sendRawFrom(first, clients int, protocol byte, port uint16, tails ...[]byte) {
	s.Helper()
	s.check(s.lab.Host("client").Do(func() error {
		fd, err := unix.Socket(unix.AF_INET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_RAW)
		if err != nil {
			return err
		}
		defer func() { _ = unix.Close(fd) }()
		for k := first; k < first+clients; k++ {
			for _, tail := range tails {
				packet := slices.Concat([]byte{0x45, 0, 0, 0, 0, 0, 0, 0, 64, protocol, 0, 0},
					[]byte{100, 64 + byte(k>>16), byte(k >> 8), byte(k)}, vip.AsSlice(),
					[]byte{0x20, 0, byte(port >> 8), byte(port)}, tail)
				if err := unix.Sendto(fd, packet, 0, &unix.SockaddrInet4{Addr: vip.As4()}); err != nil {
					return err
				}
			}
			if k%50 == 0 {
				time.Sleep(10 * time.Millisecond) // lets the directors keep up
			}
		}
		return nil
	}))
}

// handshakes establishes connections to the tunnel service, as far as a director can tell.
func (s *syncSite) handshakes(n int) {
	s.Helper()
	s.sendRaw(n, unix.IPPROTO_TCP, 84, tcpSegment(0x02), tcpSegment(0x10)) // SYN, ACK
}

// tcpSegment is a TCP header after its ports.
func tcpSegment(flags byte) []byte {
	return []byte{0, 0, 0, 1, 0, 0, 0, 1, 5 << 4, flags, 0xff, 0xff, 0, 0, 0, 0}
}

// counters returns the kernel's counts of a service's entries. protocol is an option of ipvsadm.
func (s *syncSite) counters(host, protocol string, port uint16) (active, inactive int) {
	s.Helper()
	for line := range strings.Lines(s.said(host, fmt.Sprintf("ipvsadm -Ln %s %v:%d", protocol, vip, port))) {
		if f := strings.Fields(line); len(f) == 6 && f[0] == "->" {
			a, _ := strconv.Atoi(f[4]) // 0 for the heading
			i, _ := strconv.Atoi(f[5])
			active, inactive = active+a, inactive+i
		}
	}
	return active, inactive
}
