package releaser

import (
	"context"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vishvananda/netlink"

	"quorate/config"
	"quorate/internal/rules/stranded"
	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/internal/conntable"
	"quorate/node/host/rtnetlink"
)

// Host is what a Releaser needs of its worker. Any goroutine may call the functions.
type Host struct {
	Log       *slog.Logger
	RunDir    string
	Busy      func() // see procs.Governor
	Publish   func(stranded.Publish)
	Event     func(node.Entry)
	Changed   func()                             // the result of Drains has changed
	Condition func(key string, c node.Condition) // see report.Reporter.SetCondition
}

const inboxSize = 64

// Releaser is safe for concurrent use. The methods of nil do nothing.
type Releaser struct {
	host       Host
	ctx        context.Context
	inbox      chan stranded.Event
	configured chan settings // has only the latest
	stopping   chan struct{}
	ended      chan struct{}
	closing    sync.WaitGroup
	remarks    remarks

	drains            atomic.Pointer[[]stranded.Drain]
	kernel, arpKernel kernelTest

	// The rest belongs to the goroutine.
	machine *stranded.Machine
	pending []stranded.Action // see step
	settings
	unwatch context.CancelFunc
	wire    wire
	links   map[netip.Addr]netlink.Link // of the VIPs that are present

	unlisten   context.CancelFunc
	lastChange chan struct{} // see inOrder
	deaf       virtualMACs   // that have their rule
	keeping    keeping
}

type settings struct {
	site   stranded.Site
	shared []string // see conntable.Targets

	virtual     virtualAddrs
	virtualMACs virtualMACs
}

// watched is an event of a watcher that the next configuration replaces.
type watched struct {
	stranded.Event
	by context.Context
}

// current keeps the last words of a replaced watcher from undoing the first of its successor.
func (w watched) current() stranded.Event {
	if w.by.Err() != nil {
		return stranded.Tick{}
	}
	return w.Event
}

// Start returns a Releaser that runs until ctx ends.
func Start(ctx context.Context, h Host) *Releaser {
	r := &Releaser{host: h, ctx: ctx, machine: stranded.New(rand.Uint64()), unwatch: func() {},
		unlisten: func() {},
		deaf:     virtualMACs{},
		inbox:    make(chan stranded.Event, inboxSize), configured: make(chan settings, 1),
		stopping: make(chan struct{}), ended: make(chan struct{}), remarks: remarks{set: h.Condition}}
	go r.run()
	return r
}

// Configure applies a configuration and its site. Only one goroutine may call it; it does not wait.
func (r *Releaser) Configure(site stranded.Site, c *config.Config) {
	if r == nil {
		return
	}
	s := settings{site: site, virtual: virtualAddrsOf(c), virtualMACs: virtualMACsOf(site, c)}
	for _, in := range c.Instances {
		s.shared = append(s.shared, in.Interface.V)
		for _, a := range in.Addresses() {
			s.shared = append(s.shared, a.Dev)
		}
	}
	select {
	case <-r.configured:
	default:
	}
	r.configured <- s
}

// Hear passes on another director's message. It drops it if the machine is behind; the director repeats it.
func (r *Releaser) Hear(ev stranded.Heard) {
	if r != nil {
		select {
		case r.inbox <- ev:
		default:
		}
	}
}

// Shutdown begins an orderly stop. It may be called once.
func (r *Releaser) Shutdown() {
	if r != nil {
		close(r.stopping)
	}
}

// stopLimit bounds the time that closing connections adds to a stop.
const stopLimit = 2 * time.Second

// Wait waits for the end of a Shutdown, if there is one.
func (r *Releaser) Wait() {
	if r == nil {
		return
	}
	select {
	case <-r.stopping:
		select {
		case <-r.ended:
		case <-time.After(stopLimit):
		}
	default:
	}
}

func (r *Releaser) post(ev stranded.Event) {
	select {
	case r.inbox <- ev:
	case <-r.stopping:
	case <-r.ctx.Done():
	}
}

func (r *Releaser) run() {
	defer close(r.ended)
	defer r.wire.close()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		var ev stranded.Event = stranded.Tick{}
		select {
		case <-r.ctx.Done():
			return
		case <-r.stopping:
			r.step(stranded.Shutdown{})
			r.virtualMACs = nil
			r.deafen()
			r.closing.Wait()
			return
		case s := <-r.configured:
			r.configure(s)
			ev = stranded.Configure{Site: s.site, Found: r.adopt(r.inspect(s.site.Drained()))}
		case ev = <-r.inbox:
			if w, is := ev.(watched); is {
				ev = w.current()
			}
		case <-r.keeping.due:
			if !r.guard() {
				continue
			}
		case <-timer.C:
		}
		if answers := r.wire.read(); len(answers) > 0 { // first, so that no client counts as silent
			r.step(answers)
		}
		r.step(ev)
		r.deafen()
		r.shareDrains()
		timer.Stop()
		if at, wanted := r.machine.Deadline(); wanted || r.wire.isOpen() {
			timer.Reset(r.wire.nextRead(at - clock.Instant()))
		}
	}
}

func (r *Releaser) configure(s settings) {
	addrs := s.site.Addrs()
	same := slices.Equal(addrs, r.site.Addrs())
	r.settings = s
	r.remarks.omitted(s.site)
	if same {
		return
	}
	r.unwatch()
	r.wire.close()
	if len(addrs) == 0 {
		r.remarks.clear()
		return
	}
	ctx, cancel := context.WithCancel(r.ctx)
	r.unwatch = cancel
	r.remarks.failed(closing, conntable.CanDestroy())
	go r.followStandings(ctx)
	go rtnetlink.FollowAddresses(ctx, addrs, func(p node.Present) { r.post(watched{presentOf(p.Addrs), ctx}) },
		func(string, error) {}) // the vrrp worker reports the same errors
}

// step performs the machine's actions in order. An action may call it with its answer, and the actions for that
// answer then wait for the rest of the batch, so that an older notice cannot replace a newer one.
func (r *Releaser) step(ev stranded.Event) {
	if present, is := ev.(stranded.Present); is {
		r.links = linksOf(slices.Collect(maps.Keys(present)))
	}
	r.machine.Step(clock.Instant(), ev)
	isNested := len(r.pending) > 0
	r.pending = append(r.pending, r.machine.Ready()...)
	for ; !isNested && len(r.pending) > 0; r.pending = r.pending[1:] {
		r.act(r.pending[0])
	}
}

func (r *Releaser) act(a stranded.Action) {
	targets := conntable.Targets{Shared: r.shared}
	switch a := a.(type) {
	case stranded.Publish:
		r.host.Publish(a)
	case stranded.ReadCounters:
		ipv6 := slices.ContainsFunc(r.site.Addrs(), netip.Addr.Is6)
		r.step(conntable.ReadCounters(ipv6))
		if hasNewMAC(r.links) {
			r.step(presentOf(slices.Collect(maps.Keys(r.links))))
		}
	case stranded.Scan:
		go func() { r.post(r.scan(a, &targets)) }()
	case stranded.Seek:
		go func(s settings) { r.post(seek(a, s.site, s.virtual)) }(r.settings)
	case stranded.Locate:
		go func(virtual virtualAddrs) { r.post(locate(a, virtual)) }(r.virtual)
	case stranded.Tickle:
		r.host.Busy()
		r.remarks.failed(sending, r.wire.tickle(r.site.Addrs(), a))
		if answers := endLocal(a.Broad); len(answers) > 0 {
			r.step(answers)
		}
	case stranded.Reset:
		r.wire.reset(a)
	case stranded.Close:
		r.closing.Go(func() { r.close(a.Services, &targets) })
	case stranded.Report:
		r.host.Event(a.Entry())
	default:
		r.actForDrain(a, &targets)
	}
}
