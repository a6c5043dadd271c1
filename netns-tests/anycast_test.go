package netnstests

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"

	"quorate/internal/harness/routerlab"
	"quorate/internal/harness/testenv"
)

const anycastNSD = `server:
    ip-address: 127.0.0.1
    ip-address: 198.51.100.10
    ip-freebind: yes
    identity: %s
    rrl-size: 10
    rrl-ratelimit: 0
    xfrd-tcp-max: 1
    xfrd-tcp-pipeline: 1
    username: ""
    chroot: ""
    zonesdir: %q
    database: ""
    pidfile: ""
    xfrdfile: ""
    xfrdir: "."
    zonelistfile: "zone.list"
remote-control:
    control-enable: no
zone:
    name: example.net
    zonefile: example.net.zone
`

// startNSD starts a name server that answers the query for id.server with the name of its host.
func (w *world) startNSD(host string) {
	w.Helper()
	dir := host + "-nsd"
	w.check(os.MkdirAll(filepath.Join(w.dir, dir), 0o755))
	w.write(filepath.Join(dir, "example.net.zone"), string(readFile(w, "testdata/servers/example.net.zone")))
	nsd, _ := testenv.Find("nsd")
	w.start(host, nsd, "-d", "-c",
		w.write(filepath.Join(dir, "nsd.conf"), fmt.Sprintf(anycastNSD, host, filepath.Join(w.dir, dir))))
}

func (w *world) killNSD(host string) {
	w.Helper()
	w.eventually(5*time.Second, "nsd is dead on "+host, func() (left string) {
		list, err := w.lab.Host(host).Processes()
		w.check(err)
		for _, p := range list {
			if strings.HasPrefix(filepath.Base(p.Args[0]), "nsd") {
				w.signal(syscall.SIGKILL, p.PID)
				left = "it runs"
			}
		}
		return left
	})
}

// anycastConf is the example for the lab's addresses, with timeouts that a busy host does not reach.
// The caller's replacements take precedence.
func (w *world) anycastConf(replace ...string) string {
	return strings.NewReplacer(append(replace, "198.51.100.53", routedVIP.String(), "192.168.2.254", "192.168.2.1",
		"  bfd\n", "  bfd\nbfd_multiplier 50\npassword secret\n", "fall 2", "fall 2\ntimeout 10")...).
		Replace(string(readFile(w, "../examples/anycast-dns.conf")))
}

// dnsQuery is one query to routedVIP. site is empty if it got no answer.
type dnsQuery struct {
	at   time.Time
	site string
}

// queryDuring sends a query from a new port every 20 ms while f runs, and returns them in order. It repeats none.
func (w *world) queryDuring(f func()) (list []*dnsQuery) {
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for tick := time.Tick(20 * time.Millisecond); ; {
			q := &dnsQuery{at: time.Now()}
			list = append(list, q)
			wg.Go(func() { q.site = w.askSite() })
			select {
			case <-done:
				return
			case <-tick:
			}
		}
	})
	func() {
		defer wg.Wait()
		defer close(done)
		f()
	}()
	return list
}

func (w *world) askSite() string {
	var c net.Conn
	if w.lab.Host("client").Do(func() (err error) {
		c, err = net.Dial("udp", netip.AddrPortFrom(routedVIP, 53).String())
		return err
	}) != nil {
		return ""
	}
	defer c.Close()
	m := new(dns.Msg).SetQuestion("id.server.", dns.TypeTXT)
	m.Question[0].Qclass = dns.ClassCHAOS
	r, _, err := (&dns.Client{Timeout: patience * time.Second}).ExchangeWithConn(m, &dns.Conn{Conn: c})
	if err == nil && len(r.Answer) == 1 {
		if txt, ok := r.Answer[0].(*dns.TXT); ok {
			return strings.Join(txt.Txt, "")
		}
	}
	return ""
}

func (w *world) answeredBy(site string) {
	w.Helper()
	w.eventually(10*time.Second, site+" answers a query", func() string {
		if got := w.askSite(); got != site {
			return "answered by " + got
		}
		return ""
	})
}

// Two standalone sites announce one address to FRR, each while its name server answers.
func TestAnycastSites(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "nsd")
	w := newWorld(t, "d1", "d2", "gw", "client")
	w.sh("gw", "cd /proc/sys/net/ipv4 && echo 1 | tee ip_forward fib_multipath_hash_policy && "+
		"echo 0 | tee conf/*/send_redirects")
	w.sh("client", "ip route add default via 192.168.2.1")
	for _, d := range []string{"d1", "d2"} { // so that the client hears at once of each closed port
		w.check(w.lab.Host(d).Sysctl("net.ipv4.icmp_ratelimit", "0"))
	}
	r := w.startBGPRouter(routerlab.FRR, "d1", "d2")
	// The check keeps the example's timeout, which is part of the outage: a dying server can swallow a query.
	file := w.write("a.conf", w.anycastConf("rise 2", "rise 2\ninit_fail", "fall 2", "fall 2"))
	w.startNSD("d2")
	w.startFromFile("d1", file)
	w.startFromFile("d2", file)
	r.routesTo("d2")
	w.comesToPrint(10*time.Second, "d1", "status", "CRITICAL", "1/1 up", "fails vrrp_script dns", "refused")
	if slices.ContainsFunc(r.route.Changes(),
		func(c routerlab.Change) bool { return slices.Contains(c.NextHops, w.lab.Host("d1").Addr()) }) {
		t.Fatal("d1 announced a route before its first passing check")
	}
	w.prints("d1", "why 198.51.100.10", 0, "withdrawn", "DNS_CHECK", "refused")
	w.comesToPrint(10*time.Second, "d1", "doctor", "the route is not announced", "refused", "!IPVS")
	w.startNSD("d1")
	for _, d := range []string{"d1", "d2"} {
		w.comesToPrint(10*time.Second, d, "status -o json", `"bfd": "up"`)
		w.comesToPrint(10*time.Second, d, "status", "HEALTHY", "!IPVS")
	}
	r.routesTo("d1", "d2")

	testenv.Measure(t, 500*time.Millisecond, func() error { return anycastFailover(w, r) })
	anycastRestarts(w, r)
}

func anycastFailover(w *world, r *bgpRouter) error {
	var died time.Time
	var outage time.Duration
	for _, q := range w.queryDuring(func() {
		died = time.Now()
		w.killNSD("d1")
		r.routesTo("d2")
		w.answeredBy("d2")
	}) {
		if q.site == "" {
			outage = q.at.Sub(died)
		}
	}
	w.Logf("the last query was lost %v after the server died", outage)
	w.startNSD("d1")
	r.routesTo("d1", "d2")
	w.answeredBy("d1")
	if outage > 2*time.Second {
		return fmt.Errorf("a query was lost %v after the server died", outage)
	}
	return nil
}

// anycastRestarts checks that no restart moves a route or loses a query, or announces a failed site.
func anycastRestarts(w *world, r *bgpRouter) {
	restart := func() {
		for _, name := range []string{"vrrp", "checker"} {
			done := map[string]string{"vrrp": "1 tracked script", "checker": "event=bgp.up"}[name]
			w.logs("d1", done, func() { w.signal(syscall.SIGKILL, w.worker("d1", name, nil)) })
		}
		w.logs("d1", "event=bgp.up",
			func() { w.sh("d1", program(w, "clusterd")+" --upgrade --run-dir "+w.runDir("d1")) })
	}
	undisturbed := func(status string) {
		before := len(r.route.Changes())
		hops := r.route.NextHops()
		for _, q := range w.queryDuring(func() {
			restart()
			w.comesToPrint(10*time.Second, "d1", "status", status, "1/1 up")
		}) {
			if q.site == "" {
				w.Fatalf("the query at %v was lost", q.at)
			}
		}
		for _, c := range r.route.Changes()[before:] {
			if !slices.Equal(c.NextHops, hops) {
				w.Fatalf("a restart changed the route from %v: %v", hops, c)
			}
		}
	}
	undisturbed("announced")
	w.killNSD("d1")
	r.routesTo("d2")
	undisturbed("check-failed")
	w.startNSD("d1")
	r.routesTo("d1", "d2")
}

// In a cluster, a failed director leaves the VIP to the other, and a push that breaks the check is rolled back.
func TestAnycastCluster(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "nsd")
	w := newWorld(t, "d1", "d2", "gw")
	r := w.startBGPRouter(routerlab.BIRD, "d1", "d2")
	w.startNSD("d1")
	w.startNSD("d2")
	w.form("d1", "d2")
	w.prints("d1", "push "+w.write("good.conf", w.anycastConf("last_resort off", "")), 0, "0 warnings")
	w.ctl("d1", "wait", "--for=healthy")
	r.routesTo("d1", "d2")
	w.comesToPrint(10*time.Second, "d1", "doctor", "generation 1", "!198.51.100.10", "!IPVS", "!connection sync")
	r.keepsRoute("a failure", func() {
		w.write("bad.conf", w.anycastConf("last_resort off", "", "type SOA", "type SOA\nconnect_port 54"))
		w.prints("d2", "push bad.conf", 8, "fails vrrp_script dns", "127.0.0.1:54")
		w.ctl("d1", "wait", "--for=healthy")
		w.killNSD("d1")
		r.routesTo("d2")
		w.comesToPrint(10*time.Second, "d2", "status", "DEGRADED", "withdrawn", "vrrp_script dns fails", "refused",
			"!this director")
		w.prints("d2", "events 198.51.100.10", 0, "route.withdrawn", "refused")
	})
	w.killNSD("d2")
	r.routesTo("d1", "d2")
	w.comesToPrint(10*time.Second, "d2", "status", "CRITICAL", "NOT SERVED", "last_resort off")

	w.startNSD("d1")
	w.startNSD("d2")
	w.ctl("d1", "wait", "--for=healthy")
	w.prints("d2", "push "+w.write("sites.conf", w.anycastConf()), 0)
	w.prints("d1", "drain d1", 0, "d1 has withdrawn its route; traffic goes to d2")
	w.prints("d1", "drain d2", 0, "d2 has withdrawn its route")
	r.routesTo()
	w.comesToPrint(10*time.Second, "d1", "status", "DEGRADED", "only other sites")
	w.comesToPrint(10*time.Second, "d1", "doctor", "only other sites")
	w.prints("d1", "undrain d1", 0, "d1 announces its route again")
	r.routesTo("d1")

	w.logs("d1", "because clusterd is stopping", func() { w.end("d1", "clusterd", syscall.SIGTERM) })
}

const anycastProgram = `vrrp_script service {
    script "%s"
    interval 0.5
    timeout 3
    fall 3
}
cluster {
    bgp {
        kernel_table 100
        active_active 198.51.100.10
        track_script {
            service
        }
        last_resort off
    }
}
`

// The result of a script that can no longer be run expires. That demotes the route, but does not withdraw it.
func TestAnycastStaleResult(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1")
	script := w.write("check", "#!/bin/sh\n")
	w.check(os.Chmod(script, 0o755))
	file := w.write("a.conf", fmt.Sprintf(anycastProgram, script))
	w.startFromFile("d1", file)
	w.comesToPrint(10*time.Second, "d1", "status", "HEALTHY", "announced")
	w.check(os.Rename(script, script+".away"))
	w.comesToPrint(15*time.Second, "d1", "status", "DEGRADED", "vrrp_script service has no recent result")
	w.prints("d1", "why 198.51.100.10", 0, "demoted", "30100")
	w.check(os.Rename(script+".away", script))
	w.comesToPrint(10*time.Second, "d1", "status", "HEALTHY", "announced")

	// The results of an earlier run do not count. With -C, there are no new ones.
	w.kill("d1")
	w.startFromFile("d1", file, "-C")
	w.comesToPrint(15*time.Second, "d1", "status", "check-stale", "withdrawn")
}
