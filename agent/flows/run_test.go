package flows

import (
	"context"
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"quorate/cluster"
	"quorate/cluster/flows"
	"quorate/internal/harness/poll"
	"quorate/ipvs/connsync"
	"quorate/node/host/supervisor"
)

// kernel is a director's checker worker: it keeps what it is given.
type kernel struct {
	*Sharing
	mu     sync.Mutex
	conns  int
	took   uint64
	caught bool
	behind int    // how often it was said
	has    uint64 // the last question that was answered
	off    bool
}

func (k *kernel) send(f supervisor.Flows) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if f.Inject != nil {
		k.conns += f.Inject.Count
		go k.Hear(supervisor.Flows{Injected: &flows.Injected{Seq: f.Inject.Seq}})
	}
	k.took = max(k.took, f.Took)
	return nil
}

// open is a log that the lab closes.
type open struct{ Log }

func (open) Close() error { return nil }

// TestSharing proves that what the kernel of one director tells gets into that of another one, and
// that VRRP is told when it need not wait.
func TestSharing(t *testing.T) {
	l := newLab(t, "d1", "d2")
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	vip := netip.MustParseAddr("10.0.0.100")
	kernels := map[string]*kernel{}
	for _, name := range []string{"d1", "d2"} {
		k := &kernel{}
		k.Sharing = New(Config{Self: name, Open: func() Log { return open{l.groups[name]} }, Send: k.send,
			Caught: func() {
				k.mu.Lock()
				k.caught = true
				k.mu.Unlock()
			},
			Behind: func() {
				k.mu.Lock()
				k.behind++
				k.mu.Unlock()
			},
			Complete: func(id uint64, off bool) {
				k.mu.Lock()
				k.has, k.off = id, off
				k.mu.Unlock()
			}})
		kernels[name] = k
		wg.Go(func() { k.Run(ctx) })
		h := flows.Host{Moving: []netip.Addr{vip}, Fresh: true}
		if name == "d1" {
			h.Here = h.Moving
		}
		k.Hear(supervisor.Flows{Host: &h})
		k.Hear(supervisor.Flows{Programmed: &flows.Programmed{}})
	}
	e, err := connsync.Conn{Protocol: 6, State: 1, Timeout: 900,
		Client:  netip.MustParseAddrPort("10.0.9.9:99"),
		Virtual: netip.AddrPortFrom(vip, 80), Server: netip.MustParseAddrPort("10.0.0.1:80")}.Entry()
	if err != nil {
		t.Fatal(err)
	}
	kernels["d1"].Hear(supervisor.Flows{Heard: &flows.Heard{Entries: e, Count: 1}, Seq: 7})
	poll.Eventually(l, "the other kernel has the connection", func() error {
		for name, k := range kernels {
			k.mu.Lock()
			conns, took, caught := k.conns, k.took, k.caught
			k.mu.Unlock()
			if !caught || name == "d1" && took != 7 || name == "d2" && conns != 1 {
				return fmt.Errorf("%s: %d connections, took %d, caught up %v, %+v", name, conns, took, caught,
					k.Status())
			}
		}
		return nil
	})
	poll.Eventually(l, "the status shows it", func() error {
		st := kernels["d2"].Status()
		if len(st.VIPs) != 2 || st.VIPs[1].Owner != "d1" || st.VIPs[1].Conns != 1 || st.Injected != st.Rev ||
			!st.Joined {
			return fmt.Errorf("%+v", st)
		}
		return nil
	})
	d2 := kernels["d2"]
	answered := func(id uint64, off bool) func() error {
		return func() error {
			d2.mu.Lock()
			defer d2.mu.Unlock()
			if d2.behind == 0 || d2.has != id || d2.off != off {
				return fmt.Errorf("it was behind %d times, answered question %d, off %v", d2.behind, d2.has,
					d2.off)
			}
			return nil
		}
	}
	d2.Ask(3)
	poll.Eventually(l, "VRRP hears that the kernel has all", answered(3, false))
	d2.Hear(supervisor.Flows{Off: "it has been turned off"})
	poll.Eventually(l, "it is off", func() error {
		if st := d2.Status(); st.Off != "it has been turned off" {
			return fmt.Errorf("%+v", st)
		}
		return nil
	})
	d2.Ask(4)
	poll.Eventually(l, "VRRP hears that there is nothing to wait for", answered(4, true))
}

// lateLog has this director in the group just before View looks, and never tells of a change.
type lateLog struct {
	joined atomic.Bool
	table  *flows.Table
}

func (l *lateLog) Propose(func(cluster.RequestID) []byte, func(any, error)) {}
func (l *lateLog) Joined() bool                                             { return l.joined.Load() }
func (l *lateLog) Close() error                                             { return nil }
func (l *lateLog) Barrier(context.Context) error                            { return nil }

func (l *lateLog) View(read func(*flows.Table)) (changed <-chan struct{}) {
	l.joined.Store(true)
	read(l.table)
	return nil
}

// TestJoinedMeanwhile: what changes between two looks at the log is not missed.
func TestJoinedMeanwhile(t *testing.T) {
	caught := make(chan struct{})
	s := New(Config{Self: "d1", Open: func() Log { return &lateLog{table: flows.NewTable(1)} },
		Send: func(supervisor.Flows) error { return nil }, Caught: func() { close(caught) },
		Behind: func() {}, Complete: func(uint64, bool) {}})
	s.Hear(supervisor.Flows{Host: &flows.Host{Fresh: true}})
	s.Hear(supervisor.Flows{Programmed: &flows.Programmed{}})
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() { s.Run(ctx) })
	select {
	case <-caught:
	case <-time.After(time.Minute):
		t.Error("it does not notice that it has joined")
	}
}
