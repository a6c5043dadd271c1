package netnstests

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// drainingSite is a waitingSite with drain_connections.
type drainingSite struct{ *waitingSite }

func drainFor(seconds int) string { return fmt.Sprintf(" drain_connections %d\n", seconds) }

func newDrainingSite(t *testing.T, conf waitingConf) drainingSite {
	return drainingSite{queuedWaitingSite(t, conf, onRaft)}
}

// addThird adds a director whose priority is the lowest. It must precede begin.
func (s drainingSite) addThird() {
	s.file.directors = []string{"d1", "d2", "d3"}
	s.conf.instance += " @d3 priority 150\n"
	s.boot("d3")
}

// drain starts "clusterctl drain", which runs until the director has no connection.
func (s drainingSite) drain(d string) (returned <-chan result) {
	done := make(chan result, 1)
	go func() { done <- s.tryCtl(d, "drain", d, "--yes") }()
	return done
}

// returns waits for a drain, which must succeed and print some texts.
func (s drainingSite) returns(drain <-chan result, texts ...string) {
	s.Helper()
	select {
	case r := <-drain:
		if bad := r.mismatch(append(texts, "exit 0\n")); bad != "" {
			s.Fatal(bad)
		}
	case <-time.After(10 * time.Second * patience):
		s.Fatal("drain does not return")
	}
}

func (s drainingSite) stillWaits(drain <-chan result) {
	s.Helper()
	select {
	case r := <-drain:
		s.Fatalf("drain has returned while there are connections: %v", r)
	default:
	}
}

// servesNew waits until new clients reach a director at both VIPs.
func (s drainingSite) servesNew(d string) {
	s.Helper()
	closeAll(s.wait(localPort, d))
}

func closeAll(lists ...[]net.Conn) {
	for _, c := range slices.Concat(lists...) {
		_ = c.Close()
	}
}

// run returns the output of a shell command on a host.
func (s drainingSite) run(host, script string) string {
	s.Helper()
	out, err := s.lab.Host(host).Command(s.ctx, "sh", "-c", script).CombinedOutput()
	if err != nil {
		s.Fatalf("%s# %s: %v: %s", host, script, err, out)
	}
	return string(out)
}

// tidy waits until no kernel has anything left of a drain.
func (s drainingSite) tidy() {
	s.Helper()
	const leftovers = "ip -o address show dev lo | grep dynamic; nft list tables | grep -E 'netdev|hold|kept'; true"
	for _, d := range s.running() {
		s.eventually(10*time.Second, d+" has cleaned up", func() string { return s.run(d, leftovers) })
	}
}

// onlyAnswer makes all hosts resolve their neighbours again, and checks that no director but the owner uses
// a VIP for that. meanwhile makes the others send.
func (s drainingSite) onlyAnswer(owner string, meanwhile func()) {
	s.Helper()
	count := "table netdev count { chain in { type filter hook ingress device eth0 priority 0; %s }; }"
	var rules string
	for _, d := range s.running() {
		if d != owner {
			rules += fmt.Sprintf("ether saddr %s arp saddr ip %v counter; ", s.mac(d), waitingVIPs[0]) +
				fmt.Sprintf("ether saddr %s icmpv6 type { 135, 136 } ip6 saddr %v counter; ", s.mac(d), waitingVIPs[1])
		}
	}
	s.nft("gw", fmt.Sprintf(count, rules))
	for _, host := range append(s.running(), "gw") {
		s.ip(host, "neighbour flush dev eth0")
	}
	meanwhile()
	s.servesNew(owner)
	counted := s.run("gw", "nft list table netdev count | grep 'packets [1-9]'; nft delete table netdev count")
	if counted != "" {
		s.Fatalf("a former owner uses a VIP on the wire:\n%s", counted)
	}
}

// haveErrors waits until each client has an error, without having sent anything.
func (s drainingSite) haveErrors(limit time.Duration, conns []net.Conn) {
	s.Helper()
	end := time.Now().Add(limit * patience)
	for _, c := range conns {
		_ = c.SetDeadline(end)
		if _, err := c.Read(make([]byte, 1)); err == nil || time.Now().After(end) {
			s.Fatalf("the connection from %v to %v still waits after %v", c.LocalAddr(), c.RemoteAddr(), limit)
		}
	}
}

// churn opens short connections to a port of both VIPs until stop, which fails the test if any has failed.
func (s drainingSite) churn(port uint16) (stop func()) {
	var (
		wg       sync.WaitGroup
		stopped  atomic.Bool
		mu       sync.Mutex
		failures bytes.Buffer
		count    atomic.Int64
	)
	one := func(to netip.AddrPort) string {
		var conn net.Conn
		if err := s.lab.Host("client").Do(func() (err error) {
			conn, err = (&net.Dialer{Timeout: 10 * time.Second}).DialContext(s.ctx, "tcp", to.String())
			return err
		}); err != nil {
			return err.Error()
		}
		defer func() { _ = conn.Close() }()
		first := answerOn(conn)
		time.Sleep(5 * time.Millisecond) // so that a move is likely to fall between two requests
		if second := answerOn(conn); second != first || strings.Contains(first, " ") {
			return first + ", then " + second
		}
		return ""
	}
	for _, a := range slices.Repeat(waitingVIPs, 3) {
		wg.Go(func() {
			for ; !stopped.Load(); count.Add(1) {
				if failure := one(netip.AddrPortFrom(a, port)); failure != "" {
					mu.Lock()
					fmt.Fprintln(&failures, time.Now().Format(time.StampMilli), failure)
					mu.Unlock()
					time.Sleep(50 * time.Millisecond)
				}
			}
		})
	}
	s.Cleanup(func() { stopped.Store(true); wg.Wait() })
	return func() {
		s.Helper()
		stopped.Store(true)
		wg.Wait()
		if s.Logf("%d short connections", count.Load()); failures.Len() > 0 {
			s.Fatalf("short connections have failed:\n%.2000s", &failures)
		}
	}
}
