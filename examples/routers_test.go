package examples

import (
	"net"
	"net/netip"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"quorate/internal/harness/routerlab"
	"quorate/internal/harness/testenv"
	"quorate/sim/netns"
)

const limit = 30 * time.Second

var vip = netip.MustParseAddr("198.51.100.10")

// drained announces the VIP with graceful shutdown and the best MED, and a route outside the VIP range.
const drained = `router id 192.168.2.212;
protocol device {}
protocol static { ipv4; route 198.51.100.10/32 blackhole; route 203.0.113.1/32 blackhole; }
protocol bgp uplink {
  local as 65010; neighbor 192.168.2.254 as 65000; graceful restart on;
  connect delay time 1; connect retry time 1; error wait time 1, 1;
  ipv4 { import all; export filter { bgp_community.add((65535, 0)); bgp_med = 1; accept; }; };
}`

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type daemon struct {
	*routerlab.Router
	host *netns.Host
}

// start runs a routing daemon on a new host, which takes the place of d1 in the configuration.
func start(t *testing.T, lab *netns.Lab, kind routerlab.Kind, lastByte, text string) daemon {
	t.Helper()
	host, err := lab.AddHost("h"+lastByte, "192.168.2."+lastByte+"/24")
	must(t, err)
	text = strings.Replace(text, "id 192.168.2.210", "id "+host.Addr().String(), 1)
	r, err := routerlab.Start(t.Context(), routerlab.On(host),
		routerlab.Options{Kind: kind, Dir: t.TempDir(), Config: text})
	must(t, err)
	t.Cleanup(r.Stop)
	return daemon{r, host}
}

func example(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("routers/" + name + ".conf")
	must(t, err)
	return string(text)
}

// setMetric changes the VIP's route as kernel_table does. Metric 0 means no route.
func (d daemon) setMetric(t *testing.T, table, from, to int) {
	t.Helper()
	route := func(metric int) *netlink.Route {
		return &netlink.Route{Dst: netlink.NewIPNet(net.IP(vip.AsSlice())), LinkIndex: 1, Table: table,
			Protocol: 113, Scope: netlink.SCOPE_LINK, Priority: metric}
	}
	if to != 0 {
		must(t, d.host.Do(func() error { return netlink.RouteAdd(route(to)) }))
	}
	if from != 0 {
		must(t, d.host.Do(func() error { return netlink.RouteDel(route(from)) }))
	}
}

func (d daemon) await(t *testing.T, query, pattern string) {
	t.Helper()
	for end := time.Now().Add(limit); ; time.Sleep(100 * time.Millisecond) {
		out, err := d.Query(t.Context(), query)
		if regexp.MustCompile(pattern).MatchString(out) {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("%s does not show %q: %v\n%s", query, pattern, err, out)
		}
	}
}

// Each router file serves one director with each of the redistribute files, and a drained one.
func TestRouterFiles(t *testing.T) {
	testenv.Slow(t)
	testenv.NeedRoot(t)
	testenv.Need(t, "bgpd", "bird")
	for _, kind := range []routerlab.Kind{routerlab.FRR, routerlab.BIRD} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			testRouter(t, kind)
		})
	}
}

func testRouter(t *testing.T, kind routerlab.Kind) {
	lab, err := netns.New(netns.Options{})
	must(t, err)
	t.Cleanup(func() { lab.Close() })
	router := start(t, lab, kind, "254", example(t, string(kind)))
	watch := func(addr netip.Addr) (w *routerlab.Watcher) {
		must(t, router.host.Do(func() (err error) { w, err = routerlab.Watch(addr); return err }))
		t.Cleanup(w.Close)
		return w
	}
	route, outside := watch(vip), watch(netip.MustParseAddr("203.0.113.1"))
	frr := start(t, lab, routerlab.FRR, "210", example(t, "frr-redistribute"))
	bird := start(t, lab, routerlab.BIRD, "211", example(t, "bird-redistribute"))
	last := start(t, lab, routerlab.BIRD, "212", drained)
	d1, d2, d3 := frr.host.Addr(), bird.host.Addr(), last.host.Addr()
	must(t, route.Await(limit, d3))

	var was [2]int
	for _, step := range []struct {
		metrics [2]int
		want    []netip.Addr
	}{
		{[2]int{100, 100}, []netip.Addr{d1, d2}},
		{[2]int{200, 100}, []netip.Addr{d2}},
		{[2]int{200, 300}, []netip.Addr{d1}},
		{[2]int{200, 200}, []netip.Addr{d1, d2}},
		{[2]int{100, 200}, []netip.Addr{d1}},
		{[2]int{0, 0}, []netip.Addr{d3}},
		{[2]int{100, 100}, []netip.Addr{d1, d2}},
	} {
		for k, table := range []int{254, 100} {
			if was[k] != step.metrics[k] {
				[]daemon{frr, bird}[k].setMetric(t, table, was[k], step.metrics[k])
			}
		}
		if was = step.metrics; route.Await(limit, step.want...) != nil {
			t.Fatalf("metrics %v: next hops %v, want %v", was, route.NextHops(), step.want)
		}
	}
	last.await(t, "show protocols all uplink", `Import updates: +0 `)

	// Without BFD, or with BIRD's default error wait time, these steps would exceed the limit.
	frr.await(t, "show bfd peers", "Status: up")
	bird.await(t, "show bfd sessions", " Up ")
	for _, step := range []struct {
		signal syscall.Signal
		want   []netip.Addr
	}{{syscall.SIGSTOP, []netip.Addr{d3}}, {syscall.SIGCONT, []netip.Addr{d1, d2}}} {
		frr.Signal(step.signal)
		bird.Signal(step.signal)
		must(t, route.Await(limit, step.want...))
	}

	last.Signal(syscall.SIGKILL) // graceful restart keeps its route
	time.Sleep(time.Second)
	frr.setMetric(t, 254, 100, 0)
	bird.setMetric(t, 100, 100, 0)
	must(t, route.Await(limit, d3))
	if changes := outside.Changes(); len(changes) > 0 {
		t.Errorf("the router accepted a route outside the VIP range: %v", changes)
	}
}
