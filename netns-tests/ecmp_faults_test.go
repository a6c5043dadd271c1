package netnstests

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/node/announce"
	"quorate/sim/demo"
	"quorate/sim/netns"
)

// A directorEvent happens to a director. It calls check whenever connections may have moved, and ends
// with all directors in service.
type directorEvent func(l *ecmpLab, check func(what string))

var directorEvents = map[string]directorEvent{
	"power":   func(l *ecmpLab, check func(string)) { l.crash(demo.Power, check) },
	"kill":    func(l *ecmpLab, check func(string)) { l.crash(demo.Kill, check) },
	"freeze":  (*ecmpLab).freeze,
	"drain":   (*ecmpLab).drain,
	"add":     (*ecmpLab).add,
	"upgrade": (*ecmpLab).upgrade,
}

func (l *ecmpLab) crash(fault demo.Fault, check func(string)) {
	l.must(l.Inject("d1", fault))
	l.routedWithout("d1")
	check("d1 down by " + string(fault))
	l.must(l.Reboot(l.Context(), "d1"))
	l.allRouted()
	check("d1 rebooted")
}

// freeze pauses a director like a virtual machine: its kernel stops forwarding too.
func (l *ecmpLab) freeze(check func(string)) {
	l.must(errors.Join(l.Inject("d3", demo.Hang), l.Host("d3").Forward(false)))
	l.routedWithout("d3")
	l.frozen = "d3"
	check("d3 frozen")
	l.frozen = ""
	l.must(errors.Join(l.Host("d3").Forward(true), l.Host("d3").Kill(syscall.SIGCONT)))
	l.allRouted()
	check("d3 thawed")
}

func (l *ecmpLab) drain(check func(string)) {
	events := l.routeEvents(func() {
		l.lossless("drain", func() {
			l.ctl("drain", "d1", "--yes")
			l.routedWithout("d1")
			l.reaches("d1", announce.Drained, false)
		})
	})
	if len(events) == 0 {
		l.Error("routeEvents missed a drain, so it cannot show that a table is steady")
	}
	check("d1 drained")
	l.lossless("undrain", func() {
		l.ctl("undrain", "d1")
		l.allRouted()
	})
	check("d1 undrained")
}

func (l *ecmpLab) add(check func(string)) {
	l.must(l.AddDirector(l.Context()))
	l.allRouted()
	check("director added")
}

func (l *ecmpLab) upgrade(check func(string)) {
	old, err := l.Host("d3").Processes()
	l.must(err)
	l.steady("an upgrade", func() {
		l.lossless("upgrade", func() {
			l.must(l.Upgrade(l.Context(), "d3"))
			l.note("clusterd --upgrade has returned")
			l.until("all workers are replaced", func() bool { // the first process is the supervisor
				return !slices.ContainsFunc(old[1:],
					func(p netns.Process) bool { return syscall.Kill(p.PID, 0) == nil })
			})
			l.allRouted()
			time.Sleep(4 * time.Second) // longer than BFD's detection time
		})
		check("d3 upgraded")
	})
}

// poolChanges alter the hash table. Each returns a function that restores the pool.
var poolChanges = map[string]func(*ecmpLab) (undo func()){
	"unchanged":  func(*ecmpLab) func() { return func() {} },
	"rs-drained": func(l *ecmpLab) func() { l.rs("drain", 1, 3); return func() { l.rs("ready", 1, 4) } },
	"rs-added":   func(l *ecmpLab) func() { l.rs("add", 5, 5); return func() { l.rs("remove", 5, 4) } },
}

// rs runs "clusterctl rs VERB" for a real server in each service, and waits for the new pool size.
func (l *ecmpLab) rs(verb string, server, size int) {
	l.Helper()
	for _, s := range l.services {
		l.ctl("rs", verb, s.String(), s.Server(server).String(), "--yes")
	}
	l.poolHas(size)
	l.note("rs %s rs%d", verb, server)
}

// play runs events while a tenth of the connections are in use. None may break.
func (l *ecmpLab) play(conns demo.Conns, events ...string) {
	defer conns.Talk(l.Context())()
	for _, name := range events {
		directorEvents[name](l, func(what string) { l.survive(conns, what) })
		l.sameServers()
	}
}

// sameServers checks that all kernels list the same real servers in the same order, which mh depends on.
// That includes a draining server on a director that has just started.
func (l *ecmpLab) sameServers() {
	l.Helper()
	lists := map[string][]netip.AddrPort{}
	for _, d := range l.Directors() {
		table, err := l.Table(d)
		l.must(err)
		for _, e := range table {
			for _, server := range e.Destinations {
				lists[d] = append(lists[d], server.AddrPort())
			}
		}
		if !slices.Equal(lists[d], lists["d1"]) {
			l.Fatalf("the real servers differ: %v", lists)
		}
	}
}

// No connection breaks when directors and real servers change together. The short form runs all events
// on one set of connections. The soak runs each event directly after each pool change, on new connections.
func TestECMPConnections(t *testing.T) {
	t.Parallel()
	ecmpCase{"sequence", "frr", 3, ecmpAll}.run(t, func(l *ecmpLab) {
		l.start("")
		conns := l.openSynced()
		l.rs("drain", 1, 3)
		l.play(conns, "power", "upgrade")
		l.rs("add", 5, 4)
		l.play(conns, "freeze", "drain", "add")
	})
	row := 0
	soak := func(c ecmpCase, test func(*ecmpLab)) {
		if testenv.SoakTakes(row) {
			c.run(t, test)
		}
		row++
	}
	routers := []string{"frr", "bird"} // they alternate, so each event runs on both
	for i, pool := range []string{"rs-drained", "rs-added", "unchanged"} {
		for k, events := range [][]string{{"upgrade", "freeze", "kill"}, {"drain", "power", "add"}} {
			soak(ecmpCase{pool, routers[(i+k)%2], 3, ecmpAll}, func(l *ecmpLab) {
				l.start("")
				for _, event := range events {
					conns := l.openSynced()
					undo := poolChanges[pool](l)
					l.play(conns, event)
					conns.Close()
					undo()
				}
			})
		}
	}
	for _, router := range routers {
		soak(ecmpCase{"stale", router, 3, []demo.Service{ecmpDR}}, (*ecmpLab).thawStale)
	}
	soak(ecmpCase{"etcd", "bird", 3, ecmpAll}, func(l *ecmpLab) {
		l.start("")
		l.migrateToEtcd()
		conns := l.openSynced()
		l.rs("drain", 1, 3)
		l.play(conns, "power", "drain")
	})
}

// migrateToEtcd moves the store and the connection table into an etcd on the router.
func (l *ecmpLab) migrateToEtcd() {
	testenv.Need(l.T, "etcd")
	path, _ := testenv.Find("etcd")
	router := l.Host("router")
	url := "http://" + router.Addr().String() + ":2379"
	l.must(router.Command(l.Context(), path, "--data-dir", l.TempDir(),
		"--listen-client-urls", url, "--advertise-client-urls", url).Start())
	l.until("etcd listens", func() bool {
		conn, err := router.DialContext(l.Context(), "tcp", strings.TrimPrefix(url, "http://"))
		return err == nil && conn.Close() == nil
	})
	l.steady("the migration", func() { l.ctl("migrate", "--to", "etcd", "--etcd", url) })
}

// thawStale opens connections on another pool while d3 is frozen. d3 neither knows them nor hashes them
// correctly, so it must not attract traffic before it has synced.
func (l *ecmpLab) thawStale() {
	l.start("")
	var conns demo.Conns
	var stop func()
	l.freeze(func(what string) {
		if conns == nil {
			undo := poolChanges["rs-drained"](l)
			conns = l.open()
			l.must(l.WaitSynced(l.Context(), conns, "d1", "d2"))
			undo()
			stop = conns.Talk(l.Context())
		}
		l.survive(conns, what)
	})
	stop()
}

// The control: without connection sync, hashing keeps moved connections only while the pool is unchanged.
func TestECMPWithoutSync(t *testing.T) {
	t.Parallel()
	ecmpCase{"control", "bird", 3, ecmpAll}.run(t, func(l *ecmpLab) {
		l.start("flows off")
		l.pathMTU()
		for _, pool := range []string{"unchanged", "rs-added", "rs-drained"} {
			conns := l.open()
			undo := poolChanges[pool](l)
			l.survive(conns, pool+", before the move")
			l.ctl("drain", "d1", "--yes")
			l.routedWithout("d1")
			broken, err := conns.Ask()
			l.note("%s: %d of %d connections broke", pool, broken, len(conns))
			// At least a third of the connections move, and a fifth of those hash differently: 67 or more.
			if pool == "unchanged" && broken > 0 || pool != "unchanged" && broken < 30 {
				l.Errorf("%s: unexpected number of broken connections; error: %v", pool, err)
			}
			l.ctl("undrain", "d1")
			undo()
			l.allRouted()
		}
	})
}

// pathMTU echoes 6,000 bytes to clients behind a small MTU. Without connection sync, most of the router's
// ICMP errors reach a director that does not know the connection. With TUN, the request is too big as well.
// Each transfer has its own client address, because real servers cache the path MTU.
func (l *ecmpLab) pathMTU() {
	const clients, size = 30, 6000
	l.must(l.IP(l.Context(), "router", "route add 203.0.113.128/25 dev client mtu lock 1280",
		"route add fd03::100/120 dev client mtu lock 1280"))
	before := l.counter("router", "snmp", "FragFails")
	for i := range clients {
		s, source, flags := l.services[i%len(l.services)], fmt.Sprintf("203.0.113.%d", 130+i), ""
		if s.VIP.Is6() {
			source, flags = fmt.Sprintf("fd03::%d", 130+i), " nodad preferred_lft 0"
		}
		l.must(l.IP(l.Context(), "client", "address add "+source+" dev eth0"+flags))
		var conn net.Conn
		l.must(l.Host("client").Do(func() (err error) {
			dialer := net.Dialer{Timeout: 10 * time.Second, LocalAddr: &net.TCPAddr{IP: net.ParseIP(source)}}
			conn, err = dialer.DialContext(l.Context(), "tcp", s.String())
			return err
		}))
		l.must(conn.SetDeadline(time.Now().Add(10 * time.Second)))
		body := strings.Repeat("x", size)
		_, err := fmt.Fprintf(conn, "POST / HTTP/1.0\r\nContent-Length: %d\r\n\r\n%s", size, body)
		l.must(err)
		if got, err := io.ReadAll(conn); !strings.HasSuffix(string(got), body) {
			l.Fatalf("path MTU, %s by %s: received %d bytes: %v", s, s.Method, len(got), err)
		}
		l.must(conn.Close())
	}
	if l.counter("router", "snmp", "FragFails") == before {
		l.Error("no packet was too big for the router")
	}
	l.note("path MTU discovery worked for %d clients", clients)
}
