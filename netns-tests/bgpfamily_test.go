package netnstests

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/routerlab"
	"quorate/sim/netns"
)

// ipv6Of returns a host's address in newDualStackWorld.
func ipv6Of(host string) netip.Addr {
	return netip.MustParseAddr("2001:db8:2::" + strings.TrimPrefix(addresses[host], "192.168.2."))
}

func newDualStackWorld(t *testing.T, hosts ...string) *world {
	t.Helper()
	needLab(t)
	occupy(t, inNamespaces, estimate(t))
	w := openWorld(t, netns.Options{IPv6: true}, hosts...)
	for _, h := range hosts {
		w.sh(h, "ip address add "+ipv6Of(h).String()+"/64 dev eth0 nodad")
	}
	return w
}

const dualStackPair = `vrrp_instance V4 {
    interface eth0
    virtual_router_id 51
    @d1 priority 150
    virtual_ipaddress {
        198.51.100.10/32
    }
    track_service {
        bgp
    }
}
vrrp_instance V6 {
    interface eth0
    virtual_router_id 52
    @d1 priority 150
    virtual_ipaddress {
        2001:db8:1::10/128
    }
    track_service {
        bgp
    }
}
cluster {
    bgp {
        local_as 65010
        announce V4 V6
        neighbor 192.168.2.1 {
            remote_as 65000
        }
        neighbor 2001:db8:2::1 {
            remote_as 65000
        }
    }
}
`

// The router has one session for each family. An owner that loses one gives up that family's VIP only.
func TestBGPSessionPerFamily(t *testing.T) {
	t.Parallel()
	w := newDualStackWorld(t, "d1", "d2", "gw")
	o := routerlab.Options{Kind: routerlab.BIRD, AS: 65000, GracefulRestart: true}
	for _, d := range []string{"d1", "d2"} {
		o.Neighbors = append(o.Neighbors, routerlab.Neighbor{Addr: w.lab.Host(d).Addr(), AS: 65010, OwnFamily: true},
			routerlab.Neighbor{Addr: ipv6Of(d), AS: 65010, OwnFamily: true})
	}
	r, route6 := w.startRouter("gw", o), w.watchRoute("gw", netip.MustParseAddr("2001:db8:1::10"))
	w.form("d1", "d2")
	w.ctl("d1", "push", w.write("a.conf", dualStackPair))
	r.routesTo("d1")
	w.check(route6.Await(patience*10*time.Second, ipv6Of("d1")))
	w.ctl("d1", "wait", "--for=healthy")
	if out := w.ctl("d1", "status"); strings.Contains(out, "does not accept") {
		t.Errorf("status complains about a family that the other session carries:\n%s", out)
	}

	before := len(route6.Changes())
	_, err := r.Query(w.ctx, "disable n0")
	w.check(err)
	r.routesTo("d2")
	_, err = r.Query(w.ctx, "enable n0")
	w.check(err)
	r.routesTo("d1")
	for _, c := range route6.Changes()[before:] {
		if len(c.NextHops) != 1 || c.NextHops[0] != ipv6Of("d1") {
			t.Errorf("the IPv6 route moved: %v", c)
		}
	}
}
