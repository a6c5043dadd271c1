package bench

import (
	"bufio"
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"quorate/agent/identity"
	"quorate/cluster"
	"quorate/cluster/raftstore"
	"quorate/internal/program/memberkey"
)

// memberJob, in the environment, has this program be a member of a store: one process, as on a
// director, with the keys and the TLS of production.
const memberJob = "QUORATE_BENCH_MEMBER"

// maxVoters is the store's limit. Further members do not vote.
const maxVoters = 7

type memberConfig struct {
	Dir     string
	Self    int
	Members []cluster.Member
	Keys    []ed25519.PrivateKey
	Sharing bool // it shares LVS connections too
	Active  bool // activeVIP is active-active
	Owned   bool // the first member owns it instead
}

func (c *memberConfig) dial(ctx context.Context, cert tls.Certificate, m cluster.Member) (net.Conn, error) {
	return (&tls.Dialer{Config: memberkey.ClientTLS(cert, m.Key, identity.ProtoRaft,
		func() error { return errors.New("another key") })}).DialContext(ctx, "tcp", m.Address)
}

// load is what clients of one member do for a while: so many write, so many watch.
type load struct {
	Writers, Watchers int
	For               time.Duration
	First             bool // instead: one write, repeated until it is acknowledged

	Sharing    bool // instead: this member tells of Conns connections
	Conns, All int  // all members together tell of All
	Had        int  // before
	Rate       int  // a second; 0: as many as the worker can take

	Churn bool // instead: see sharer.churn
}

// done is what came of it: how long each write took, and how many events the watchers saw.
type done struct {
	Writes  []time.Duration
	Events  int64
	Leads   bool
	Churned churned
	Err     string
}

// client is who writes into a store.
type client interface {
	put(ctx context.Context, key string, value []byte) error
	watch(ctx context.Context, prefix string, seen func(events int))
}

const watched = "/bench/"

// run loads a store, ours or the peer's alike.
func (l load) run(c client, name string) (d done) {
	value := make([]byte, 256)
	if l.First {
		for began := time.Now(); ; {
			ctx, cancel := context.WithTimeout(context.Background(), 250*time.Millisecond)
			err := c.put(ctx, watched+name, value)
			cancel()
			if err == nil {
				return done{Writes: []time.Duration{time.Since(began)}}
			}
		}
	}
	watching, end := context.WithCancel(context.Background())
	var watchers, writers sync.WaitGroup
	var events atomic.Int64
	for range l.Watchers {
		watchers.Go(func() { c.watch(watching, watched, func(n int) { events.Add(int64(n)) }) })
	}
	if l.Watchers > 0 {
		time.Sleep(300 * time.Millisecond) // until all watch
	}
	var mu sync.Mutex
	until := time.Now().Add(l.For)
	for w := range l.Writers {
		writers.Go(func() {
			var took []time.Duration
			for n := 0; time.Now().Before(until); n++ {
				began := time.Now()
				if err := c.put(context.Background(), fmt.Sprintf("%s%s/%d/%d", watched, name, w, n%10),
					value); err != nil {
					d.Err = err.Error()
					return
				}
				took = append(took, time.Since(began))
			}
			mu.Lock()
			d.Writes = append(d.Writes, took...)
			mu.Unlock()
		})
	}
	writers.Wait()
	if l.Watchers > 0 {
		time.Sleep(300 * time.Millisecond)
	}
	d.Events = events.Load()
	end()
	watchers.Wait()
	return d
}

type inProcess struct{ *raftstore.Store }

func (s inProcess) put(ctx context.Context, key string, value []byte) error {
	_, err := s.Txn(ctx, cluster.Txn{Then: []cluster.Op{{Key: key, Value: value}}})
	return err
}

func (s inProcess) watch(ctx context.Context, prefix string, seen func(int)) {
	w := s.Watch(prefix, 0)
	defer w.Close()
	for {
		evs, err := w.Next(ctx)
		if err != nil {
			return
		}
		seen(len(evs))
	}
}

// member runs until its standard input ends; each line of it is a load.
func member(job string) error {
	var c memberConfig
	if err := json.Unmarshal([]byte(job), &c); err != nil {
		return err
	}
	self := c.Members[c.Self]
	cert, err := memberkey.Certificate(c.Keys[c.Self], self.Name)
	if err != nil {
		return err
	}
	ln, err := tls.Listen("tcp", self.Address, identity.ServerTLS(cert))
	if err != nil {
		return err
	}
	if c.Self == 0 {
		err = raftstore.Bootstrap(c.Dir, self, nil)
	} else {
		err = raftstore.InitMember(c.Dir, self)
	}
	if err != nil {
		return err
	}
	s, err := raftstore.Open(raftstore.Config{Dir: c.Dir, Self: self,
		Dial: func(ctx context.Context, id uint64, _ string) (net.Conn, error) {
			i := slices.IndexFunc(c.Members, func(m cluster.Member) bool { return m.ID == id })
			return c.dial(ctx, cert, c.Members[i])
		}})
	if err != nil {
		return err
	}
	find := func(string) *raftstore.Group { return s.Group }
	var share *sharer
	if c.Sharing {
		share = newSharer(c, cert, s)
		find = share.find(s)
	}
	go func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			go raftstore.HandleConn(conn, find)
		}
	}()
	if c.Self == 0 {
		for _, m := range c.Members[1:] {
			if err := s.AddMember(context.Background(), m); err != nil {
				return err
			}
		}
	}
	for ready := false; !ready; time.Sleep(20 * time.Millisecond) {
		st := s.Status()
		voters := slices.DeleteFunc(slices.Clone(st.Members), func(m cluster.Member) bool { return m.Learner })
		ready = st.HasQuorum && len(st.Members) == len(c.Members) && len(voters) == min(len(c.Members), maxVoters)
	}
	out := json.NewEncoder(os.Stdout)
	if err := out.Encode(done{}); err != nil {
		return err
	}
	in := bufio.NewScanner(os.Stdin)
	for in.Scan() {
		var l load
		if err := json.Unmarshal(in.Bytes(), &l); err != nil {
			return err
		}
		var d done
		switch {
		case l.Churn:
			d = share.churn(l)
		case l.Sharing:
			d = share.run(l)
		default:
			d = l.run(inProcess{s}, self.Name)
		}
		d.Leads = s.Status().Leader == self.ID
		if err := out.Encode(d); err != nil {
			return err
		}
	}
	return s.Close()
}
