package netnstests

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/routerlab"
	"quorate/internal/harness/testenv"
)

// routedVIP is in no subnet of the lab.
var routedVIP = netip.MustParseAddr("198.51.100.10")

// bgpRouter is a routing daemon.
type bgpRouter struct {
	*routerlab.Router
	w     *world
	route *routerlab.Watcher // of routedVIP
}

// startBGPRouter starts a router on gw in AS 65000 for directors in AS 65010, with BFD and the password "secret".
func (w *world) startBGPRouter(kind routerlab.Kind, directors ...string) *bgpRouter {
	w.Helper()
	o := routerlab.Options{Kind: kind, AS: 65000, GracefulRestart: true, BFDMultiplier: 30}
	for _, d := range directors {
		o.Neighbors = append(o.Neighbors,
			routerlab.Neighbor{Addr: w.lab.Host(d).Addr(), AS: 65010, BFD: true, Password: "secret"})
	}
	return w.startRouter("gw", o)
}

// startRouter starts a routing daemon on any host.
func (w *world) startRouter(host string, o routerlab.Options) *bgpRouter {
	w.Helper()
	if err := o.Kind.Available(); err != nil {
		testenv.Missing(w, err.Error())
	}
	o.Dir = filepath.Join(w.dir, host+"-router")
	r := &bgpRouter{w: w, route: w.watchRoute(host, routedVIP)}
	var err error
	if r.Router, err = routerlab.Start(w.ctx, routerlab.On(w.lab.Host(host)), o); err != nil {
		w.Fatal(err)
	}
	w.Cleanup(func() {
		if w.Failed() {
			w.Log(r.Log())
		}
	})
	return r
}

func (w *world) watchRoute(host string, vip netip.Addr) (route *routerlab.Watcher) {
	w.Helper()
	if err := w.lab.Host(host).Do(func() (err error) { route, err = routerlab.Watch(vip); return err }); err != nil {
		w.Fatal(err)
	}
	w.Cleanup(route.Close)
	return route
}

// routesTo waits until the router sends routedVIP to exactly these directors.
func (r *bgpRouter) routesTo(directors ...string) {
	r.w.Helper()
	var want []netip.Addr
	for _, d := range directors {
		want = append(want, r.w.lab.Host(d).Addr())
	}
	if err := r.route.Await(patience*10*time.Second, want...); err != nil {
		r.w.Fatal(err)
	}
}

// keepsRoute checks that the router has a route throughout f.
func (r *bgpRouter) keepsRoute(what string, f func()) {
	r.w.Helper()
	before := len(r.route.Changes())
	f()
	if changes := r.route.Changes()[before:]; slices.ContainsFunc(changes,
		func(c routerlab.Change) bool { return len(c.NextHops) == 0 }) {
		r.w.Fatalf("%s withdrew the route: %v", what, changes)
	}
}

// logs waits until a host has logged a text once more than before f.
func (w *world) logs(host, text string, f func()) {
	w.Helper()
	before := strings.Count(w.logOf(host), text)
	f()
	w.eventually(10*time.Second, host+" logs "+text, func() string {
		if strings.Count(w.logOf(host), text) == before {
			return "not logged"
		}
		return ""
	})
}

func (w *world) noBGPWorker(host string) {
	w.Helper()
	w.eventually(5*time.Second, "no bgp worker", func() string {
		return strings.Trim(fmt.Sprint(w.running(host, "clusterd: bgp")), "[]")
	})
}

const routedPair = `vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 51
    @d1 priority 150
    @far priority 100
    unicast_peer {
        @d1 192.168.3.211
        @far 192.168.2.210
    }
    virtual_ipaddress {
        198.51.100.10/32
    }
`

const routedPairBGP = `    track_service {
        bgp
    }
}
@d1 $ROUTER=192.168.2.1
@far $ROUTER=192.168.3.1
cluster {
    bgp {
        local_as 65010
        graceful_restart 60
        announce VI_1
        neighbor $ROUTER {
            remote_as 65000
            password secret
            bfd
            bfd_multiplier 30
        }
    }
}
`

// Two directors in different subnets elect an owner, which announces the VIP.
func TestBGPOwner(t *testing.T) {
	t.Parallel()
	for _, kind := range []routerlab.Kind{routerlab.FRR, routerlab.BIRD} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, "d1", "far", "gw", "client")
			w.sh("gw", "ip address add 192.168.3.1/24 dev eth0 && cd /proc/sys/net/ipv4 && echo 1 >ip_forward && "+
				"echo 0 | tee conf/*/send_redirects")
			w.sh("d1", "ip route add default via 192.168.2.1")
			w.sh("client", "ip route add default via 192.168.2.1")
			w.sh("far", "ip route add default via 192.168.3.1")
			r := w.startBGPRouter(kind, "d1", "far")
			w.form("d1", "far")
			w.ctl("d1", "push", w.write("plain.conf", routedPair+"}\n"))
			w.noBGPWorker("d1")
			w.ctl("d1", "push", w.write("bgp.conf", routedPair+routedPairBGP))
			r.routesTo("d1")
			w.sh("client", "ping -c1 -w5 198.51.100.10")
			testBGPRestarts(w, r)
			testBGPMoves(w, r)

			r.Stop()
			w.comesToPrint(10*time.Second, "d1", "status", "no BGP session between router 192.168.2.1 and d1",
				"d1 MASTER")
			w.ctl("d1", "push", "plain.conf", "--if-rev", "2", "--yes")
			w.noBGPWorker("d1")
		})
	}
}

func testBGPRestarts(w *world, r *bgpRouter) {
	w.comesToPrint(10*time.Second, "d1", "status -o json", `"bfd": "up"`)
	// FRR may reset a neighbor's very first session, when it recreates its BFD session.
	before := len(w.logOf("d1"))
	for _, name := range []string{"vrrp", "checker", "bgp"} {
		r.keepsRoute("a restart of the "+name+" worker", func() {
			done := map[string]string{"vrrp": "Entering MASTER", "checker": "event=bgp.up", "bgp": "event=bgp.up"}[name]
			w.logs("d1", done, func() { w.signal(syscall.SIGKILL, w.worker("d1", name, nil)) })
		})
	}
	r.keepsRoute("an upgrade", func() {
		w.logs("d1", "event=bgp.up", func() { w.sh("d1", program(w, "clusterd")+" --upgrade --run-dir "+w.runDir("d1")) })
		w.steady(4*time.Second, "d1", routedVIP, "d1", "far") // longer than BFD's detection time
	})
	if strings.Contains(w.logOf("d1")[before:], "event=bgp.down") {
		w.Fatal("the session was lost")
	}
}

func testBGPMoves(w *world, r *bgpRouter) {
	r.keepsRoute("a drain", func() {
		w.ctl("d1", "drain", "d1", "--yes")
		r.routesTo("far")
		w.sh("client", "ping -c1 -w5 198.51.100.10")
		w.ctl("d1", "undrain", "d1", "--yes")
		r.routesTo("d1")
	})
	w.sh("gw", "nft 'add table ip t; add chain ip t c { type filter hook input priority 0; }; "+
		"add rule ip t c ip saddr 192.168.2.210 tcp dport 179 drop'")
	r.routesTo("far") // track_service moves the VIP
	w.sh("gw", "nft delete table ip t")
	r.routesTo("d1")

	w.kill("d1")
	r.routesTo("far") // before graceful_restart expires
	w.clusterd("d1")
	r.routesTo("d1")
}

const routedAlone = `vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 51
    version 3
    advert_int 0.2
    virtual_ipaddress {
        198.51.100.10/32
    }
}
cluster {
    bgp {
        announce VI_1
        %s
    }
}
`

const routedNeighbor = "local_as 65010\nneighbor 192.168.2.1 {\nremote_as 65000\npassword secret\nbfd\n}\n"

// With kernel_table, the route follows the file, is repaired, and is never left behind.
func TestBGPKernelTable(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1")
	inTable := func(want string) {
		t.Helper()
		w.eventually(5*time.Second, "the route is in table "+want, func() string {
			out, err := w.lab.Host("d1").Command(w.ctx, "sh", "-c",
				"ip route show table all proto 113 | sed 's/.*table //; s/ .*//'").CombinedOutput()
			if err != nil || strings.TrimSpace(string(out)) != want {
				return fmt.Sprintf("%q, %v", out, err)
			}
			return ""
		})
	}
	file := w.write("a.conf", fmt.Sprintf(routedAlone, "kernel_table 100"))
	w.startFromFile("d1", file)
	inTable("100")
	w.sh("d1", "ip route flush table 100")
	inTable("100")
	w.write("a.conf", fmt.Sprintf(routedAlone, "kernel_table 101"))
	w.reload("d1")
	inTable("101")
	w.noBGPWorker("d1")
	w.end("d1", "clusterd", syscall.SIGTERM)
	inTable("")

	w.startFromFile("d1", file)
	inTable("101")
	w.kill("d1")
	w.startFromFile("d1", w.write("b.conf", pairConf))
	inTable("")
}

// The bgp worker follows the other workers into a network namespace.
func TestBGPNamespace(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1", "gw")
	r := w.startBGPRouter(routerlab.BIRD, "d1")
	w.sh("d1", "ip netns add lb && ip link set eth0 netns lb && ip -n lb address add 192.168.2.210/24 dev eth0 && "+
		"ip -n lb link set eth0 up && ip -n lb link set lo up")
	w.startFromFile("d1", w.write("a.conf", "net_namespace lb\n"+fmt.Sprintf(routedAlone, routedNeighbor)))
	r.routesTo("d1")
	w.end("d1", "clusterd", syscall.SIGTERM)
	r.routesTo()
}

// BenchmarkBGPWithdrawal measures how long a router keeps the route of a failed director, with default timers.
func BenchmarkBGPWithdrawal(b *testing.B) {
	signal := func(sig syscall.Signal) func(*world) {
		return func(w *world) { w.signal(sig, w.running("d1", "clusterd")[0]) }
	}
	for _, kind := range []routerlab.Kind{routerlab.FRR, routerlab.BIRD} {
		for _, c := range []struct {
			name, setting string
			fault         func(*world)
		}{
			{"silent", "", func(w *world) { _ = w.lab.Host("d1").Link(false) }},
			{"stopped", "", signal(syscall.SIGTERM)},
			{"supervisor-killed", "", signal(syscall.SIGKILL)},
			{"all-killed", "", func(w *world) { w.kill("d1") }},
			{"all-killed-no-restart", "graceful_restart 0", func(w *world) { w.kill("d1") }},
		} {
			b.Run(string(kind)+"/"+c.name, func(b *testing.B) {
				var worst time.Duration
				for b.Loop() {
					w := newWorld(b, "d1", "gw")
					r := w.startBGPRouter(kind, "d1")
					w.startFromFile("d1", w.write("a.conf", fmt.Sprintf(routedAlone, routedNeighbor+c.setting)))
					r.routesTo("d1")
					w.comesToPrint(10*time.Second, "d1", "status -o json", `"bfd": "up"`)
					began := time.Now()
					c.fault(w)
					r.routesTo()
					changes := r.route.Changes()
					worst = max(worst, changes[len(changes)-1].At.Sub(began))
				}
				b.ReportMetric(0, "ns/op")
				b.ReportMetric(float64(worst.Milliseconds()), "worst-ms")
			})
		}
	}
}
