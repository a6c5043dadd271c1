package netnstests

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/examples"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/routerlab"
	"quorate/internal/harness/testenv"
	"quorate/node/announce"
	"quorate/sim/demo"
)

var (
	ecmpDR  = demo.Service{VIP: netip.MustParseAddr("198.51.100.10"), Method: demo.DR}
	ecmpTUN = demo.Service{VIP: netip.MustParseAddr("198.51.100.11"), Method: demo.TUN}
	ecmpDR6 = demo.Service{VIP: netip.MustParseAddr("2001:db8::10"), Method: demo.DR}
	ecmpAll = []demo.Service{ecmpDR, ecmpTUN, ecmpDR6}
)

// ecmpLab is the lab of "clusterctl demo --ecmp". Its methods fail the test on an error.
type ecmpLab struct {
	*testing.T
	*demo.ECMPLab
	services []demo.Service
	began    time.Time
	frozen   string // a director that cannot follow pool changes
}

// ecmpCase is a subtest with a guest and a lab of its own.
type ecmpCase struct {
	name, router string
	directors    int
	services     []demo.Service
}

// run calls test with a cluster that has no configuration yet.
func (c ecmpCase) run(t *testing.T, test func(*ecmpLab)) {
	t.Run(c.name+"-"+c.router, func(t *testing.T) {
		testenv.Need(t, map[string]string{"frr": "bgpd", "bird": "bird"}[c.router])
		if !inGuest(t) {
			return
		}
		l, logs := &ecmpLab{T: t, services: c.services, began: time.Now()}, t.TempDir()
		// Both ends of every connection are in this process.
		l.must(syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: 1 << 15, Max: 1 << 15}))
		var err error
		l.ECMPLab, err = demo.NewECMPLab(t.Context(), demo.Options{Out: t.Output(), BinDir: os.Getenv(binEnv),
			Examples: examples.FS, Router: c.router, Keep: logs}, c.directors, c.services...)
		l.must(err)
		defer l.close(logs)
		l.must(l.Form(t.Context()))
		test(l)
	})
}

// close removes the lab. After a failure, it prints the status and the end of each log.
func (l *ecmpLab) close(logs string) {
	if l.Failed() {
		out, err := l.Ctl(l.Context(), "d2", "status")
		l.Logf("the lab started at %s; status: %v\n%s", l.began.Format(time.StampMilli), err, out)
		for _, host := range append(l.Directors(), "router") {
			out, _ := l.Host(host).Command(l.Context(), "sh", "-c",
				"ip -4 route show table all; ip -4 neigh; ipvsadm -Ln --stats").CombinedOutput()
			l.Logf("%s:\n%s", host, out)
		}
	}
	l.must(l.Close())
	if l.Failed() {
		files, _ := filepath.Glob(filepath.Join(logs, "*.log"))
		for _, file := range files {
			text := readFile(l, file)
			l.Logf("%s:\n%s", filepath.Base(file), text[max(0, len(text)-40_000):])
		}
	}
}

func (l *ecmpLab) must(err error) {
	l.Helper()
	if err != nil {
		l.Fatalf("at %.1f s: %v", time.Since(l.began).Seconds(), err)
	}
}

func (l *ecmpLab) note(format string, args ...any) {
	l.Helper()
	l.Logf("%.1f s: %s", time.Since(l.began).Seconds(), fmt.Sprintf(format, args...))
}

func (l *ecmpLab) until(what string, done func() bool) {
	l.Helper()
	l.must(poll.Until(l.Context(), time.Minute, what, poll.True(done)))
}

// ctl runs clusterctl on d2, which no test takes down.
func (l *ecmpLab) ctl(args ...string) {
	l.Helper()
	if out, err := l.Ctl(l.Context(), "d2", args...); err != nil {
		l.must(fmt.Errorf("%w\n%s", err, out))
	}
}

// start pushes the lab's file with more lines in the cluster block, and waits for all directors.
func (l *ecmpLab) start(settings string) {
	l.Helper()
	l.must(l.Push(l.Context(), strings.Replace(l.Config(), "cluster {", "cluster {\n"+settings, 1)))
	l.allRouted()
}

// allRouted waits until the router uses every director and monitors it by BFD.
func (l *ecmpLab) allRouted() {
	l.Helper()
	l.must(l.WaitReady(l.Context()))
	l.must(l.WaitRoutes(l.Context(), l.Directors()...))
}

// routedWithout waits until the router uses all directors but one.
func (l *ecmpLab) routedWithout(name string) {
	l.Helper()
	l.must(l.WaitRoutes(l.Context(), slices.DeleteFunc(l.Directors(), func(d string) bool { return d == name })...))
}

// reaches waits until all of a director's routes are in a state.
func (l *ecmpLab) reaches(name string, state announce.State, announced bool) {
	l.Helper()
	l.until(fmt.Sprintf("the routes of %s are %s, announced: %v", name, state, announced), func() bool {
		status, err := l.Status(l.Context(), name)
		return err == nil && len(status.Routes) > 0 && !slices.ContainsFunc(status.Routes,
			func(r announce.RouteStatus) bool { return r.State != state || r.Announced != announced })
	})
}

// open opens 1,000 connections.
func (l *ecmpLab) open() demo.Conns {
	l.Helper()
	conns, err := l.Open(l.Context(), 1000)
	l.must(err)
	l.note("opened %d connections", len(conns))
	return conns
}

// openSynced also waits until every director has them.
func (l *ecmpLab) openSynced() demo.Conns {
	l.Helper()
	conns := l.open()
	l.must(l.WaitSynced(l.Context(), conns, l.Directors()...))
	return conns
}

func (l *ecmpLab) survive(conns demo.Conns, what string) {
	l.Helper()
	if broken, err := conns.Ask(); broken > 0 {
		l.explain(conns)
		l.must(fmt.Errorf("%s: %d of %d connections broke: %w", what, broken, len(conns), err))
	}
	l.note("%s: all %d connections survived", what, len(conns))
}

// explain logs the first broken connections with their entries on all directors.
func (l *ecmpLab) explain(conns demo.Conns) {
	conns = slices.DeleteFunc(slices.Clone(conns), func(c demo.Conn) bool { return c.Err() == nil })
	tables := map[string]string{}
	for _, d := range l.Directors() {
		tables[d], _ = l.ProcNet(d, "ip_vs_conn")
	}
	for _, c := range conns[:min(len(conns), 8)] {
		l.Log(c.Err())
		for _, d := range l.Directors() {
			l.Log(d, regexp.MustCompile(c.Key+".*").FindAllString(tables[d], -1))
		}
	}
}

// counter reads a value from a host's /proc/net/snmp or netstat.
func (l *ecmpLab) counter(host, file, name string) string {
	l.Helper()
	text, err := l.ProcNet(host, file)
	l.must(err)
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if column := slices.Index(strings.Fields(line), name); column >= 0 {
			return strings.Fields(lines[i+1])[column]
		}
	}
	l.Fatalf("/proc/net/%s has no %s", file, name)
	return ""
}

// lossless runs f under a load of new connections. No request may fail or need a second SYN.
func (l *ecmpLab) lossless(what string, f func()) {
	l.Helper()
	before := l.counter("client", "netstat", "TCPSynRetrans")
	stop := l.Load(l.Context())
	f()
	sent, err := stop()
	if after := l.counter("client", "netstat", "TCPSynRetrans"); err != nil || sent == 0 || after != before {
		l.Errorf("%s: %d new requests, repeated SYNs went from %s to %s, error: %v", what, sent, before, after, err)
		return
	}
	l.note("%s: none of %d new requests was lost", what, sent)
}

// routeEvents runs f and returns the changes to the VIPs' routes in the router's kernel.
func (l *ecmpLab) routeEvents(f func()) (events []routerlab.Change) {
	l.Helper()
	watchers := make([]*routerlab.Watcher, len(l.services))
	for i, s := range l.services {
		l.must(l.Host("router").Do(func() (err error) {
			watchers[i], err = routerlab.Watch(s.VIP)
			return err
		}))
	}
	f()
	for _, w := range watchers {
		events = append(events, w.Changes()...)
		w.Close()
	}
	return events
}

// steady runs f, during which the router's table must not change.
func (l *ecmpLab) steady(what string, f func()) {
	l.Helper()
	if events := l.routeEvents(f); len(events) > 0 {
		l.Errorf("%s changed the router's table: %v", what, events)
	}
}

// cut silently drops all that a host sends to some neighbors, by giving it a wrong MAC address for them.
func (l *ecmpLab) cut(host string, neighbors ...netip.Addr) (repair func()) {
	l.Helper()
	var add, remove []string
	for _, a := range neighbors {
		add = append(add, fmt.Sprintf("neigh replace %s dev eth0 lladdr 02:ff:00:00:00:01", a))
		remove = append(remove, fmt.Sprintf("neigh delete %s dev eth0", a))
	}
	l.must(l.IP(l.Context(), host, add...))
	return func() { l.must(l.IP(l.Context(), host, remove...)) }
}

// poolHas waits until every director schedules to n real servers in each service.
func (l *ecmpLab) poolHas(n int) {
	l.Helper()
	for _, d := range l.Directors() {
		l.until(fmt.Sprintf("%s uses %d real servers", d, n), func() bool {
			table, err := l.Table(d)
			l.must(err)
			used := 0
			for _, e := range table {
				for _, server := range e.Destinations {
					if server.Weight > 0 {
						used++
					}
				}
			}
			return d == l.frozen || used == n*len(l.services)
		})
	}
}
