package syncpipe

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"quorate/cluster/flows"
	"quorate/ipvs"
	"quorate/ipvs/connsync"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/workertest"
	"quorate/node/host/supervisor"
)

// fakeConns is a kernel that says what is put into out, and keeps what it gets.
type fakeConns struct {
	out, in  chan []byte
	has      []byte // already
	dumpTime time.Duration

	marks, marked atomic.Uint32
}

func (f *fakeConns) Read(b []byte) ([]byte, int, error) {
	got, open := <-f.out
	if !open {
		return nil, 0, os.ErrClosed
	}
	return append(b[:0], got...), len(got) / connsync.Size4, nil
}

func (f *fakeConns) Inject(_ context.Context, b []byte, count int) error {
	if len(b) != count*connsync.Size4 {
		return errors.New("another count")
	}
	f.in <- append([]byte(nil), b...)
	return nil
}

func (f *fakeConns) Dump(_ context.Context, take func([]byte, int)) error {
	time.Sleep(f.dumpTime)
	take(f.has, len(f.has)/connsync.Size4)
	return nil
}

func (f *fakeConns) Counters([]ipvs.Key) (ipvs.Table, error) { return nil, nil }

func (f *fakeConns) Mark() (uint32, error) { return f.marks.Add(1), nil }

func (f *fakeConns) Marked() uint32 { return f.marked.Load() }

func (f *fakeConns) Lost() (unread, garbled uint64) { return 7, 0 }

func (f *fakeConns) Kick(ctx context.Context) error {
	<-ctx.Done()
	return nil
}

func (f *fakeConns) Close() error {
	close(f.out)
	return nil
}

func connTo(t *testing.T, client uint16, virtual, server string, how connsync.Flags) []byte {
	t.Helper()
	e, err := connsync.Conn{Protocol: 6, State: 1, Flags: how, Timeout: 900,
		Client:  netip.AddrPortFrom(netip.MustParseAddr("10.0.9.9"), client),
		Virtual: netip.MustParseAddrPort(virtual), Server: netip.MustParseAddrPort(server)}.Entry()
	hosttest.Must(t, err)
	return e
}

// TestFlowPipe proves that only connections of known services and real servers pass, in both
// directions, and that a new cluster worker hears again what the one before it was told.
func TestFlowPipe(t *testing.T) {
	t.Parallel()
	ours, theirs := workertest.Pair(t)
	k := &fakeConns{out: make(chan []byte), in: make(chan []byte, 9)}
	p := newPipe(ours, k)
	p.known.Store(workertest.FlowServices(t, `
virtual_server 10.0.0.100 80 {
  lb_kind DR
  protocol TCP
  real_server 10.0.0.1 80 {
  }
}`))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	p.run(ctx, func(_ *pipe, err error) { t.Errorf("it broke: %v", err) })
	defer p.end()
	next := func() *supervisor.Flows {
		t.Helper()
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		m, err := theirs.Recv(ctx)
		hosttest.Must(t, err)
		return m.Flows
	}

	good := connTo(t, 1, "10.0.0.100:80", "10.0.0.1:80", 0)
	want := connTo(t, 1, "10.0.0.100:80", "10.0.0.1:80", 3) // as the configuration has it
	k.out <- append(connTo(t, 2, "10.0.0.99:80", "10.0.0.1:80", 0), good...)
	age := time.Duration(-1) // a replayed entry is older than it was the first time
	for range 2 {
		h := next().Heard
		if h == nil || h.Count != 1 || string(h.Entries) != string(want) || h.Age <= age {
			t.Fatalf("heard %+v", h)
		}
		age = h.Age
		p.receive(supervisor.Flows{Took: 1})
		p.restart([]supervisor.Flows{{Host: &flows.Host{}}})
		if f := next(); f.Host == nil {
			t.Fatalf("after the start of another cluster worker: %+v", f)
		}
	}

	p.receive(supervisor.Flows{Inject: &flows.Inject{Seq: 7, Count: 2,
		Entries: append(connTo(t, 3, "10.0.0.100:80", "10.66.6.6:80", 3), good...)}})
	if got := <-k.in; string(got) != string(want) {
		t.Errorf("the kernel got %x", got)
	}
	// What the last cluster worker hears again may come in between.
	other := func() *supervisor.Flows {
		f := next()
		if f.Heard != nil {
			f = next()
		}
		return f
	}
	if f := other(); f.Injected == nil || f.Injected.Seq != 7 {
		t.Fatalf("%+v", f)
	}
	p.housekeep()
	if f := other(); f.Dropped[dropUnknown] != 1 || f.Dropped[dropForeign] != 1 || f.Dropped[dropBusy] != 7 || !f.Gap {
		t.Errorf("%+v", f)
	}
}

// TestLeft proves that the others hear of connections that are half open when their address leaves, of
// which the kernel would tell with the client's next packet.
func TestLeft(t *testing.T) {
	t.Parallel()
	ours, theirs := workertest.Pair(t)
	half := func(client uint16, virtual string) []byte {
		e := connTo(t, client, virtual, "10.0.0.1:80", 3)
		e[9] = 3 // SYN_RECV
		return e
	}
	want := half(1, "10.0.0.100:80")
	k := &fakeConns{out: make(chan []byte), has: slices.Concat(connTo(t, 2, "10.0.0.100:80", "10.0.0.1:80", 3), want,
		half(3, "10.0.0.101:80"))}
	p := newPipe(ours, k)
	service := "virtual_server %s 80 {\n lb_kind DR\n protocol TCP\n real_server 10.0.0.1 80 {\n }\n}\n"
	p.known.Store(workertest.FlowServices(t, fmt.Sprintf(service+service, "10.0.0.100", "10.0.0.101")))
	p.run(t.Context(), func(_ *pipe, err error) { t.Errorf("it broke: %v", err) })
	defer p.end()
	k.dumpTime = 100 * time.Millisecond
	began := time.Now()
	p.left([]netip.Addr{netip.MustParseAddr("10.0.0.100")})
	p.send(supervisor.Flows{Host: &flows.Host{}})
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	var heard []byte
	for range 2 {
		m, err := theirs.Recv(ctx)
		hosttest.Must(t, err)
		if m.Flows.Heard != nil {
			heard = m.Flows.Heard.Entries
		} else if time.Since(began) < k.dumpTime {
			t.Error("the relay learns that the VIP has left before the search is over")
		}
	}
	if string(heard) != string(want) {
		t.Errorf("the others hear %x, want %x", heard, want)
	}
}

// TestClosedEntriesExpire: a director keeps closed connections only briefly, both those of the owner and
// its own when the VIP leaves, because a client may reuse the port.
func TestClosedEntriesExpire(t *testing.T) {
	t.Parallel()
	ours, _ := workertest.Pair(t)
	closed := connTo(t, 1, "10.0.0.100:80", "10.0.0.1:80", 3)
	closed[9] = 5 // TIME_WAIT
	want := slices.Clone(closed)
	connsync.Entry(want).SetTimeout(closedTimeout)
	open := connTo(t, 2, "10.0.0.100:80", "10.0.0.1:80", 3)
	k := &fakeConns{out: make(chan []byte), in: make(chan []byte, 9), has: slices.Concat(open, closed)}
	p := newPipe(ours, k)
	p.known.Store(workertest.FlowServices(t,
		"virtual_server 10.0.0.100 80 {\n lb_kind DR\n protocol TCP\n real_server 10.0.0.1 80 {\n }\n}\n"))
	p.run(t.Context(), func(_ *pipe, err error) { t.Errorf("it broke: %v", err) })
	defer p.end()
	expect := func(when string, want []byte) {
		t.Helper()
		select {
		case got := <-k.in:
			if string(got) != string(want) {
				t.Errorf("%s: the kernel gets %x, want %x", when, got, want)
			}
		case <-time.After(10 * time.Second):
			t.Errorf("%s: the kernel gets nothing", when)
		}
	}
	p.receive(supervisor.Flows{Inject: &flows.Inject{Seq: 1, Count: 2, Entries: slices.Concat(open, closed)}})
	expect("from the owner", slices.Concat(open, want))
	p.left([]netip.Addr{netip.MustParseAddr("10.0.0.100")})
	expect("after the VIP has left", want)
}

// TestTemplateRenewed proves that a template that a client uses lasts as long as the configuration
// says, in this kernel and in those of others, though it came here with less.
func TestTemplateRenewed(t *testing.T) {
	t.Parallel()
	ours, theirs := workertest.Pair(t)
	k := &fakeConns{out: make(chan []byte), in: make(chan []byte, 9)}
	p := newPipe(ours, k)
	p.known.Store(workertest.FlowServices(t, `
virtual_server 10.0.0.100 80 {
  lb_kind DR
  protocol TCP
  persistence_timeout 1200
  real_server 10.0.0.1 80 {
  }
}`))
	p.run(t.Context(), func(_ *pipe, err error) { t.Errorf("it broke: %v", err) })
	defer p.end()
	own := connTo(t, 0, "10.0.0.100:80", "10.0.0.1:80", connsync.Template|3)
	want := slices.Clone(own)
	connsync.Entry(want).SetTimeout(1200)
	k.out <- append(slices.Clone(own), connTo(t, 0, "10.0.0.100:80", "10.0.0.1:80",
		connsync.Template|connsync.Synced)...)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if m, err := theirs.Recv(ctx); err != nil || string(m.Flows.Heard.Entries) != string(own)+string(want) {
		t.Errorf("the others hear %+v, %v", m.Flows, err)
	}
	if got := <-k.in; string(got) != string(want) {
		t.Errorf("this kernel gets %x", got)
	}
}

// TestHeardConns proves that a cluster worker that takes nothing fills neither its queue nor our
// memory.
func TestHeardConns(t *testing.T) {
	t.Parallel()
	var h backlog
	lost := 0
	for k := range 2000 {
		lost += h.put(time.Duration(k)*time.Millisecond, flows.Heard{Entries: make([]byte, 16<<10), Count: 1})
	}
	sent := 0
	for b := h.next(); b != nil; b = h.next() {
		sent += len(b.conns.Entries)
	}
	if h.size > maxBuffered || sent > maxInFlight || lost != 2000-len(h.list) {
		t.Errorf("%d bytes are kept, %d were sent, %d are lost", h.size, sent, lost)
	}
	first := h.seq - uint64(len(h.list)) + 1
	h.took(first)
	if b := h.next(); b == nil || h.next() != nil {
		t.Error("one was taken, and one is to follow")
	}
	h.took(h.seq)
	h.trim(time.Minute)
	if h.ahead != 0 || h.taken != 0 || h.sent != 0 || len(h.list) == 0 {
		t.Errorf("left: %+v", h.list)
	}
}

// TestHeardBefore proves that a new cluster worker is not told what the kernel has said before an
// address went away and came back.
func TestHeardBefore(t *testing.T) {
	t.Parallel()
	var h backlog
	old := connTo(t, 1, "10.0.0.100:80", "10.0.0.1:80", 0)
	other := connTo(t, 2, "10.0.0.101:80", "10.0.0.1:80", 0)
	h.put(1, flows.Heard{Entries: append(slices.Clone(old), other...), Count: 2})
	h.put(2, flows.Heard{Entries: old, Count: 1})
	h.next()
	h.next()
	h.took(1)
	h.put(3, flows.Heard{Entries: old, Count: 1})
	h.forget([]netip.Addr{netip.MustParseAddr("10.0.0.100")})
	if h.ahead != 0 || h.size != len(other)+len(old) {
		t.Errorf("%d bytes ahead of %d", h.ahead, h.size)
	}
	h.rewind()
	for _, want := range [][]byte{other, nil, old} {
		if b := h.next(); b == nil || string(b.conns.Entries) != string(want) {
			t.Errorf("%+v instead of %x", b, want)
		}
	}
}

// No message from a compromised cluster worker may panic.
func FuzzReceive(f *testing.F) {
	f.Add([]byte(`{"took":7,"inject":{"Entries":"AAAA","Count":-1}}`))
	known := workertest.FlowServices(f, fmt.Sprintf(workertest.CheckerConf, 80))
	f.Fuzz(func(_ *testing.T, b []byte) {
		var m supervisor.Flows
		if json.Unmarshal(b, &m) != nil {
			return
		}
		p := newPipe(nil, &fakeConns{})
		p.known.Store(known)
		p.receive(m)
		p.allowed(nil, p.injects)
		p.restart(nil)
	})
}

// TestActiveVIP: closed entries keep their timeout, and reports carry the revision that the kernel had.
func TestActiveVIP(t *testing.T) {
	t.Parallel()
	p := newPipe(nil, &fakeConns{})
	p.known.Store(workertest.FlowServices(t,
		"virtual_server 10.0.0.100 80 {\n lb_kind DR\n protocol TCP\n real_server 10.0.0.1 80 {\n }\n}\n"))
	p.setActive([]netip.Addr{netip.MustParseAddr("10.0.0.100")})
	closed := connTo(t, 1, "10.0.0.100:80", "10.0.0.1:80", 3)
	closed[9] = 5 // TIME_WAIT
	got, _ := p.allowed(nil, []flows.Inject{{Entries: slices.Clone(closed), Count: 1}})
	if string(got) != string(closed) {
		t.Errorf("the kernel gets %x, want %x", got, closed)
	}
	p.noteProgress([]flows.Inject{{Rev: 7}, {}})
	for range 2 {
		time.Sleep(650 * time.Millisecond)
		p.housekeep()
	}
	p.forward(closed, 1, flows.Heard{})
	if got := p.heard.next().conns.Seen; got != 7 {
		t.Errorf("the report has revision %d, want 7", got)
	}
}
