package syncpipe

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"quorate/cluster/flows"
	"quorate/internal/base/nowait"
	"quorate/internal/base/pulse"
	"quorate/ipvs"
	"quorate/ipvs/connsync"
	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/supervisor"
)

const (
	maxInjects = 4096     // more than a healthy cluster worker has in flight
	readSize   = 32 << 10 // bytes of entries per message, before base64
	// batchDelay follows a read of more than busyRead entries. The relay sends so many without waiting.
	batchDelay = 40 * time.Millisecond
	busyRead   = 64
	// leftLimit bounds the search for half-open connections when their VIP leaves. With flows.LastWords
	// it stays below the second for which the next owner waits.
	leftLimit  = 600 * time.Millisecond
	retryDelay = 5 * time.Millisecond // while the cluster worker's queue is full
)

// closedTimeout is how many seconds a director keeps a closed connection of a VIP that it does not
// own. A client may reuse the port, and the owner may then choose another real server. If the VIP
// moves before that is synchronized, the old entry sends the client to the wrong server, which resets it.
const closedTimeout = 3

// kernelConns talks to the kernel's sync daemons. Outside tests it wraps a *kernel.Sync.
type kernelConns interface {
	Read(b []byte) (entries []byte, count int, err error)
	Inject(ctx context.Context, entries []byte, count int) error
	Dump(ctx context.Context, take func(entries []byte, count int)) error
	Kick(ctx context.Context) error
	Counters(services []ipvs.Key) (ipvs.Table, error)
	Mark() (uint32, error)
	Marked() uint32
	Lost() (unread, garbled uint64)
	Close() error
}

// pipe carries connections between the kernel and the cluster worker, in both directions.
type pipe struct {
	conn     *supervisor.Conn
	conns    kernelConns
	known    atomic.Pointer[node.FlowServices]
	active   atomic.Pointer[map[netip.Addr]bool] // the active-active VIPs
	injected atomic.Bool                         // the kernel has taken entries
	end      func()
	ended    chan struct{}
	wake     chan struct{} // there is something to send
	work     chan struct{} // there is something to inject
	asked    chan struct{} // there is something to scan
	second   chan struct{} // datagrams wants its tick
	counts   chan countRequest

	mu        sync.Mutex
	outbox    []supervisor.Flows // sent before any entries
	searches  int                // running searches for half-open connections, which delay outbox
	heard     backlog
	progress  flows.Progress
	injects   []flows.Inject
	renewed   []flows.Inject // see renew
	readers   int            // counts cluster worker restarts; replies to an earlier one are dropped
	greeted   int            // the last reader that was sent its greeting, which is never delayed
	dropped   map[string]uint64
	counted   bool         // dropped has changed
	gap       bool         // by reports of the kernel
	scan      uint64       // the ID of the wanted scan; 0: none
	count     *flows.Count // follows injects
	datagrams datagrams
	probes    []probe // the oldest first

	resumption resumption
}

// Reasons for dropping entries.
const (
	dropUnread  = "the cluster worker is not reading the updates"
	dropUnknown = "the connections belong to a service or real server that this director does not have"
	dropForeign = "the kernel has connections of a service or real server that is not in the configuration"
	dropGarbled = "the sync messages are malformed"
	dropBusy    = "the kernel sent updates faster than the checker worker could read them"
	dropVersion = "the kernel's messages cannot be read: is net.ipv4.vs.sync_version 1?"
)

func newPipe(conn *supervisor.Conn, c kernelConns) *pipe {
	return &pipe{conn: conn, conns: c, wake: make(chan struct{}, 1), work: make(chan struct{}, 1),
		asked: make(chan struct{}, 1), ended: make(chan struct{}),
		second: make(chan struct{}, 1), counts: make(chan countRequest, 1), dropped: map[string]uint64{}}
}

// arrived drops the buffered entries of VIPs that have moved to this host, because another director has updated those
// connections since.
func (p *pipe) arrived(vips []netip.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.heard.forget(vips)
}

// run starts the pipe. It calls broke if the pipe fails.
func (p *pipe) run(bg context.Context, broke func(*pipe, error)) {
	ctx, cancel := context.WithCancel(bg)
	p.end = cancel
	var wg sync.WaitGroup
	for _, f := range []func(context.Context) error{p.read, p.inject, p.write, p.scans,
		p.readCounters, p.conns.Kick} {
		wg.Go(func() {
			if err := f(ctx); ctx.Err() == nil {
				cancel()
				broke(p, err)
			}
		})
	}
	go func() {
		<-ctx.Done()
		_ = p.conns.Close() // unblocks the goroutines
		wg.Wait()
		p.closeJournal()
		close(p.ended)
	}()
}

func (p *pipe) setActive(vips []netip.Addr) {
	set := make(map[netip.Addr]bool, len(vips))
	for _, v := range vips {
		set[v] = true
	}
	p.active.Store(&set)
}

// shorten applies closedTimeout. A closed entry of an active-active VIP keeps its timeout: without the
// entry, sloppy_tcp would take a stray ACK for an established connection.
func (p *pipe) shorten(e connsync.Entry) {
	if !e.Over() || e.Timeout() != 0 && e.Timeout() <= closedTimeout {
		return
	}
	if active := p.active.Load(); active == nil || !(*active)[e.Virtual().Addr()] {
		e.SetTimeout(closedTimeout)
	}
}

// send queues a message for the cluster worker.
func (p *pipe) send(f supervisor.Flows) {
	p.mu.Lock()
	p.outbox = append(p.outbox, f)
	p.mu.Unlock()
	nowait.Signal(p.wake)
}

// restart starts over with a new cluster worker, which receives the greeting first.
func (p *pipe) restart(greeting []supervisor.Flows) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.readers++
	if len(greeting) > 0 && greeting[0].Host != nil {
		greeting[0].Host.Settled = p.settled()
	}
	p.outbox, p.injects, p.counted = greeting, nil, len(p.dropped) > 0
	p.scan, p.probes, p.count = 0, nil, nil
	p.heard.rewind()
	nowait.Signal(p.wake)
}

// left handles VIPs that have moved away. The kernel reports a half-open connection only at the
// client's next packet, which goes to the next owner, so left searches for them. The relay learns of
// the move only after the search, because it drops entries that arrive much later.
func (p *pipe) left(vips []netip.Addr) {
	p.searching(1)
	go func() {
		defer p.searching(-1)
		ctx, cancel := context.WithTimeout(context.Background(), leftLimit)
		defer cancel()
		_ = p.conns.Dump(ctx, func(b []byte, count int) {
			var half, closed flows.Inject
			m := connsync.Entries(b, count)
			for e := m.Next(); e != nil; e = m.Next() {
				switch {
				case !slices.Contains(vips, e.Virtual().Addr()):
				case e.Opens():
					half.Entries, half.Count = connsync.AppendEntry(half.Entries, e), half.Count+1
				case e.Over() && e.Timeout() > closedTimeout && p.known.Load().Complete(e):
					closed.Entries, closed.Count = connsync.AppendEntry(closed.Entries, e), closed.Count+1
				}
			}
			p.forward(half.Entries, half.Count, flows.Heard{})
			p.renew(closed)
		})
	}()
}

func (p *pipe) searching(change int) {
	p.mu.Lock()
	p.searches += change
	p.mu.Unlock()
	nowait.Signal(p.wake)
}

// receive handles a message from the cluster worker.
func (p *pipe) receive(f supervisor.Flows) {
	p.mu.Lock()
	if f.Inject != nil && len(p.injects) < maxInjects {
		p.injects = append(p.injects, *f.Inject)
	}
	if f.Scan != nil {
		p.scan = f.Scan.ID
		nowait.Signal(p.asked)
	}
	if f.Probe != nil {
		p.sendMarker(f.Probe.ID)
	}
	if f.Count != nil {
		p.count = f.Count
	}
	if f.Settled != nil {
		p.settle(*f.Settled)
	}
	if p.heard.took(f.Took); p.heard.unsent() {
		nowait.Signal(p.wake)
	}
	p.mu.Unlock()
	if f.Inject != nil || f.Count != nil {
		nowait.Signal(p.work)
	}
}

// housekeep is called every second.
func (p *pipe) housekeep() {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := clock.Instant()
	p.heard.trim(now)
	p.progress.Tick(now)
	if j := p.resumption.journal; j != nil {
		j.Alive(now)
	}
	if len(p.datagrams.services) > 0 {
		nowait.Signal(p.second)
	}
	p.countLost()
}

// countLost sends the counters of dropped entries if they have changed. mu is held.
func (p *pipe) countLost() {
	unread, garbled := p.conns.Lost()
	for why, n := range map[string]uint64{dropBusy: max(unread, p.resumption.earlier) - p.resumption.earlier, dropVersion: garbled} {
		if n != p.dropped[why] {
			p.dropped[why], p.counted, p.gap = n, true, true
		}
	}
	if p.gap {
		p.unsettle()
	}
	if p.counted {
		p.outbox = append(p.outbox, supervisor.Flows{Dropped: maps.Clone(p.dropped), Gap: p.gap})
		p.counted, p.gap = false, false
		nowait.Signal(p.wake)
	}
}

// lostReports tells the relay that a setting has kept reports back for a while.
func (p *pipe) lostReports() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unsettle()
	p.outbox = append(p.outbox, supervisor.Flows{Gap: true, Withheld: true})
	nowait.Signal(p.wake)
}

func (p *pipe) drop(why string, n int) {
	if n > 0 {
		p.mu.Lock()
		p.dropped[why] += uint64(n)
		p.counted = true
		p.mu.Unlock()
	}
}

// queue appends to the messages for the relay, which stay in order. mu is held.
func (p *pipe) queue(h flows.Heard) {
	now := clock.Instant()
	h.Seen = max(0, p.progress.Seen(now))
	if lost := p.heard.put(now, h); lost > 0 {
		p.dropped[dropUnread] += uint64(lost)
		p.counted, p.gap = true, true
	}
	nowait.Signal(p.wake)
}

// renew reinjects this host's own entries with a new timeout.
func (p *pipe) renew(entries flows.Inject) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if entries.Count > 0 && len(p.renewed) < maxInjects {
		p.renewed = append(p.renewed, entries)
		nowait.Signal(p.work)
	}
}

// write sends queued messages and entries to the cluster worker, and waits while its queue is full.
func (p *pipe) write(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-p.wake:
		}
		for {
			p.mu.Lock()
			var f supervisor.Flows
			reader := p.readers
			if len(p.outbox) > 0 && (p.searches == 0 || p.greeted != p.readers) {
				f, p.outbox, p.greeted = p.outbox[0], p.outbox[1:], reader
			} else if c := p.heard.next(); c != nil {
				c.conns.Age = clock.Instant() - c.at
				f = supervisor.Flows{Heard: &c.conns, Seq: c.seq}
			} else {
				p.mu.Unlock()
				break
			}
			p.mu.Unlock()
			if err := p.writeOne(ctx, reader, f); err != nil {
				return err
			}
		}
	}
}

func (p *pipe) writeOne(ctx context.Context, reader int, f supervisor.Flows) error {
	for {
		err := p.conn.Send(supervisor.Message{Kind: supervisor.KindFlows, Worker: "checker", Flows: &f})
		if !errors.Is(err, supervisor.ErrFull) || ctx.Err() != nil {
			return err
		}
		pulse.Sleep(ctx, retryDelay)
		if p.isNew(reader) {
			return nil
		}
	}
}

func (p *pipe) isNew(reader int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.readers != reader
}
