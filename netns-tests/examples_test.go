package netnstests

import (
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/config"
	"quorate/internal/harness/routerlab"
	"quorate/internal/harness/testenv"
	"quorate/internal/rules/sharedfault"
)

// shippedExamples returns the configurations that users copy, by name: the files, and the blocks of the
// manual that have a VIP and track something.
func shippedExamples(t *testing.T) map[string]string {
	all := map[string]string{}
	isExample := regexp.MustCompile(`(?m)^\s*(virtual_ipaddress|active_active)\b`)
	visit := func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || strings.Contains(path, "/testdata/") {
			return err
		}
		switch filepath.Ext(path) {
		case ".conf", ".j2":
			if text := string(readFile(t, path)); isExample.MatchString(text) {
				all[filepath.Base(path)] = text
			}
		case ".md":
			for k, block := range strings.Split(string(readFile(t, path)), "\n```") {
				if k%2 == 1 && isExample.MatchString(block) && strings.Contains(block, "track_") {
					all[fmt.Sprintf("%s-%d", filepath.Base(path), k/2+1)] = block + "\n"
				}
			}
		}
		return nil
	}
	for _, root := range []string{"../examples", "../deploy", "../docs", "../README.md"} {
		if err := filepath.WalkDir(root, visit); err != nil {
			t.Fatal(err)
		}
	}
	return all
}

// onPurpose is the comment of an example that must give up its VIP if a check fails on all directors.
var onPurpose = regexp.MustCompile(`#.* no (owner|route) on purpose: \w`)

// onOneSegment fits the examples to a lab with one network.
var onOneSegment = strings.NewReplacer("interface eth1", "interface eth0",
	"192.168.3.210", addresses["d2"], "192.168.4.210", addresses["d3"],
	"192.168.2.254", addresses["gw"], "192.168.3.254", addresses["gw"], "192.168.4.254", addresses["gw"])

// When the checks of an example fail on all directors at once, and when they recover, its VIPs stay with their
// owner and answer a client. Only a database or an anycast site may be exempt, and its comments must say why.
func TestExamplesSurviveSharedFault(t *testing.T) {
	t.Parallel()
	examples := shippedExamples(t)
	if len(examples) < 13 {
		t.Fatalf("found only %d examples", len(examples))
	}
	for name, text := range examples {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			text, directors := onOneSegment.Replace(text), []string{"d1", "d2", "d3"}
			configs, found := config.Render(name, config.Files{name: text}, directors)
			c := configs["d1"]
			if len(c.Primaries()) > 0 || anyLeases(c) || withdrawsLastRoute(c) {
				if !onPurpose.MatchString(text) {
					t.Fatalf("the example gives up its VIP, but no comment matches %q", onPurpose)
				}
				return
			}
			if found.HasErrors() {
				t.Fatal(found.Errors())
			}
			for _, note := range sharedfault.Notes(configs) {
				t.Error(note)
			}
			// The BGP labs show that last_resort keeps the route of an active-active VIP.
			hasChecks := len(c.TrackedScripts())+len(c.VirtualServers) > 0 || c.Cluster.BGP != nil
			if len(c.Instances) > 0 && hasChecks {
				checkPace(t, c)
				survivesSharedFault(t, text, c, directors)
			}
		})
	}
}

func anyLeases(c *config.Config) bool {
	return slices.ContainsFunc(c.Instances, func(i *config.Instance) bool { return c.Cluster.Leases(i.Name) })
}

func withdrawsLastRoute(c *config.Config) bool {
	return c.Cluster.BGP != nil && c.Cluster.BGP.LastResort.Set && !c.Cluster.BGP.LastResort.V
}

// checkPace requires timers with which no backup preempts before its own check has noticed the same fault. The
// lab cannot show that, because a push starts the checks of all directors in step.
func checkPace(t *testing.T, c *config.Config) {
	for _, s := range c.TrackedScripts() {
		for _, i := range c.Instances {
			if s.Interval.V > 2*i.AdvertInt.V {
				t.Errorf("the interval of %s is more than twice the advert_int of %s", s.Name, i.Name)
			}
		}
	}
}

// serveChecked answers what the examples check: port 80 of the directors and of rs1, and an API server on each
// director. A new example may need another port here.
func (w *world) serveChecked(directors []string) (stop func()) {
	var servers []*httptest.Server
	serve := func(host, address string, start func(*httptest.Server)) {
		ln, err := w.lab.Host(host).Listen("tcp4", address)
		w.check(err)
		s := &httptest.Server{Listener: ln, Config: &http.Server{ReadHeaderTimeout: time.Minute,
			Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})}}
		start(s)
		servers = append(servers, s)
	}
	serve("rs1", ":80", (*httptest.Server).Start)
	for _, d := range directors {
		serve(d, ":80", (*httptest.Server).Start)
		serve(d, ":6443", (*httptest.Server).StartTLS)
	}
	stop = func() {
		for _, s := range servers {
			s.Close()
		}
	}
	w.Cleanup(stop)
	return stop
}

// allLog runs a step, and waits until each director has then logged one of some events.
func (w *world) allLog(directors []string, events string, step func()) {
	w.Helper()
	before := map[string]int{}
	for _, d := range directors {
		before[d] = len(w.logOf(d))
	}
	step()
	want := regexp.MustCompile(`event=(` + events + `)\b`)
	for _, d := range directors {
		w.eventually(20*time.Second, d+" logs "+events, func() string {
			return either(want.MatchString(w.logOf(d)[before[d]:]), "", "it has not")
		})
	}
}

func survivesSharedFault(t *testing.T, text string, c *config.Config, directors []string) {
	testenv.Need(t, "curl")
	const port = 8080 // stands for what the fault leaves intact, such as a static page
	hosts := append([]string{"client", "rs1", "gw"}, directors...)
	w := newWorld(t, hosts...)
	for _, h := range hosts {
		w.sh(h, "ip route add default dev eth0")
		w.webOn(h, port)
	}
	for _, v := range c.VirtualServers {
		for _, r := range v.RealServers {
			w.sh("rs1", "ip address replace "+r.Addr.V.String()+"/32 dev eth0")
		}
	}
	stop := w.serveChecked(directors)
	var router *bgpRouter
	if c.Cluster.BGP != nil {
		o := routerlab.Options{Kind: routerlab.BIRD, AS: 65000}
		for _, d := range directors {
			o.Neighbors = append(o.Neighbors, routerlab.Neighbor{Addr: w.lab.Host(d).Addr(), AS: 65010})
		}
		router = w.startRouter("gw", o)
	}
	w.formServing(w.write("k.conf", text), directors...)
	first := c.Instances[0]
	address := first.VIPs[0].Prefix.Addr()
	owner := w.owned(15*time.Second, "", address, directors...)

	client := w.clientOf(netip.AddrPortFrom(address, port))
	client.Strict = true
	hold := func() { // for longer than a preemption takes
		for end := time.Now().Add(4*first.AdvertInt.V + 200*time.Millisecond); time.Now().Before(end); {
			if e := client.Ask(w.ctx); e.Err != nil || e.Server != owner {
				t.Fatalf("the client was served by %q instead of %s: %v", e.Server, owner, e.Err)
			}
			w.steady(50*time.Millisecond, owner, address, directors...)
		}
	}
	moves := func() (n int) {
		for _, d := range directors {
			n += strings.Count(w.logOf(d), "event=vrrp.master")
		}
		return n
	}
	before := moves()
	if router != nil { // the tracked BGP sessions
		w.comesToPrint(20*time.Second, owner, "status", "3/3 up")
		w.allLog(directors, `bgp\.down`, router.Stop)
		w.steady(5*time.Second, owner, address, directors...) // until a lost session can lower a priority
	} else {
		w.allLog(directors, `script\.down|check\.down`, stop)
		hold()
		w.allLog(directors, `script\.up|check\.up`, func() { w.serveChecked(directors) })
	}
	hold()
	if n := moves() - before; n > 0 || before == 0 {
		t.Errorf("%d takeovers before the fault, and %d since", before, n)
	}
}
