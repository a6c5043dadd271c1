package netnstests

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/lab"
	"quorate/internal/harness/routerlab"
	"quorate/internal/program/dropin"
)

const operatedConf = `cluster {
    bgp {
        local_as 65010
        active_active 198.51.100.10
        neighbor 192.168.2.1 {
            remote_as 65000
            password secret
            bfd
            bfd_multiplier 30
        }
    }
}
virtual_server 198.51.100.10 80 {
    protocol TCP
    lb_algo mh
    mh-port
    lb_kind DR
    delay_loop 1
    real_server 192.168.2.221 80 {
        TCP_CHECK {
        }
    }
}
`

// An operator inspects, drains and reconfigures two active directors. No step costs the route or a connection.
func TestBGPOperations(t *testing.T) {
	if !inGuest(t) {
		return
	}
	w := newWorld(t, "d1", "d2", "gw", "rs1", "client")
	w.sh("gw", "cd /proc/sys/net/ipv4 && echo 1 | tee ip_forward fib_multipath_hash_policy && "+
		"echo 0 | tee conf/*/send_redirects")
	w.sh("client", "ip route add default via 192.168.2.1")
	w.sh("rs1", "ip route add default via 192.168.2.1")
	w.ctl("rs1", "realserver", "setup", "--vip", routedVIP.String())
	w.web("rs1")
	r := w.startBGPRouter(routerlab.BIRD, "d1", "d2")
	w.form("d1", "d2")
	w.prints("d1", "push "+w.write("good.conf", operatedConf), 0)
	w.ctl("d1", "wait", "--for=healthy", "--for=vip=198.51.100.10=d2")
	r.routesTo("d1", "d2")
	conns := w.holdRouted(24)

	w.comesToPrint(10*time.Second, "d2", "rs list -o json", `"active_connections": 24`)
	w.prints("d2", "sync verify", 0, "any", " 24 ")
	w.prints("d2", "conn --list 1 --state EST", 0, "and 23 more")
	w.prints("d2", "services", 0, "d1+d2: 1/1 up")
	w.prints("rs1", "doctor --vip 198.51.100.10:80", 0)
	w.comesToPrint(10*time.Second, "d1", "doctor", "generation 1", "!198.51.100.10", "!BGP", "!BFD", "!clusterbgp")
	r.keepsRoute("an operation", func() {
		testBGPDrains(w, r)
		testBGPFollowsKeepalived(w, r)
		w.write("bad.conf", strings.Replace(operatedConf, "secret", "wrong", 1))
		w.prints("d2", "push bad.conf", 8, "d1: the BGP session with 192.168.2.1 is down", "password", "!d2: the BGP")
		w.ctl("d1", "wait", "--for=healthy")
		w.write("reset.conf", strings.Replace(operatedConf, "bfd\n", "bfd\n@d1 source_ip 192.168.2.210\n", 1))
		w.prints("d2", "push reset.conf", 0)
		r.routesTo("d1", "d2")
	})
	w.comesToPrint(20*time.Second, "d1", "status", "%", "!100%", "2/2 up")
	for _, c := range conns {
		if err := c.Ask(); err != nil {
			t.Error(err)
		}
	}

	r.Stop()
	w.comesToPrint(10*time.Second, "d1", "status", "CRITICAL", "NO ROUTE", "router 192.168.2.1 and d1, d2")
	w.prints("d1", "push "+w.write("later.conf", strings.Replace(w.ctl("d1", "get", "--show-secrets"),
		"delay_loop 1", "delay_loop 2", 1)), 0)
}

// holdRouted opens connections to routedVIP that keep sending requests.
func (w *world) holdRouted(n int) (list lab.Conns) {
	w.Helper()
	list, err := w.clientOf(netip.AddrPortFrom(routedVIP, 80)).OpenMany(w.ctx, n)
	w.check(err)
	for _, c := range list {
		go c.Keep(w.ctx, time.Second)
	}
	return list
}

// testBGPFollowsKeepalived: a member whose keepalived service is stopped gets no share of the traffic.
func testBGPFollowsKeepalived(w *world, r *bgpRouter) {
	w.check(dropin.Follow(w.stateDir("d1"), filepath.Join(w.dir, "keepalived.pid")))
	r.routesTo("d2")
	w.comesToPrint(10*time.Second, "d2", "status", "d1 serves no VIPs until its keepalived service is started")
	w.check(os.Remove(filepath.Join(w.stateDir("d1"), dropin.FollowsName)))
	r.routesTo("d1", "d2")
	w.ctl("d1", "wait", "--for=healthy")
}

func testBGPDrains(w *world, r *bgpRouter) {
	w.prints("d1", "failover 198.51.100.10", 7, "is active-active")
	w.prints("d2", "drain d1", 0, "d1 has withdrawn its route; traffic goes to d2")
	r.routesTo("d2")
	w.prints("d1", "why 198.51.100.10", 0, "it is drained", "it serves the VIP", "route withdrawn")
	w.prints("d1", "events 198.51.100.10", 0, "route.demoted")
	w.prints("d1", "conn --list 1 --state EST", 0, "synced copy on d2", "and 23 more")
	w.prints("d2", "drain --local", 7, "no other director can take", "d1 is drained")
	w.prints("d2", "drain --local --force", 1, "d2 keeps announcing its route as a last resort",
		"do not stop d2")
	w.prints("d2", "undrain --local", 0, "d2 announces its route again")
	w.prints("d2", "undrain d1", 0, "d1 announces its route again")
	r.routesTo("d1", "d2")
}

// A standalone director reports its routes, and doctor notices that -P disables them.
func TestBGPStandaloneOperations(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1", "gw")
	w.startBGPRouter(routerlab.BIRD, "d1")
	file := w.write("a.conf", fmt.Sprintf(routedAlone, routedNeighbor))
	w.sh("gw", "nft 'add table ip t; add chain ip t c { type filter hook output priority 0; }; "+
		"add rule ip t c udp dport 3784 drop'")
	w.startFromFile("d1", file)
	w.comesToPrint(20*time.Second, "d1", "status", "BFD is down between router 192.168.2.1 and d1")
	w.sh("gw", "nft delete table ip t")
	w.ctl("d1", "wait", "--for=healthy", "--for=vip=198.51.100.10")
	w.prints("d1", "status", 0, "announced", "1/1 up")
	w.prints("d1", "why 198.51.100.10", 0, "became MASTER", "announced by the owner of VI_1")
	w.end("d1", "clusterd", syscall.SIGTERM)
	w.startFromFile("d1", file, "-P")
	w.comesToPrint(10*time.Second, "d1", "doctor", "runs with -P")
}
