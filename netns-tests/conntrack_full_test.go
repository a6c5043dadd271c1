package netnstests

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"
)

// smallConntrack makes the conntrack tables small enough to fill. All network namespaces of a kernel share
// the limit. The fewer buckets a full table has, the sooner it evicts the entry of the owner's own adverts.
const smallConntrack = "modprobe nf_conntrack; echo %d >/proc/sys/net/netfilter/nf_conntrack_buckets; " +
	"echo 400 >/proc/sys/net/netfilter/nf_conntrack_max"

const fullTable = "the conntrack table is full"

// fillConntrack keeps a director's table full of established connections, which the kernel never evicts.
// It returns a function that empties the table again.
func (s *graySite) fillConntrack(d string) (end func()) {
	host := s.lab.Host(d)
	s.sh(d, "echo 1 >/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_close")
	ln, err := host.Listen("tcp", "127.0.0.1:0")
	s.check(err)
	ctx, cancel := context.WithCancel(s.ctx)
	var filler sync.WaitGroup
	filler.Go(func() {
		for ctx.Err() == nil {
			attempt, stop := context.WithTimeout(ctx, 50*time.Millisecond)
			c, err := host.DialContext(attempt, "tcp", ln.Addr().String())
			if stop(); err != nil {
				continue
			}
			_ = c.(*net.TCPConn).SetLinger(0) // TIME_WAIT would keep the entry for two minutes
			context.AfterFunc(ctx, func() { _ = c.Close() })
		}
	})
	end = sync.OnceFunc(func() {
		cancel()
		filler.Wait()
		_ = ln.Close()
	})
	s.Cleanup(end)
	return end
}

// The owner's full table drops new clients, pings and its successor's adverts. The successor must keep the
// VIP all the same. With "heal off" the VIP moves only once the table also drops the owner's own adverts. By
// chance, it may do that to one instance of the sync group alone.
func TestFullConntrackTable(t *testing.T) {
	for _, c := range []struct {
		name, cluster string
		buckets       int
		evict         string // a command that follows the start of the fault
	}{
		{"heal", "", 65536, "true"},
		{"mute", " heal off\n", 512, "true"},
		{"half-mute", "", 65536, "iptables-legacy -A OUTPUT -o eth0 -p 112 -j DROP"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if inOwnGuest(t, fmt.Sprintf(smallConntrack, c.buckets)) {
				newGraySite(newWorld(t), true, pair...).playFullTable(c.cluster, c.evict)
			}
		})
	}
}

func (s *graySite) playFullTable(cluster, evict string) {
	for _, d := range pair { // a stateful firewall turns connection tracking on
		s.sh(d, "iptables-legacy -A INPUT -m conntrack --ctstate ESTABLISHED -j ACCEPT")
	}
	s.startHealing(cluster)
	s.keepFetching()
	before, began := s.takeovers(), time.Now()
	empty := s.fillConntrack("d1")
	s.sh("d1", evict)
	s.Logf("the client is served again after %v", s.servedWithin(time.Minute, began))
	s.owned(7*time.Second, "d2", vip, pair...) // later, an advert may pass by chance
	s.servedWithin(5*time.Second, time.Now())
	s.steady(25*time.Second, "d2", vip, pair...)
	s.servedWithin(2*time.Second, time.Now())
	if n := s.takeovers() - before; n != 1 {
		s.Errorf("there were %d takeovers", n)
	}
	s.comesToPrint(20*time.Second, "d2", "status", "d2 MASTER", "!TWO OWNERS", ": d1: "+fullTable)
	status := s.tryCtl("d2", "status").out
	if headline, _, _ := strings.Cut(status, "\n"); !strings.Contains(headline, fullTable) {
		s.Errorf("the first problem is not the table:\n%s", status)
	}

	empty()
	s.sh("d1", "iptables-legacy -F OUTPUT")
	if cluster == "" { // the override would end by itself, but only a minute later
		s.ctl("d2", "failover", "--undo", "VI_1")
	}
	s.owned(2*time.Minute, "d1", vip, pair...)
	s.servedWithin(5*time.Second, time.Now())
}
