package netnstests

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"
)

const firstPoolPort = 20_000

// dialFrom connects from a fixed port, as the client of NFS does. Neither end has keepalive.
func (s *waitingSite) dialFrom(host string, port int, to netip.AddrPort) (conn net.Conn) {
	s.Helper()
	d := net.Dialer{Timeout: 5 * time.Second * patience, KeepAlive: -1, LocalAddr: &net.TCPAddr{Port: port}}
	s.check(s.lab.Host(host).Do(func() (err error) {
		conn, err = d.DialContext(s.ctx, "tcp", to.String())
		return err
	}))
	s.Cleanup(func() { _ = conn.Close() })
	return conn
}

// openPool connects to both VIPs in turn, from the ports after some others.
func (s *waitingSite) openPool(host string, skip, count int, port uint16) (list []net.Conn) {
	s.Helper()
	for k := skip; k < skip+count; k++ {
		list = append(list, s.dialFrom(host, firstPoolPort+k, netip.AddrPortFrom(waitingVIPs[k%2], port)))
	}
	return list
}

// listenQuietly opens manyPort on a host. Its connections stay in the accept queue, so they never send
// anything.
func (s *waitingSite) listenQuietly(host string) {
	ln, err := s.lab.Host(host).Listen("tcp", fmt.Sprint(":", manyPort))
	s.check(err)
	s.Cleanup(func() { _ = ln.Close() })
}

// releasesPool waits until all of a pool has ended and d2 says so. d2 must never count a client that still
// waits.
func (s *waitingSite) releasesPool(count int, limit time.Duration) {
	s.Helper()
	began := time.Now()
	s.eventually(limit, "the pool ends, and is counted", func() string {
		time.Sleep(100 * time.Millisecond)
		counted := s.releasedMetric("d2")
		left := len(s.waiting())
		if counted+left > count {
			s.Fatalf("%d of %d count as released, but %d still wait", counted, count, left)
		}
		return either(counted == count, "", fmt.Sprintf("%d are counted, and %d still wait", counted, left))
	})
	s.Logf("%d clients were confirmed within %v", count, time.Since(began).Round(100*time.Millisecond))
}

const (
	masquerades = `table inet nat { chain postrouting { type nat hook postrouting priority 100;
	iifname client masquerade; }; }`
	// loses is on the client, so that the router's state follows packets that never arrive.
	loses = `table inet loss {
	chain input { type filter hook input priority 0; meta l4proto tcp %[1]s drop; }
	chain output { type filter hook output priority 0; meta l4proto tcp %[1]s drop; }
}`
	// onlyChallenges drops the bare ACKs outside the window, as a strict firewall before Linux 6.1 does.
	onlyChallenges = "iifname eth0 tcp flags == ack drop;"
)

// The owner loses power, and the path to its clients hinders their release. The directors' firewall keeps
// their kernels from resetting a client.
func TestReleaseIsConfirmed(t *testing.T) {
	t.Parallel()
	begin := func(t *testing.T, count int, router string) *waitingSite {
		s := queuedWaitingSite(t, waitingConf{cluster: releaseOn}, onRaft)
		s.nft("gw", router)
		for _, d := range pair {
			s.nft(d, hardened)
		}
		s.listenQuietly("d1")
		s.begin()
		s.openPool("client", 0, count, manyPort)
		time.Sleep(knownAfter)
		return s
	}
	t.Run("masquerade", func(t *testing.T) {
		s := begin(t, 40, masquerades)
		s.nft("client", fmt.Sprintf(loses, ""))
		s.cutPower("d1")
		s.arrives("d2")
		time.Sleep(1200 * time.Millisecond) // the router answers the bare ACKs of the second round itself
		s.nft("client", "delete table inet loss")
		s.releasesPool(40, 5*time.Second)
	})
	t.Run("challenge-limit", func(t *testing.T) {
		s := begin(t, 4000, fmt.Sprintf(dropsInvalid, ""))
		s.nft("gw", "add rule inet stateful forward "+onlyChallenges)
		s.sysctls("client", "ipv4.tcp_challenge_ack_limit=1000")
		s.cutPower("d1")
		s.arrives("d2")
		s.releasesPool(4000, 10*time.Second)
	})
	t.Run("loss", func(t *testing.T) {
		s := begin(t, 600, fmt.Sprintf(dropsInvalid, ""))
		s.nft("client", fmt.Sprintf(loses, "numgen random mod 10 0"))
		s.cutPower("d1")
		s.arrives("d2")
		s.releasesPool(600, 40*time.Second)
	})
}

// isolationRules cuts d1 off without a loss of carrier. Its members' streams stay cut until the table "streams" is
// deleted.
const isolationRules = `table bridge cut { chain forward { type filter hook forward priority 0;
	iifname "d1" drop; oifname "d1" drop; }; }
table bridge streams { chain forward { type filter hook forward priority 0;
	iifname { "d1", "d2" } oifname { "d1", "d2" } meta l4proto tcp drop; }; }`

// publishesPort adds a port of the container to the table "published".
const publishesPort = `add rule inet published prerouting tcp dport %d dnat ip to 172.17.0.2
add rule inet published prerouting tcp dport %[1]d dnat ip6 to fd17::2`

// The owner is cut off, returns and wins before it hears of its successor. Of the clients that the successor
// has reset, some have connected to it from the same port. The successor could not reach k1, whose
// connections must survive.
func TestReturningOwnerClosesItsSide(t *testing.T) {
	t.Parallel()
	for name, firewall := range map[string]string{"plain": "", "firewalls": hardened, "dnat": hardened} {
		t.Run(name, func(t *testing.T) {
			const count = 8
			s := queuedWaitingSite(t, waitingConf{cluster: releaseOn}, onRaft)
			servers := map[string]string{"d1": "d1", "d2": "d2"}
			for _, d := range pair {
				if s.nft(d, firewall); name == "dnat" {
					servers[d] = s.addContainer(d)
					s.nft(d, fmt.Sprintf(publishesPort, manyPort))
				}
				s.listenQuietly(servers[d])
			}
			s.nft("gw", either(firewall == "", "", fmt.Sprintf(dropsInvalid, "")))
			s.nft("d2", fmt.Sprintf("table netdev blind { chain out { type filter hook egress device eth0 "+
				"priority 0; tcp dport %d-%d drop; }; }", firstPoolPort+2*count, firstPoolPort+3*count))
			s.begin()
			pool := s.openPool("client", 0, 2*count, manyPort)
			kept := s.openPool("k1", 2*count, count, localPort)
			time.Sleep(knownAfter)

			s.onSwitch("nft '" + isolationRules + "'")
			s.arrives("d2")
			s.endsAt("client")
			reconnect := func(n int) {
				for _, c := range pool {
					_ = c.Close() // it has ended, but still has its port
				}
				pool = s.openPool("client", 0, n, manyPort)
			}
			reconnect(count)
			time.Sleep(knownAfter)
			s.onSwitch("nft delete table bridge cut")
			s.leaves("d2")
			s.arrives("d1")
			s.onSwitch("nft delete table bridge streams")

			s.eventually(10*time.Second, "both ends close what was lost", func() string {
				time.Sleep(100 * time.Millisecond)
				return strings.Join(append(s.sockets(servers["d1"], fmt.Sprint("sport = :", manyPort)),
					s.sockets("client", onVIPs("dst"))...), "")
			})
			reconnect(2 * count)
			s.survive("the return", kept, "d1")
		})
	}
}
