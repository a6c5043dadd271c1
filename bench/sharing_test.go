package bench

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"quorate/agent/flows"
	"quorate/cluster"
	relay "quorate/cluster/flows"
	"quorate/cluster/raftstore"
	"quorate/internal/program/memberkey"
	"quorate/ipvs/connsync"
	"quorate/node/host/supervisor"
)

// sharer is the part of a cluster worker that shares LVS connections, with a kernel that takes what
// it gets at once.
type sharer struct {
	*flows.Sharing
	group *flows.Group
	said  int
	seq   uint64        // of the last report
	took  atomic.Uint64 // of the last report that the relay has read
	base  int           // of the clients of this member
}

func newSharer(c memberConfig, cert tls.Certificate, st cluster.Store) *sharer {
	s := &sharer{base: (10 + c.Self) << 24}
	s.group = flows.OpenGroup(flows.GroupConfig{Self: c.Members[c.Self].Name,
		Store: func() cluster.Store { return st },
		Dial: func(ctx context.Context, name string) (net.Conn, error) {
			i := slices.IndexFunc(c.Members, func(m cluster.Member) bool { return m.Name == name })
			return c.dial(ctx, cert, c.Members[i])
		},
		Whose: func(conn net.Conn) (string, error) {
			k, _ := memberkey.PeerKey(conn.(*tls.Conn).ConnectionState())
			i := slices.IndexFunc(c.Members, func(m cluster.Member) bool { return m.Key == k })
			if i < 0 {
				return "", errors.New("a stranger")
			}
			return c.Members[i].Name, nil
		}})
	s.Sharing = flows.New(flows.Config{Self: c.Members[c.Self].Name,
		Open:   func() flows.Log { return s.group },
		Caught: func() {}, Behind: func() {}, Complete: func(uint64, bool) {},
		Send: func(f supervisor.Flows) error {
			if f.Took != 0 {
				s.took.Store(f.Took)
			}
			if f.Inject != nil {
				s.Hear(supervisor.Flows{Injected: &relay.Injected{Seq: f.Inject.Seq}})
			}
			return nil
		}})
	host := relay.Host{Fresh: true}
	if c.Active {
		host.Active = []netip.Addr{netip.MustParseAddr(activeVIP)}
	}
	if c.Owned {
		if host.Moving = []netip.Addr{netip.MustParseAddr(activeVIP)}; c.Self == 0 {
			host.Here = host.Moving
		}
	}
	s.Hear(supervisor.Flows{Host: &host})
	s.Hear(supervisor.Flows{Programmed: &relay.Programmed{}})
	go s.Run(context.Background())
	return s
}

// find is for raftstore.HandleConn.
func (s *sharer) find(store *raftstore.Store) func(string) *raftstore.Group {
	return func(name string) *raftstore.Group {
		if name == "" {
			return store.Group
		}
		return s.group.Find(name)
	}
}

// wait returns when this member has so many connections.
func (s *sharer) wait(conns int) error {
	late := time.After(time.Minute)
	for {
		has := 0
		changed := s.group.View(func(t *relay.Table) { has = t.Len() })
		if has >= conns && s.group.Joined() {
			return nil
		}
		select {
		case <-changed:
		case <-late:
			return fmt.Errorf("%d of %d connections have come", has, conns)
		}
	}
}

// established is a connection as a kernel tells of it.
func established(client netip.AddrPort, virtual, server string) (connsync.Entry, error) {
	return connsync.Conn{Protocol: 6, State: 1, Timeout: 900, Client: client,
		Virtual: netip.MustParseAddrPort(virtual),
		Server:  netip.MustParseAddrPort(server)}.Entry()
}

// run has the kernel tell of connections, and waits until those of all are here.
func (s *sharer) run(l load) (d done) {
	if err := s.wait(l.Had); err != nil {
		return done{Err: err.Error()}
	}
	e, err := established(netip.MustParseAddrPort("10.0.0.1:1024"), "10.0.0.100:80", "10.0.0.221:80")
	if err != nil {
		return done{Err: err.Error()}
	}
	began := time.Now()
	for n := 0; n < l.Conns; {
		piece := min(l.Conns-n, 250) // a message of the kernel has at most 255
		if l.Rate > 0 {              // as the checker worker gathers them
			piece = min(piece, l.Rate/500)
			time.Sleep(time.Until(began.Add(time.Duration(n) * time.Second / time.Duration(l.Rate))))
		}
		for l.Rate == 0 && s.Status().Waiting > 20_000 {
			time.Sleep(time.Millisecond)
		}
		var b []byte
		for range piece {
			binary.BigEndian.PutUint32(e[24:], uint32(s.base+s.said)) // the client's address
			b = connsync.AppendEntry(b, e)
			s.said++
		}
		n += piece
		s.Hear(supervisor.Flows{Heard: &relay.Heard{Entries: b, Count: piece}})
	}
	if err := s.wait(l.Had + l.All); err != nil {
		return done{Err: err.Error()}
	}
	return done{Writes: []time.Duration{time.Since(began)}}
}

// BenchmarkSharing has three cluster workers, each a process, tell each other of LVS connections
// over TLS: single ones, as many as they can, and then one owner 10,000 a second.
func BenchmarkSharing(b *testing.B) {
	s := startOwn(b, true)
	had := 0
	rate := 0
	all := func(each [storeMembers]int) (longest time.Duration) {
		sum := each[0] + each[1] + each[2]
		got := make(chan done, storeMembers)
		for i, n := range each {
			go func() { got <- s.load(i, load{Sharing: true, Conns: n, Had: had, All: sum, Rate: rate}) }()
		}
		for range each {
			d := <-got
			if d.Err != "" {
				b.Fatal(d.Err)
			}
			longest = max(longest, d.Writes[0])
		}
		had += sum
		return longest
	}
	all([storeMembers]int{})
	var single []time.Duration
	for n := range 100 {
		each := [storeMembers]int{}
		each[n%storeMembers] = 1
		single = append(single, all(each))
	}
	slices.Sort(single)
	b.ReportMetric(ms(single[50]), "ms-median")
	b.ReportMetric(ms(single[99]), "ms-longest")
	const many = 300_000
	before := clockOf(b, s.cmd[0].Process.Pid)
	took := all([storeMembers]int{many, many, many})
	b.ReportMetric(storeMembers*many/took.Seconds(), "conns/s")
	// what a director can do, however busy this machine is
	work := clockOf(b, s.cmd[0].Process.Pid) - before
	b.ReportMetric(storeMembers*many/work.Seconds(), "conns/cpu-s")

	const seconds = 5
	rate = 10_000
	before = clockOf(b, s.cmd[0].Process.Pid)
	took = all([storeMembers]int{seconds * rate})
	work = clockOf(b, s.cmd[0].Process.Pid) - before
	b.ReportMetric(ms(work)/took.Seconds(), "ms/s-at-10000")
}
