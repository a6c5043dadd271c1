package speaker

import (
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/routerlab"
	"quorate/node/announce"
	"quorate/node/host/supervisor"
)

func TestRestart(t *testing.T) {
	eachRouter(t, func(l *lab, kind routerlab.Kind) {
		l.startRouter(l.router, kind, routerlab.Neighbor{Addr: director4, AS: 65010})
		w4, w6, extra := l.watch(l.router, vip4), l.watch(l.router, vip6), l.watch(l.router, extraVIP)
		l.plan.Routes = append(l.plan.Routes, announce.Route{VIP: extraVIP, MED: 100})
		began := time.Now()
		l.start()
		check(l, w4.Await(patience, director4))
		l.Log("start to route:", time.Since(began))
		check(l, w6.Await(patience, director6))
		check(l, extra.Await(patience, director4))
		if s := l.session(0, up); s.Sent != 3 || !s.GracefulRestart {
			l.Errorf("session: %+v", s)
		}
		if out := l.run(l.director, "ss -Hltux"); out != "" {
			l.Errorf("the worker listens:\n%s", out)
		}

		l.worker.Process.Kill()
		l.worker.Wait()
		check(l, l.checker.Send(supervisor.Message{Kind: supervisor.KindPlan, Plan: &announce.Plan{}})) // stale
		l.plan.Routes, began = l.plan.Routes[:2], time.Now()
		l.start("QUORATE_DIED=it was killed")
		check(l, extra.Await(patience))
		l.Log("restart to End-of-RIB:", time.Since(began))
		before := l.session(0, up)
		if l.entry.Load() == nil {
			l.Error("the predecessor's death was not reported")
		}

		l.worker.Process.Signal(syscall.SIGHUP)
		l.plan.HoldTime *= 2
		l.plan.Routes = append(l.plan.Routes, announce.Route{VIP: extraVIP, MED: 100})
		l.send()
		l.session(0, func(s announce.Session) bool { return s.Up && s.Since.After(before.Since) && s.Flaps == 0 })
		check(l, extra.Await(patience, director4))
		for _, c := range append(w4.Changes(), w6.Changes()...) {
			if c.Deleted {
				l.Errorf("a restart removed a route: %+v", c)
			}
		}

		began = time.Now()
		l.worker.Process.Signal(syscall.SIGTERM)
		check(l, w4.Await(patience))
		l.Log("SIGTERM to withdrawal:", time.Since(began))
		check(l, w6.Await(patience))
		check(l, l.worker.Wait())
	})
}

func TestAttributes(t *testing.T) {
	eachRouter(t, func(l *lab, kind routerlab.Kind) {
		r := l.startRouter(l.router, kind, routerlab.Neighbor{Addr: director4, AS: 4200000001})
		shows := func(frr, bird []string) {
			l.Helper()
			if kind == routerlab.FRR {
				l.shows(r, "show bgp ipv4 "+vip4.String(), frr...)
			} else {
				l.shows(r, "show route all for "+vip4.String(), bird...)
			}
		}
		l.plan.LocalAS = 4200000001
		l.start()
		before := l.session(0, up)
		l.plan.Communities = []string{"65010:7", "4200000001:1:2", "no-export", "no-advertise"}
		l.send()
		shows([]string{" 4200000001\n", "metric 100,", "65010:7 no-export no-advertise", "4200000001:1:2"},
			[]string{"path: 4200000001\n", "med: 100\n", "(65010,7) (65535,65282) (65535,65281)", "(4200000001, 1, 2)"})
		l.plan.Routes[0].MED = 99
		l.send()
		shows([]string{"metric 99,"}, []string{"med: 99\n"})

		l.plan.Routes[0].Settled, l.plan.PrependDemoted = true, 2
		l.send()
		shows([]string{"  4200000001 4200000001\n"}, []string{"path: 4200000001 4200000001\n"})
		l.mu.Lock()
		l.repeated = nil
		l.mu.Unlock()
		time.Sleep(announce.OrphanedAfter)
		shows([]string{"metric 30099,", "graceful-shutdown", "  4200000001 4200000001 4200000001\n"},
			[]string{"med: 30099\n", "(65535,0)", "path: 4200000001 4200000001 4200000001\n"})
		l.send()
		shows([]string{"metric 99,"}, []string{"med: 99\n"})

		w4, w6 := l.watch(l.router, vip4), l.watch(l.router, vip6)
		l.plan.NextHops = []netip.Addr{addr("10.0.0.7"), addr("2001:db8::7")}
		l.send()
		check(l, w4.Await(patience, l.plan.NextHops[0]))
		check(l, w6.Await(patience, l.plan.NextHops[1]))
		l.plan.Routes = nil
		l.send()
		check(l, w4.Await(patience))
		check(l, w6.Await(patience))
		if s := l.session(0, up); !s.Since.Equal(before.Since) {
			l.Errorf("the session was reset: %+v", s)
		}
	})
}

func TestInternalIPv6(t *testing.T) {
	eachRouter(t, func(l *lab, kind routerlab.Kind) {
		r := l.startRouter(l.router, kind, routerlab.Neighbor{Addr: director6, AS: 65000, Password: "secret"})
		l.run(l.director, "ip address add 2001:db8::ff/64 dev eth0 nodad") // the kernel's choice of source
		l.plan.Routes = append(l.plan.Routes, announce.Route{VIP: addr("2001:db8::ff")})
		l.plan.LocalAS = 65000
		l.plan.Neighbors[0].Addr, l.plan.Neighbors[0].Password = netip.AddrPortFrom(router6, 179), []byte("secret")
		l.start()
		l.session(0, up)
		check(l, l.watch(l.router, vip4).Await(patience, director4))
		check(l, l.watch(l.router, vip6).Await(patience, director6))
		l.plan.Routes[1].Demoted, l.plan.PrependDemoted = true, 2
		l.send()
		if kind == routerlab.FRR {
			l.shows(r, "show bgp ipv6 "+vip6.String(), "localpref 0,", "graceful-shutdown")
		} else {
			l.shows(r, "show route all for "+vip6.String(), "local_pref: 0\n", "(65535,0)")
		}
	})
}

func TestFailures(t *testing.T) {
	eachRouter(t, func(l *lab, kind routerlab.Kind) {
		n := &l.plan.Neighbors[0]
		expect := func(ok func(announce.Session) bool) { l.Helper(); l.send(); l.session(0, ok) }
		l.start()
		expect(says("connection refused"))
		r := l.startRouter(l.router, kind, routerlab.Neighbor{Addr: director4, AS: 65010, Password: "secret"})
		expect(says("requires a password"))
		n.Password = []byte("wrong")
		expect(says("password is wrong"))
		n.Password, n.Source = []byte("secret"), addr("10.0.0.9")
		expect(says("source_ip 10.0.0.9 is not an address"))
		n.Source, n.RemoteAS = director4, 65001
		expect(says("the router is in AS 65000, but remote_as is 65001"))
		n.RemoteAS, l.plan.LocalAS = 65000, 65011
		expect(says("rejects local AS 65011"))
		l.plan.LocalAS, l.plan.HoldTime = 65010, 3*time.Second
		expect(up)
		r.Signal(syscall.SIGSTOP)
		expect(says("hold timer expired"))
		r.Signal(syscall.SIGCONT)
		expect(func(s announce.Session) bool { return s.Up && s.Flaps > 0 })

		l.run(l.director, "ip address add "+vip6.String()+"/64 dev eth0 nodad")
		l.run(l.director, "ip address del "+director6.String()+"/64 dev eth0")
		expect(says("no IPv6 next hop"))
		l.shows(r, map[routerlab.Kind]string{routerlab.BIRD: `disable n0 "repairs"`,
			routerlab.FRR: "configure\nrouter bgp\nneighbor 10.0.0.1 shutdown message repairs"}[kind])
		expect(says(`shut the session down: "repairs"`))
	})
}

// The second router is two hops away, behind the first.
func TestTwoRouters(t *testing.T) {
	eachRouter(t, func(l *lab, kind routerlab.Kind) {
		far := l.host("far", addr("10.0.1.1"), addr("2001:db8:2::1"))
		l.run(l.router, "ip address add 10.0.1.254/24 dev eth0")
		for key, value := range map[string]string{"ip_forward": "1", "conf.all.send_redirects": "0",
			"conf.eth0.send_redirects": "0"} {
			check(l, l.router.Sysctl("net.ipv4."+key, value))
		}
		l.run(far, "ip route add 10.0.0.0/24 via 10.0.1.254")
		l.run(l.director, "ip route add 10.0.1.0/24 via 10.0.0.254")
		l.startRouter(l.router, routerlab.BIRD, routerlab.Neighbor{Addr: director4, AS: 65010})
		l.startRouter(far, kind, routerlab.Neighbor{Addr: director4, AS: 65010, Multihop: true})
		nearRoute, farRoute := l.watch(l.router, vip4), l.watch(far, vip4)
		l.start()
		before := l.session(0, up)

		l.plan.Neighbors = append(l.plan.Neighbors,
			announce.Neighbor{Addr: netip.AddrPortFrom(far.Addr(), 179), RemoteAS: 65000})
		l.send()
		l.session(1, func(s announce.Session) bool { return strings.Contains(s.Todo, "set multihop") })
		l.plan.Neighbors[1].Multihop = 2
		l.send()
		check(l, farRoute.Await(patience, addr("10.0.1.254")))
		l.plan.Neighbors = l.plan.Neighbors[:1]
		l.send()
		check(l, farRoute.Await(patience))
		check(l, nearRoute.Await(patience, director4))
		if s := l.session(0, up); !s.Since.Equal(before.Since) {
			l.Errorf("the first session was reset: %+v", s)
		}

		l.plan = announce.Plan{}
		l.send()
		check(l, nearRoute.Await(patience))
		check(l, l.worker.Wait())
	})
}

func TestLinkLocalWithTTLSecurity(t *testing.T) {
	eachRouter(t, func(l *lab, kind routerlab.Kind) {
		ours, theirs := addr("169.254.7.2"), addr("169.254.7.1")
		l.run(l.director, "ip address add 169.254.7.2/30 dev eth0")
		l.run(l.router, "ip address add 169.254.7.1/30 dev eth0")
		r := l.startRouter(l.router, kind, routerlab.Neighbor{Addr: ours, AS: 65010, TTLSecurity: true})
		l.plan.Neighbors[0].Addr = netip.AddrPortFrom(theirs, 179)
		l.start()
		l.session(0, func(s announce.Session) bool { return strings.Contains(s.Todo, "set ttl_security") })
		l.plan.Neighbors[0].TTLSecurity = true
		l.send()
		if kind == routerlab.BIRD { // it never saw the first connection close, and refuses others for minutes
			l.session(0, func(s announce.Session) bool { return s.Up || says("closed the connection")(s) })
			l.shows(r, "restart n0")
		}
		check(l, l.watch(l.router, vip4).Await(patience, ours))
		check(l, l.watch(l.router, vip6).Await(patience, director6))
	})
}

// A router without TTL security sends a low TTL, like a distant host.
func TestTTLSecurityRefusesLowTTL(t *testing.T) {
	l := newLab(t)
	l.startRouter(l.router, routerlab.BIRD, routerlab.Neighbor{Addr: director4, AS: 65010})
	l.plan.Neighbors[0].TTLSecurity = true
	l.start()
	l.session(0, func(s announce.Session) bool { return strings.Contains(s.Todo, "ttl_security needs") })
}
