package host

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
	"quorate/internal/pulse"
	"quorate/ipvs/connsync"
	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/supervisor"
)

const (
	maxOrders = 4096     // more than a cluster worker in order has on the way
	flowsRead = 32 << 10 // bytes of connections in one message, which are a third more there
	// flowsGather is how long connections wait for others, so that a busy kernel does not wake this
	// process for each.
	flowsGather = 2 * time.Millisecond
	dumpLimit   = 10 * time.Second // for connections that are there already
	// leftLimit bounds the search for half-open connections when their VIP leaves. With flows.LastWords
	// it stays below the second for which the next owner waits.
	leftLimit  = 600 * time.Millisecond
	flowsPause = 5 * time.Millisecond // for a cluster worker whose queue is full
)

// closedTimeout is how many seconds a director keeps a closed connection of a VIP that it does not
// own. A client may reuse the port, and the owner may then choose another real server. If the VIP
// moves before that is synchronized, the old entry sends the client to the wrong server, which resets it.
const closedTimeout = 3

// kernelConns speaks with the kernel's sync daemons. It is a *kernel.Sync, but in tests.
type kernelConns interface {
	Read(b []byte) (entries []byte, count int, err error)
	Inject(ctx context.Context, entries []byte, count int) error
	Dump(ctx context.Context, take func(entries []byte, count int)) error
	Kick(ctx context.Context) error
	Lost() (unread, garbled uint64)
	Arrived(vips []netip.Addr) error // see kernel.Arrived
	Close() error
}

// flowPipe carries connections between the kernel and the cluster worker, in both directions.
type flowPipe struct {
	conn  *supervisor.Conn
	conns kernelConns
	known atomic.Pointer[node.FlowServices]
	end   func()
	ended chan struct{}
	wake  chan struct{} // something is to be said
	work  chan struct{} // something is to be injected

	mu       sync.Mutex
	news     []supervisor.Flows // to be said first
	searches int                // running searches for half-open connections, which hold news back
	heard    heardConns
	orders   []flows.Inject
	renewed  []flows.Inject // see renew
	readers  int            // cluster workers so far: what an earlier one has wanted is answered to nobody
	greeted  int            // the last of those that has had its greeting, which is never held back
	dropped  map[string]uint64
	counted  bool // there is news in dropped
}

// Why connections are not passed on.
const (
	dropUnread  = "the cluster worker is not reading the updates"
	dropUnknown = "the connections belong to a service or real server that this director does not have"
	dropGarbled = "the sync messages are malformed"
	dropBusy    = "the kernel sent updates faster than the checker worker could read them"
	dropVersion = "the kernel's messages cannot be read: is net.ipv4.vs.sync_version 1?"
)

func newFlowPipe(conn *supervisor.Conn, c kernelConns) *flowPipe {
	return &flowPipe{conn: conn, conns: c, wake: make(chan struct{}, 1), work: make(chan struct{}, 1),
		ended:   make(chan struct{}),
		dropped: map[string]uint64{}}
}

// run begins, if it is the first time with the connections that the kernel has already. broke is
// told if it ends by itself.
func (p *flowPipe) run(bg context.Context, first bool, broke func(*flowPipe, error)) {
	ctx, cancel := context.WithCancel(bg)
	p.end = cancel
	var wg sync.WaitGroup
	for _, f := range []func(context.Context) error{p.read, p.inject, p.speak, p.conns.Kick} {
		wg.Go(func() {
			if err := f(ctx); ctx.Err() == nil {
				cancel()
				broke(p, err)
			}
		})
	}
	if first {
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, dumpLimit)
			defer cancel()
			_ = p.conns.Dump(ctx, p.tells) // of the rest the kernel tells as soon as it is used
		})
	}
	go func() {
		<-ctx.Done()
		_ = p.conns.Close() // which ends what waits for the kernel
		wg.Wait()
		close(p.ended)
	}()
}

func nudge(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// tell says something to the cluster worker as soon as it can, in order.
func (p *flowPipe) tell(f supervisor.Flows) {
	p.mu.Lock()
	p.news = append(p.news, f)
	p.mu.Unlock()
	nudge(p.wake)
}

// again begins anew with another cluster worker, which hears the greeting before anything else.
func (p *flowPipe) again(greeting []supervisor.Flows) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.readers++
	p.news, p.orders, p.counted = greeting, nil, len(p.dropped) > 0
	p.heard.rewind()
	nudge(p.wake)
}

// arrived is told when addresses have come here. Another director has had its say about their
// connections since the kernel's last words.
func (p *flowPipe) arrived(vips []netip.Addr) {
	// without nftables, of which the log has told, clients may be reset
	go func() { _ = p.conns.Arrived(vips) }()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.heard.forget(vips)
}

// left is told when addresses have left. Of a connection that is half open the kernel tells only when
// the client's next packet has come, and that goes to the next owner. The relay learns that the VIPs
// have left only after the search, because it drops reports that come much later than that news.
func (p *flowPipe) left(vips []netip.Addr) {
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
			p.tells(half.Entries, half.Count)
			p.renew(closed)
		})
	}()
}

func (p *flowPipe) searching(change int) {
	p.mu.Lock()
	p.searches += change
	p.mu.Unlock()
	nudge(p.wake)
}

// take takes what the cluster worker says.
func (p *flowPipe) take(f supervisor.Flows) {
	p.mu.Lock()
	if f.Inject != nil && len(p.orders) < maxOrders {
		p.orders = append(p.orders, *f.Inject)
	}
	p.heard.took(f.Took)
	p.mu.Unlock()
	nudge(p.work)
	nudge(p.wake)
}

// every is called every second.
func (p *flowPipe) every() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.heard.trim(clock.Instant())
	unread, garbled := p.conns.Lost()
	for why, n := range map[string]uint64{dropBusy: unread, dropVersion: garbled} {
		if n != p.dropped[why] {
			p.dropped[why], p.counted = n, true
		}
	}
	if p.counted {
		p.counted = false
		p.news = append(p.news, supervisor.Flows{Dropped: maps.Clone(p.dropped)})
		nudge(p.wake)
	}
}

func (p *flowPipe) drop(why string, n int) {
	if n > 0 {
		p.mu.Lock()
		p.dropped[why] += uint64(n)
		p.counted = true
		p.mu.Unlock()
	}
}

// read takes what the kernel tells.
func (p *flowPipe) read(ctx context.Context) error {
	for buf := make([]byte, 0, flowsRead); ; {
		b, count, err := p.conns.Read(buf)
		if err != nil {
			return err
		}
		p.tells(b, count)
		pulse.Sleep(ctx, flowsGather)
	}
}

// tells passes on connections of the kernel. Those of services that are not ours are no matter of
// the cluster.
func (p *flowPipe) tells(b []byte, count int) {
	var h flows.Heard
	var renewed flows.Inject
	known, m := p.known.Load(), connsync.Entries(b, count)
	for e := m.Next(); e != nil; e = m.Next() {
		given := e.IsTemplate() && e.Flags()&connsync.Synced != 0
		if e, ok := e.Clean(); ok && known.Complete(e) {
			if given && known.Renew(e) {
				renewed.Entries = connsync.AppendEntry(renewed.Entries, e)
				renewed.Count++
			}
			h.Entries = connsync.AppendEntry(h.Entries, e)
			h.Count++
		}
	}
	if h.Count > 0 {
		p.mu.Lock()
		lost := p.heard.put(clock.Instant(), h)
		p.mu.Unlock()
		p.renew(renewed)
		p.drop(dropUnread, lost)
		nudge(p.wake)
	}
}

// renew gives this host's own entries back to its kernel, with another timeout.
func (p *flowPipe) renew(entries flows.Inject) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if entries.Count > 0 && len(p.renewed) < maxOrders {
		p.renewed = append(p.renewed, entries)
		nudge(p.work)
	}
}

// speak says everything to the cluster worker. While its queue is full, that has to wait.
func (p *flowPipe) speak(ctx context.Context) error {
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
			if len(p.news) > 0 && (p.searches == 0 || p.greeted != p.readers) {
				f, p.news, p.greeted = p.news[0], p.news[1:], reader
			} else if c := p.heard.next(); c != nil {
				f = supervisor.Flows{Heard: &c.conns, Seq: c.seq}
			} else {
				p.mu.Unlock()
				break
			}
			p.mu.Unlock()
			if err := p.say(ctx, reader, f); err != nil {
				return err
			}
		}
	}
}

func (p *flowPipe) say(ctx context.Context, reader int, f supervisor.Flows) error {
	for {
		err := p.conn.Send(supervisor.Message{Kind: supervisor.KindFlows, Worker: "checker", Flows: &f})
		if !errors.Is(err, supervisor.ErrFull) || ctx.Err() != nil {
			return err
		}
		pulse.Sleep(ctx, flowsPause)
		if p.isNew(reader) {
			return nil
		}
	}
}

func (p *flowPipe) isNew(reader int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.readers != reader
}

// inject gives the kernel what the cluster worker wants it to have.
func (p *flowPipe) inject(ctx context.Context) error {
	var b []byte
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-p.work:
		}
		p.mu.Lock()
		orders, renewed, reader := p.orders, p.renewed, p.readers
		p.orders, p.renewed = nil, nil
		p.mu.Unlock()
		if len(orders)+len(renewed) == 0 {
			continue
		}
		var count int
		b, count = p.allowed(b[:0], append(renewed, orders...))
		if err := p.conns.Inject(ctx, b, count); err != nil {
			return err
		}
		if len(orders) > 0 && !p.isNew(reader) {
			p.tell(supervisor.Flows{Injected: &flows.Injected{Seq: orders[len(orders)-1].Seq}})
		}
	}
}

// allowed are the connections that the kernel may have: no other director, and nobody in the
// cluster worker, can send clients to a host that the configuration does not name. They are
// appended to b.
func (p *flowPipe) allowed(b []byte, orders []flows.Inject) (all []byte, count int) {
	refused := 0
	known := p.known.Load()
	for _, o := range orders {
		m := connsync.Entries(o.Entries, o.Count)
		for e := m.Next(); e != nil; e = m.Next() {
			if e, ok := e.Clean(); !ok || !known.Complete(e) {
				refused++
			} else {
				if e.Over() && (e.Timeout() == 0 || e.Timeout() > closedTimeout) {
					e.SetTimeout(closedTimeout)
				}
				b = connsync.AppendEntry(b, e)
				count++
			}
		}
		if m.Err() != nil {
			p.drop(dropGarbled, 1)
		}
	}
	p.drop(dropUnknown, refused)
	return b, count
}

const (
	// flowsAhead is how many bytes of connections the cluster worker gets before it has taken those
	// before: other news is in the same queue.
	flowsAhead = 256 << 10
	// Afterwards they stay for flowsKept, and at most flowsMost bytes altogether: a cluster worker
	// that starts anew is told again.
	flowsKept = 5 * time.Second
	flowsMost = 8 << 20
)

// heardConns is what the kernel has said lately.
type heardConns struct {
	list        []heardBatch
	taken, sent int // so many of the first ones
	ahead       int // bytes of those that were sent and not taken
	size        int // bytes of all
	seq         uint64
}

type heardBatch struct {
	seq   uint64
	at    time.Duration
	conns flows.Heard
}

// put returns how many others were lost for it.
func (h *heardConns) put(now time.Duration, c flows.Heard) (lost int) {
	h.seq++
	h.list = append(h.list, heardBatch{h.seq, now, c})
	h.size += len(c.Entries)
	for h.size > flowsMost {
		if h.sent == 0 {
			lost += h.list[0].conns.Count
		}
		h.dropFirst()
	}
	h.trim(now)
	return lost
}

func (h *heardConns) dropFirst() {
	size := len(h.list[0].conns.Entries)
	if h.taken == 0 && h.sent > 0 {
		h.ahead -= size
	}
	h.size -= size
	h.taken, h.sent = max(0, h.taken-1), max(0, h.sent-1)
	h.list[0] = heardBatch{}
	h.list = h.list[1:]
}

// trim forgets what was taken long ago.
func (h *heardConns) trim(now time.Duration) {
	for h.taken > 0 && now-h.list[0].at > flowsKept {
		h.dropFirst()
	}
	if len(h.list) == 0 {
		h.list = nil
	}
}

// next returns what is to be sent now, nil: nothing.
func (h *heardConns) next() *heardBatch {
	if h.sent == len(h.list) || h.ahead > 0 && h.ahead+len(h.list[h.sent].conns.Entries) > flowsAhead {
		return nil
	}
	b := h.list[h.sent]
	h.sent++
	h.ahead += len(b.conns.Entries)
	return &b
}

func (h *heardConns) took(seq uint64) {
	for h.taken < h.sent && h.list[h.taken].seq <= seq {
		h.ahead -= len(h.list[h.taken].conns.Entries)
		h.taken++
	}
}

// forget removes connections of some addresses from what was sent, so that it is not sent again.
func (h *heardConns) forget(vips []netip.Addr) {
	for k := range h.list[:h.sent] {
		old := h.list[k].conns
		var left flows.Heard
		m := connsync.Entries(old.Entries, old.Count)
		for e := m.Next(); e != nil; e = m.Next() {
			if !slices.Contains(vips, e.Virtual().Addr()) {
				left.Entries = connsync.AppendEntry(left.Entries, e)
				left.Count++
			}
		}
		h.list[k].conns = left
		less := len(old.Entries) - len(left.Entries)
		if h.size -= less; k >= h.taken {
			h.ahead -= less
		}
	}
}

// rewind has all sent again.
func (h *heardConns) rewind() { h.taken, h.sent, h.ahead = 0, 0, 0 }
