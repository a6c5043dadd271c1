package netnstests

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"syscall"
	"testing"
	"time"
)

const dropsInvalid = "table inet stateful { chain forward { type filter hook forward priority 0; ct state invalid drop; %s }; }"

// waitThrough has real clients wait on one director, and causes a move to the other.
func (s *waitingSite) waitThrough(name, from, to string, cause func()) (count int) {
	s.Helper()
	waiters := s.startWaiters(from)
	s.wait(localPort, from)
	count = s.releasesAt(name, to, cause)
	s.fail(waiters)
	if name != "power loss" {
		s.closes(from, onVIPs("src"))
		s.hasSessions(from, "0 0 0")
	}
	return count
}

// releasedMetric returns how many connections a director has released.
func (s *waitingSite) releasedMetric(d string) int {
	found := regexp.MustCompile(`quorate_released_connections_total\{result="released"\} (\d+)`).FindStringSubmatch(s.ownMetrics(d))
	if found == nil {
		s.Fatal("the metric is missing")
	}
	n, err := strconv.Atoi(found[1])
	s.check(err)
	return n
}

// psql, redis-cli and curl wait on a VIP that moves. They get an error at once, but never under keepalived.
func TestWaitingClients(t *testing.T) {
	t.Parallel()
	t.Run("primary", func(t *testing.T) {
		s := queuedWaitingSite(t, waitingConf{primary: true}, onRaft)
		s.startPrograms()
		s.begin()
		other := s.connect("client", netip.AddrPortFrom(lanAddress("d1", vip), localPort), "d1")
		s.waitThrough("switchover", "d1", "d2", func() { s.switchTo("d2") })
		s.survive("a switchover", []net.Conn{other}, "d1")
		s.comesToPrint(10*time.Second, "d1", "events", "clients.released", "reset 6 connections")
		s.nft("gw", fmt.Sprintf(dropsInvalid, ""))
		before := s.releasedMetric("d1")
		count := s.waitThrough("power loss", "d2", "d1", func() { s.cutPower("d2"); s.switchTo("d1") })
		s.startWaiters("d1")
		s.eventually(10*time.Second, "the metric counts all", func() string {
			n := s.releasedMetric("d1") - before
			return either(n == count, "", fmt.Sprint(n, " of ", count))
		})
		s.noClientOnDisk("d1")
	})
	t.Run("keyword", func(t *testing.T) {
		s := queuedWaitingSite(t, waitingConf{cluster: releaseOn}, onEtcd)
		s.nft("gw", fmt.Sprintf(dropsInvalid, ""))
		s.startPrograms()
		s.begin()
		s.waitThrough("drain", "d1", "d2", func() { s.tryCtl("d1", "drain", "d1", "--yes") })
		s.waitThrough("preemption", "d2", "d1", func() { s.tryCtl("d1", "undrain", "d1") })
		s.waitThrough("stop", "d1", "d2", func() { s.stopDaemon("d1") })
		s.waitThrough("start", "d2", "d1", func() { s.startDaemon("d1") })
		s.waitThrough("power loss", "d1", "d2", func() { s.cutPower("d1") })
		s.startWaiters("d2")
	})
	t.Run("keepalived", func(t *testing.T) {
		s := queuedWaitingSite(t, waitingConf{}, onRaft)
		s.startPrograms()
		for _, d := range pair {
			s.keepalived(d, s.write("keepalived.conf", s.conf.String()))
		}
		s.arrives("d1")
		s.startWaiters("d1")
		s.wait(localPort, "d1")
		time.Sleep(knownAfter) // as in the other cases; a client that still awaits an ACK would send again
		before := len(s.waiting())
		s.end("d1", "keepalived", syscall.SIGTERM)
		s.arrives("d2")
		time.Sleep(2 * releaseLimit)
		if left := len(s.waiting()); left != before {
			t.Errorf("%d of %d clients have noticed the move without help, so the other cases prove nothing", before-left, before)
		}
	})
}

// hardened admits a new connection only with its SYN, in both directions, and masquerades whatever is new.
const hardened = `table inet hardened {
	chain tcp_state { ct state invalid meta l4proto tcp drop; ct state new tcp flags != syn drop; }
	chain input { type filter hook input priority 0; jump tcp_state; }
	chain output { type filter hook output priority 0; jump tcp_state; }
	chain forward { type filter hook forward priority 0; jump tcp_state; }
	chain postrouting { type nat hook postrouting priority 100; oifname eth0 meta l4proto tcp masquerade; }
}`

// published leads port 8081 to a container, 8082 to another port, and 8083 to another host.
const published = `table inet published { chain prerouting { type nat hook prerouting priority -100;
	tcp dport 8081 dnat ip to 172.17.0.2:81; tcp dport 8081 dnat ip6 to [fd17::2]:81
	tcp dport 8082 redirect to :81
	tcp dport 8083 dnat ip to 192.168.2.221:81
}; }`

func (s *waitingSite) addContainer(d string) (name string) {
	name = "c" + d[1:]
	container, err := s.lab.AddHost(name, "172.17.0.1"+d[1:]+"/24") // the lab wants different addresses
	s.check(err)
	s.check(container.PlugInto(s.lab.Host(d)))
	s.sysctls(d, "ipv4.ip_forward=1", "ipv6.conf.all.forwarding=1")
	s.ip(d, "link add docker0 up type bridge", "link set "+name+" master docker0 up", "address add 172.17.0.1/24 dev docker0",
		"address add fd17::1/64 dev docker0 nodad")
	s.ip(name, "address add 172.17.0.2/24 dev eth0", "address add fd17::2/64 dev eth0 nodad", "route add default via 172.17.0.1", "route add ::/0 via fd17::1")
	s.serve(name, localPort)
	s.nft(d, published)
	return name
}

// Each obstacle is tried with a planned move and with a power loss.
func TestWaitingClientsBehindObstacles(t *testing.T) {
	t.Parallel()
	firewalls := func(s *waitingSite) {
		s.nft("gw", fmt.Sprintf(dropsInvalid, "ct state established ct status assured tcp flags syn,ack / syn,ack "+
			"tcp option sack-perm missing drop;"))
		for _, d := range pair {
			s.nft(d, hardened)
		}
	}
	for name, c := range map[string]struct {
		instance string
		prepare  func(*waitingSite)
	}{"firewalls": {"", firewalls}, "vmac": {" use_vmac\n", func(*waitingSite) {}}} {
		t.Run(name, func(t *testing.T) {
			s := queuedWaitingSite(t, waitingConf{instance: c.instance, cluster: releaseOn}, onRaft)
			c.prepare(s)
			containers := map[string]string{"d1": s.addContainer("d1"), "d2": s.addContainer("d2")}
			s.begin()
			wait := func(d string) {
				s.wait(localPort, d)
				s.wait(8081, containers[d])
				s.wait(8082, d)
			}
			wait("d1")
			s.releasesAt("drain", "d2", func() { s.tryCtl("d1", "drain", "d1", "--yes") })
			s.closes("d1", "sport = :81")
			s.closes("c1", "sport = :81")
			wait("d2")
			s.releasesAt("power loss", "d1", func() { s.cutPower("d2") })
			wait("d1")
		})
	}
}

// The script of a cloud moves the address only at its end. Until then, no client can reach the new owner.
func TestReleaseAwaitsNotifyScript(t *testing.T) {
	s := queuedWaitingSite(t, waitingConf{cluster: releaseOn}, onRaft)
	gate := filepath.Join(s.dir, "gate")
	s.conf.instance = fmt.Sprintf(" @d2 notify_master %s\n", s.script("move.sh", "until [ -e gate ]; do sleep 0.1; done"))
	s.begin()
	s.wait(localPort, "d1")
	time.Sleep(knownAfter)
	count := len(s.waiting())
	s.cutPower("d1")
	s.arrives("d2")
	time.Sleep(releaseLimit)
	if left := len(s.waiting()); left != count {
		t.Fatalf("%d clients were released before the script had ended", count-left)
	}
	s.nft("gw", "table inet provider { chain forward { type filter hook forward priority 0; drop; }; }")
	s.check(os.WriteFile(gate, nil, 0o644))
	time.Sleep(time.Second) // the provider is slower than the script
	s.releasesAt("a late route", "d2", func() { s.nft("gw", "delete table inet provider") })
}

// splitBrain lets the directors hear nothing of each other but ARP and neighbour discovery.
const splitBrain = `table bridge split { chain forward { type filter hook forward priority 0;
	iifname { "d1", "d2" } oifname { "d1", "d2" } meta l4proto { 112, tcp, icmp } drop
	iifname { "d1", "d2" } oifname { "d1", "d2" } icmpv6 type echo-request drop
}; }`

// Nothing ends a connection that survives under keepalived, unless another director has replaced its owner.
func TestWaitingClientsStay(t *testing.T) {
	t.Parallel()
	for name, instance := range map[string]string{"keyword": "", "vmac": " use_vmac\n"} {
		t.Run(name, func(t *testing.T) {
			s := queuedWaitingSite(t, waitingConf{instance: instance, cluster: releaseOn}, onRaft)
			s.begin()
			conns := s.wait(localPort, "d1")
			time.Sleep(knownAfter)
			s.onSwitch("nft '" + splitBrain + "'")
			s.arrives("d2")
			time.Sleep(2 * releaseLimit)
			s.onSwitch("nft delete table bridge split")
			s.leaves("d2")
			for _, d := range pair {
				s.check(s.director(d).Upgrade(s.ctx))
			}
			s.comesToPrint(20*time.Second, "d1", "status", "HEALTHY")
			s.conf.instance += " garp_master_repeat 2\n"
			s.push()
			s.signal(syscall.SIGKILL, s.worker("d1", "checker", nil))
			time.Sleep(releaseLimit)
			s.survive("a split brain, upgrades, a push and a crash", conns, "d1")
			s.releasesAt("a power loss after all that", "d2", func() { s.cutPower("d1") })
		})
	}
	t.Run("primary", func(t *testing.T) {
		s := queuedWaitingSite(t, waitingConf{primary: true}, onRaft)
		s.begin()
		conns := s.wait(localPort, "d1")
		time.Sleep(knownAfter)
		s.demote()
		s.leaves("d1")
		time.Sleep(releaseLimit)
		s.promote("d1")
		s.arrives("d1")
		s.stopDaemon("d1")
		s.startDaemon("d1")
		s.arrives("d1")
		s.survive("a failed check and a restart", conns, "d1")
	})
	t.Run("default", func(t *testing.T) {
		s := queuedWaitingSite(t, waitingConf{}, onRaft)
		s.begin()
		conns := s.wait(localPort, "d1")
		time.Sleep(knownAfter)
		s.ctl("d1", "drain", "d1", "--yes")
		time.Sleep(releaseLimit)
		s.ctl("d1", "undrain", "d1")
		s.arrives("d1")
		time.Sleep(time.Second)
		s.survive("a move there and back", conns, "d1")
	})
	// DNAT to another host survives a move, because the new owner's connection tracking picks the connection up.
	t.Run("forwarded", func(t *testing.T) {
		s := queuedWaitingSite(t, waitingConf{cluster: releaseOn}, onRaft)
		s.addHost("rs1")
		s.serve("rs1", localPort)
		s.ip("rs1", "route replace default via "+vip.String())
		for _, d := range pair {
			s.sysctls(d, "ipv4.ip_forward=1", "ipv4.conf.all.send_redirects=0", "ipv4.conf.eth0.send_redirects=0")
			s.nft(d, published)
		}
		s.begin()
		conn := s.connect("client", netip.AddrPortFrom(vip, 8083), "rs1")
		time.Sleep(knownAfter)
		s.ctl("d1", "drain", "d1", "--yes")
		time.Sleep(releaseLimit)
		s.survive("a drain", []net.Conn{conn}, "rs1")
	})
}

// A director of 0.10.0 ignores the lists, and keeps the keyword out of the cluster.
func TestWaitingClientsWithOlderRelease(t *testing.T) {
	needReleases(t)
	s := queuedWaitingSite(t, waitingConf{primary: true}, onRaft)
	s.install("d2", filepath.Join(os.Getenv(binEnv), fifthRelease))
	s.begin()
	s.wait(localPort, "d1")
	switchOver := func(d string) []net.Conn {
		time.Sleep(knownAfter)
		s.switchTo(d)
		s.arrives(d)
		s.comesToPrint(15*time.Second, d, "status", "HEALTHY")
		return s.wait(localPort, d)
	}
	ofOldOwner := switchOver("d2")
	switchOver("d1")
	keyword := waitingConf{primary: true, cluster: releaseOn}
	s.prints("d1", "push "+s.write("keyword.conf", keyword.String()), 7, "release_clients", "d2")
	s.install("d2", os.Getenv(binEnv))
	s.check(s.director("d2").Upgrade(s.ctx))
	s.comesToPrint(15*time.Second, "d2", "status", "HEALTHY")
	for _, c := range ofOldOwner { // nobody knows of these
		s.check(c.Close())
	}
	s.releasesAt("a switchover after the upgrade", "d2", func() { s.switchTo("d2") })
}
