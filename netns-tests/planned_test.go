package netnstests

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"quorate/internal/harness/lab"
	"quorate/internal/harness/testenv"
)

// TestPlannedMoves moves a VIP between two directors with drain, undrain and failover, and finally
// by stopping its owner, while clients keep opening connections. No connection may be lost. Each
// one stays idle until the next move is complete, so the kernel reports it only once.
func TestPlannedMoves(t *testing.T) {
	if !inGuest(t) {
		return
	}
	moves := 2 * testenv.SoakSize(4, 100) // even, so that d2 is the owner before the last move
	f := sharingPair(t)
	_ = f.stop() // the packet capture would fill the memory of the guest
	load := startLoad(f, "192.168.2.240:80", "192.168.2.240:83")
	defer load.stop()

	orders := [][]string{
		{"drain", "d1", "--yes"}, {"undrain", "d1"},
		{"failover", vip.String(), "--to", "d2", "--yes"}, {"failover", "--undo", vip.String()},
	}
	for n := range moves - 1 {
		time.Sleep(time.Second)
		before, to := load.take(), []string{"d2", "d1"}[n%2]
		// A slow guest may run the command and still answer too late.
		f.eventually(30*time.Second, "the order is accepted", func() string {
			r := f.tryCtl("d1", orders[n%len(orders)]...)
			if r.code != 0 && !strings.Contains(r.err, " already") && len(f.owners(vip, to)) == 0 {
				return r.String()
			}
			return ""
		})
		f.owned(30*time.Second, to, vip, "d1", "d2")
		load.check(n+1, before)
		if (n+1)%25 == 0 {
			t.Logf("%d moves, %d connections checked", n+1, load.checked)
		}
	}
	if r := f.tryCtl("d1", "sync", "verify", "--timeout", "50s"); r.code != 0 {
		t.Errorf("%v\n%s\n%s", r, f.connDifferences("d1", "d2"), f.tryCtl("d1", "show", "sync").out)
	}
	// A director that forwards one packet for the VIP during a move keeps a neighbour entry for it.
	for _, pair := range [][2]string{{"d1", "d2"}, {"d2", "d1"}} {
		f.script(pair[0], fmt.Sprintf("ip neigh replace %v dev eth0 lladdr %v nud stale", vip, f.mac(pair[1])))
	}
	f.end("d2", "clusterd", termSignal)
	f.owned(30*time.Second, "d1", vip, "d1", "d2")
	load.stop()
	load.check(moves, load.take())
	for _, c := range load.busy {
		if err := c.Ask(); err != nil {
			t.Errorf("a connection that was in use during all moves is lost: %v", err)
		}
	}
	t.Logf("%d moves, %d connections checked", moves, load.checked)
	if load.checked < 2*moves {
		t.Error("the clients opened too few connections")
	}
}

// connDifferences lists the connections that are established in one kernel and not in the other.
func (f *farm) connDifferences(a, b string) string {
	read := func(host string) map[string]string {
		out, err := f.lab.Host(host).Command(f.ctx, "cat", "/proc/net/ip_vs_conn_sync").Output()
		if err != nil {
			f.Fatal(err)
		}
		states := map[string]string{}
		for line := range strings.Lines(string(out)) {
			if fields := strings.Fields(line); len(fields) > 7 {
				states[strings.Join(fields[:5], " ")] = strings.Join(fields[7:], " ")
			}
		}
		return states
	}
	established := func(state string) bool { return strings.HasPrefix(state, "ESTABLISHED") }
	inA, inB := read(a), read(b)
	all := maps.Clone(inA)
	maps.Copy(all, inB)
	var lines []string
	for conn := range all {
		if established(inA[conn]) != established(inB[conn]) {
			lines = append(lines, fmt.Sprintf("%s: %s has %q, %s has %q", conn, a, inA[conn], b, inB[conn]))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// sharingPair starts d1 and d2 with connection sync, and d1 as the owner.
func sharingPair(t *testing.T) *farm {
	t.Helper()
	f := newFarm(t)
	for _, d := range []string{"d1", "d2"} { // kernels of guests have no nftables for IP, see kernel.Arrived
		f.script(d, "iptables-legacy -A OUTPUT -s 192.168.2.240 -p tcp --tcp-flags RST RST -j DROP")
	}
	f.form("d1", "d2")
	conf := string(readFile(t, "testdata/flows.conf"))
	f.write("keepalived.conf", strings.Replace(conf, "advert_int 0.3", "advert_int 1", 1))
	f.ctl("d1", "push", f.dir+"/keepalived.conf", "--force-vrid")
	f.owned(60*time.Second, "d1", vip, "d1", "d2")
	f.eventually(60*time.Second, "all kernels have all connections", func() string {
		out := f.tryCtl("d1", "show", "sync").out
		if strings.Count(out, "in sync\n") != 2 {
			return out
		}
		return ""
	})
	return f
}

// clientLoad opens connections in the background.
type clientLoad struct {
	f       *farm
	stop    func()
	busy    lab.Conns // one per service, in use all the time
	checked int

	mu     sync.Mutex
	idle   lab.Conns
	failed []error // of connections that could not be opened
}

// startLoad runs two clients per service. Each opens up to ten connections a second.
func startLoad(f *farm, services ...string) *clientLoad {
	f.Helper()
	ctx, cancel := context.WithCancel(f.ctx)
	var wg sync.WaitGroup
	l := &clientLoad{f: f, stop: func() { cancel(); wg.Wait() }}
	for _, addr := range services {
		c, err := l.open(addr)
		if err != nil {
			f.Fatal(err)
		}
		l.busy = append(l.busy, c)
		wg.Go(func() { c.Keep(ctx, 100*time.Millisecond) })
		for range 2 {
			wg.Go(func() { l.openUntil(ctx, addr) })
		}
	}
	return l
}

func (l *clientLoad) open(addr string) (*lab.Conn, error) {
	return l.f.clientOf(netip.MustParseAddrPort(addr)).Open(l.f.ctx)
}

func (l *clientLoad) openUntil(ctx context.Context, addr string) {
	for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		c, err := l.open(addr)
		l.mu.Lock()
		if err != nil {
			l.failed = append(l.failed, err)
		} else {
			l.idle = append(l.idle, c)
		}
		l.mu.Unlock()
	}
}

// take returns the connections that were opened since the last call.
func (l *clientLoad) take() (conns lab.Conns) {
	l.mu.Lock()
	defer l.mu.Unlock()
	conns, l.idle = l.idle, nil
	return conns
}

// check sends a request on each connection and closes it. It fails the test if one is lost, or if a
// client has failed to open one.
func (l *clientLoad) check(move int, conns lab.Conns) {
	l.f.Helper()
	errs := make([]error, len(conns))
	var wg sync.WaitGroup
	for i, c := range conns {
		wg.Go(func() { errs[i] = errors.Join(c.Ask(), c.Close()) })
	}
	wg.Wait()
	l.checked += len(conns)
	l.mu.Lock()
	errs, l.failed = append(errs, l.failed...), nil
	l.mu.Unlock()
	if err := errors.Join(errs...); err != nil {
		l.f.Errorf("move %d lost connections:\n%v\n%s", move, err, l.f.tryCtl("d1", "show", "sync").out)
	}
}
