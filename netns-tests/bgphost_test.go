package netnstests

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/routerlab"
)

// staysWith checks that the router sends routedVIP only to one director for some time.
func (r *bgpRouter) staysWith(d time.Duration, hop netip.Addr) {
	r.w.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if hops := r.route.NextHops(); len(hops) != 1 || hops[0] != hop {
			r.w.Fatalf("the next hops are %v, want %v all the time", hops, hop)
		}
	}
}

const redistributingBIRD = `router id %v;
protocol device {}
protocol kernel { kernel table 100; learn; scan time 1; ipv4 { import all; export none; }; }
protocol bgp {
  local as 65010;
  neighbor 192.168.2.1 as 65000;
  connect delay time 1;
  ipv4 { import none; export filter { bgp_med = krt_metric; accept; }; };
}
`

const kernelTablePair = `vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 51
    @d1 priority 150
    virtual_ipaddress {
        198.51.100.10/32
    }
}
cluster {
    bgp {
        kernel_table 100
        announce VI_1
    }
}
`

// BIRD keeps announcing the kernel route of a clusterd that hangs.
func TestBGPKernelRouteOfHungOwner(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1", "d2", "gw")
	o := routerlab.Options{Kind: routerlab.BIRD, AS: 65000}
	for _, d := range []string{"d1", "d2"} {
		o.Neighbors = append(o.Neighbors, routerlab.Neighbor{Addr: w.lab.Host(d).Addr(), AS: 65010})
	}
	r := w.startRouter("gw", o)
	w.form("d1", "d2")
	for _, d := range []string{"d1", "d2"} {
		w.startRouter(d, routerlab.Options{Kind: routerlab.BIRD, Config: fmt.Sprintf(redistributingBIRD, addresses[d])})
	}
	w.ctl("d1", "push", w.write("a.conf", kernelTablePair))
	r.routesTo("d1")
	w.comesToPrint(20*time.Second, "d1", "status -o json", `"med": 100`)
	signal := func(sig syscall.Signal) {
		processes, err := w.lab.Host("d1").Processes()
		w.check(err)
		for _, p := range processes {
			if strings.Contains(p.Args[0], "clusterd") {
				w.signal(sig, p.PID)
			}
		}
	}
	signal(syscall.SIGSTOP)
	r.routesTo("d2")
	r.staysWith(16*time.Second, w.lab.Host("d2").Addr()) // a BGP session's route would have expired after 12 s
	signal(syscall.SIGCONT)
	r.routesTo("d1")
}

// The VIP of V6 is not announced. It is the newest address on the router's link, so Linux prefers it as a source.
const vipOnRouterLink = `vrrp_instance V6 {
    interface eth0
    virtual_router_id 52
    advert_int 0.2
    virtual_ipaddress {
        2001:db8:2::99/64
    }
}
`

func TestBGPAvoidsVIPAsSource(t *testing.T) {
	t.Parallel()
	w := newDualStackWorld(t, "d1", "gw")
	file := w.write("a.conf", vipOnRouterLink)
	w.startFromFile("d1", file)
	w.owned(10*time.Second, "d1", netip.MustParseAddr("2001:db8:2::99"), "d1")
	w.sh("d1", "ip route get 2001:db8:2::1 | grep 'src 2001:db8:2::99'")
	r := w.startRouter("gw", routerlab.Options{Kind: routerlab.BIRD, AS: 65000, GracefulRestart: true,
		BFDMultiplier: 30, Neighbors: []routerlab.Neighbor{{Addr: ipv6Of("d1"), AS: 65010, BFD: true, TTLSecurity: true}}})
	w.write("a.conf", vipOnRouterLink+fmt.Sprintf(routedAlone,
		"local_as 65010\nneighbor 2001:db8:2::1 {\nremote_as 65000\nttl_security\nbfd\nbfd_multiplier 30\n}"))
	w.reload("d1")
	r.routesTo("d1")
	w.comesToPrint(10*time.Second, "d1", "status -o json", `"bfd": "up"`)
}

// Another program has the BFD port, and so perhaps a session with the same router.
func TestBFDWaitsForItsPort(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1", "gw")
	listen := func(host string) (c *net.UDPConn) {
		w.check(w.lab.Host(host).Do(func() (err error) {
			c, err = net.ListenUDP("udp4", &net.UDPAddr{Port: 3784})
			return err
		}))
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	other, router := listen("d1"), listen("gw")
	packet := make([]byte, 100)
	hears := func(within time.Duration) bool {
		w.check(router.SetReadDeadline(time.Now().Add(within)))
		_, err := router.Read(packet)
		return err == nil
	}
	w.startFromFile("d1", w.write("a.conf", fmt.Sprintf(routedAlone, routedNeighbor)))
	w.comesToPrint(10*time.Second, "d1", "status", ":3784")
	if hears(3 * time.Second) {
		t.Fatal("clusterd sends BFD packets without the port")
	}
	w.comesToPrint(10*time.Second, "d1", "status", "kernel_table")
	if w.check(other.Close()); !hears(patience * 10 * time.Second) {
		t.Fatal("clusterd sends no BFD packets although the port is free")
	}
	if packet[1]&0x08 == 0 { // neither FRR 8.4 nor BIRD 2.0 acts on it
		t.Error("the C bit is clear, so a router may take a BFD failure for a graceful restart")
	}
}
