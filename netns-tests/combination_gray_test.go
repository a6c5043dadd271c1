package netnstests

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"time"
)

// healable sites elect their owners, and have no BGP session that would notice the fault first.
func healable(c combination) bool { return steerable(c) && !speaksBGP(c) }

func healableWithNftables(c combination) bool { return healable(c) && !c.needsIPVS() }

// grayAction has a fault on a backup, which moves nothing, and then on the owner. A site has only one automatic failover
// in ten minutes, so later gray actions end with the backup.
func grayAction(limit time.Duration, set func(s *combinedSite, d string, on bool)) func(*combinedSite, *rand.Rand) {
	return func(s *combinedSite, r *rand.Rand) {
		if !s.impairBackup(r, limit, set) || s.healed {
			return
		}
		s.healed = true
		d := s.owner()
		s.judge.step("wait until the backup can take over", promise{watch: 20 * time.Second}, func() {})
		p := promise{outage: limit, to: anyOther, only: s.usedBy(d), lasts: true}
		s.judge.step("impair the owner "+d, p.because("failed-clients", s.running()...), func() { set(s, d, true) })
		s.judge.step("repair "+d, s.failback().because("failover-ended", s.running()...), func() { set(s, d, false) })
	}
}

// impairBackup turns heal on, and has a fault on a backup. It reports whether there was a backup without VIPs.
func (s *combinedSite) impairBackup(r *rand.Rand, limit time.Duration, set func(*combinedSite, string, bool)) bool {
	if !s.file.heal {
		s.file.heal = true
		s.judge.step("push heal on", promise{watch: restartWatch}, s.push)
	}
	backup := s.backup(r)
	if s.judge.owner[s.vips()[1]] == backup { // without a sync group and preemption, it may own the other VIP
		return false
	}
	s.judge.step("impair the backup "+backup, promise{lasts: true}, func() {
		set(s, backup, true)
		s.comesToPrint(limit, s.owner(), "status -o json", `"code": "path.finding"`)
	})
	s.judge.step("repair the backup "+backup, promise{}, func() { set(s, backup, false) })
	return true
}

func (s *combinedSite) loseGateway(r *rand.Rand) {
	s.loseReturnPath(r, silentGateway.limit, (*combinedSite).setGatewaySilent)
}

// loseReturnPath is harmless on an owner with direct routing, because the real servers send the replies.
func (s *combinedSite) loseReturnPath(r *rand.Rand, limit time.Duration, set func(*combinedSite, string, bool)) {
	if !s.has(lvsVIP) {
		grayAction(limit, set)(s, r)
		return
	}
	s.impairBackup(r, limit, set)
	d := s.owner()
	s.judge.step("wait until the backup can take over", promise{watch: 20 * time.Second}, func() {})
	s.judge.step("impair the owner "+d, promise{watch: 2 * limit, lasts: true}, func() { set(s, d, true) })
	s.judge.step("repair "+d, promise{}, func() { set(s, d, false) })
}

// loseRoute first waits for the minute after a move in which a notify script may be what removes a route.
func (s *combinedSite) loseRoute(r *rand.Rand) {
	if s.has(withNotify) {
		s.judge.step("wait for the routes to settle", promise{watch: 65 * time.Second}, func() {})
	}
	s.loseReturnPath(r, lostRoute.limit, (*combinedSite).setRouteLost)
}

// narrowPort adds clients that need full-size packets. The judge's own would not notice, and then nothing may move.
func (s *combinedSite) narrowPort(r *rand.Rand) {
	ctx, cancel := context.WithCancel(s.ctx)
	var requests sync.WaitGroup
	defer requests.Wait()
	defer cancel()
	for _, v := range s.vips() {
		requests.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(500 * time.Millisecond) {
				requests.Go(func() { s.echoLarge(ctx, v) })
			}
		})
	}
	grayAction(wrongMTU.limit, (*combinedSite).setWrongMTU)(s, r)
}

// echoLarge has a service send back several segments, and gives up after two seconds.
func (s *combinedSite) echoLarge(ctx context.Context, v siteVIP) {
	const size, timeout = 4000, 2 * time.Second
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := s.lab.Host("client").DialContext(ctx, "tcp", v.service().String())
	if err != nil {
		return
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(timeout))
	_, _ = fmt.Fprintf(conn, "POST / HTTP/1.0\r\nContent-Length: %d\r\n\r\n%s", size, make([]byte, size))
	_, _ = io.Copy(io.Discard, conn)
}

func (s *combinedSite) setRouteLost(d string, on bool) {
	verb := either(on, "del", "add")
	s.ip(d, "route "+verb+" default via "+addresses["gw"], "route "+verb+" ::/0 via fd02::1")
}

func (s *combinedSite) setGatewaySilent(d string, on bool) {
	command := either(on, "neighbour replace %s dev eth0 lladdr 02:00:00:00:00:99 nud permanent", "neighbour del %s dev eth0")
	s.ip(d, fmt.Sprintf(command, addresses["gw"]), fmt.Sprintf(command, "fd02::1"))
}

func (s *combinedSite) setWrongMTU(d string, on bool) {
	s.check(s.lab.Switch().Command(s.ctx, "ip", "link", "set", d, "mtu", either(on, "1400", "1500")).Run())
}

// setLossy loses packets between a director and the gateway. Lost adverts would add VRRP's own takeovers, which the
// judge forbids; TestGrayFailures has those.
func (s *combinedSite) setLossy(d string, on bool) {
	const table = `table netdev %[1]s {
		chain in { type filter hook ingress device %[1]s priority 0; ether daddr %[2]v numgen random mod 100 < 30 drop; }
		chain out { type filter hook egress device %[1]s priority 0; ether saddr %[2]v numgen random mod 100 < 30 drop; }
	}`
	rules := either(on, fmt.Sprintf(table, d, s.lab.Host("gw").MAC()), "delete table netdev "+d)
	s.check(s.lab.Switch().Command(s.ctx, "nft", rules).Run())
}

func (s *combinedSite) setPortClosed(d string, on bool) {
	if s.needsIPVS() { // a guest has no nftables
		rule := either(on, " -A", " -D") + " INPUT -p tcp --dport 80 --syn -j DROP"
		s.sh(d, "iptables-legacy"+rule+either(s.has(ipv4Only), "", "; ip6tables-legacy"+rule))
		return
	}
	s.sh(d, either(on, fmt.Sprintf("nft 'table inet closed { chain in { type filter hook input priority 0; "+
		"iifname != lo tcp dport %d drop; }; }'", localPort), "nft delete table inet closed"))
}
