package netnstests

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/routerlab"
	"quorate/internal/harness/testenv"
	"quorate/node/announce"
	"quorate/sim/demo"
)

// A director withdraws only if it alone is broken.
func TestECMPHealth(t *testing.T) {
	t.Parallel()
	routers := []string{"bird"}
	if testenv.Soak() {
		routers = append(routers, "frr")
	}
	for _, router := range routers {
		ecmpCase{"cuts", router, 3, []demo.Service{ecmpDR}}.run(t, func(l *ecmpLab) {
			l.start("")
			if testenv.Soak() { // otherwise the scenario active-active-partial covers it
				l.loseOneServer()
			}
			conns := l.openSynced()
			l.loseServers(conns)
			l.losePeers(conns)
		})
	}
}

// loseOneServer cuts one director off from one of the real servers.
func (l *ecmpLab) loseOneServer() {
	repair := l.cut("d1", ecmpDR.Server(1))
	l.routedWithout("d1")
	l.reaches("d1", announce.Partial, false)
	repair()
	l.poolHas(4)
	l.allRouted()
}

// loseServers cuts first one director off from the real servers, and then all.
func (l *ecmpLab) loseServers(conns demo.Conns) {
	servers := []netip.Addr{ecmpDR.Server(1), ecmpDR.Server(2), ecmpDR.Server(3), ecmpDR.Server(4)}
	repairs := []func(){l.cut("d1", servers...)}
	l.routedWithout("d1")
	l.reaches("d1", announce.NoServers, false)
	l.survive(conns, "d1 cut off from the real servers")

	events := l.routeEvents(func() {
		repairs = append(repairs, l.cut("d2", servers...), l.cut("d3", servers...))
		for _, d := range l.Directors() {
			l.reaches(d, announce.NoServers, true)
		}
		l.allRouted()
	})
	if slices.ContainsFunc(events, func(c routerlab.Change) bool { return len(c.NextHops) == 0 }) {
		l.Errorf("the router lost the route while the directors went blind: %v", events)
	}
	l.steady("being blind together", func() { time.Sleep(4 * time.Second) })
	for _, repair := range repairs {
		repair()
	}
	l.poolHas(len(servers))
	for _, d := range l.Directors() {
		l.reaches(d, announce.Active, true)
	}
	l.allRouted()
	l.survive(conns, "all were blind")
}

// losePeers cuts the directors off from each other, which ends the cluster quorum and stalls connection sync.
func (l *ecmpLab) losePeers(conns demo.Conns) {
	var unsynced demo.Conns
	l.steady("losing the quorum", func() {
		l.lossless("no quorum", func() {
			l.cut("d1", l.Host("d2").Addr(), l.Host("d3").Addr())
			l.cut("d2", l.Host("d1").Addr(), l.Host("d3").Addr())
			l.cut("d3", l.Host("d1").Addr(), l.Host("d2").Addr())
			unsynced = l.open()
			time.Sleep(8 * time.Second) // elections and the peers' reports time out
		})
	})
	missing, err := l.Missing("d2", unsynced)
	if err != nil || missing < len(unsynced)/2 {
		l.Fatalf("sync is not stalled: d2 lacks only %d connections; error: %v", missing, err)
	}
	l.must(l.Inject("d1", demo.Power))
	l.routedWithout("d1")
	l.survive(slices.Concat(conns, unsynced), "d1 down while sync is stalled")
}

// With "announce INSTANCE", the route follows the owner, and NAT connections survive without hashing.
func TestECMPOwnerWithNAT(t *testing.T) {
	t.Parallel()
	nat := demo.Service{VIP: ecmpDR.VIP, Method: demo.NAT}
	const instance = `
vrrp_instance WEB {
    interface eth0
    virtual_router_id 51
    @d1 priority 150
    virtual_ipaddress {
        192.168.2.254/24
        198.51.100.10/32
    }
}
`
	ecmpCase{"power", "frr", 2, []demo.Service{nat}}.run(t, func(l *ecmpLab) {
		for _, d := range l.Directors() {
			l.must(l.Host(d).Sysctl("net.ipv4.ip_forward", "1"))
		}
		for _, rs := range []string{"rs1", "rs2", "rs3", "rs4"} {
			l.must(l.IP(l.Context(), rs, "route replace default via 192.168.2.254"))
		}
		edit := strings.NewReplacer("bgp {", "bgp {\nannounce WEB", "lb_algo mh", "lb_algo wlc", "mh-port", "",
			"mh-fallback", "")
		l.must(l.Push(l.Context(), edit.Replace(l.Config())+instance))
		l.routedWithout("d2")
		l.must(l.WaitReady(l.Context()))
		conns := l.openSynced()
		defer conns.Talk(l.Context())()
		l.must(l.Inject("d1", demo.Power))
		l.routedWithout("d1")
		l.survive(conns, "the owner lost power")
	})
}
