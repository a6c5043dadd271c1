package sim

import (
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/internal/rules/clients"
	"quorate/internal/rules/fitness"
	"quorate/internal/rules/pathcheck"
	"quorate/node"
	"quorate/sim/internal/kernel"
	"quorate/sim/internal/sched"
	"quorate/sim/wire"
)

// pathWorker drives a member's pathcheck.Machine, as its checker worker does. The machine sees the frames of the
// simulated clients. Its probes and notices are no frames: their fate follows from the state of the network.
type pathWorker struct {
	d       *daemon
	m       *pathcheck.Machine
	vips    []netip.Addr
	held    map[netip.Addr]bool
	wake    sched.Alarm
	facts   fitness.Report // as the elector has them
	window  *clients.Window
	probes  int // so far; selects the real server
	answers map[int]func([]fitness.Verdict)
}

// surroundings are what lies outside a simulated director and its segments: the gateway, the clients behind it,
// and the host's firewall. A scenario has none of them.
type surroundings interface {
	observe(pathcheck.Observe) (o pathcheck.Observation, took time.Duration)
	examine(pathcheck.Examine) pathcheck.Examined
	// segments returns what further clients have sent to the director since an instant of the world.
	segments(since time.Duration) []clients.Segment
	// accepts reports whether a probe from another director passes.
	accepts(from *daemon) bool
	// delay returns how long a message to another director takes.
	delay(to *daemon) time.Duration
}

const (
	messageDelay = time.Millisecond
	probeTimeout = time.Second
)

// configurePaths passes a configuration on. It starts the machines with the first one in which they can find anything.
func (d *daemon) configurePaths(c *config.Config) {
	p := d.proc
	if p == nil || d.disk == nil || p.checkerDown {
		return
	}
	if p.paths == nil && len(c.VirtualServers) == 0 && d.outside == nil {
		return
	}
	if p.paths == nil {
		p.paths = &pathWorker{d: d, answers: map[int]func([]fitness.Verdict){}}
		p.paths.m = pathcheck.New(p.paths)
		p.paths.step(d.pathMemory)
		p.paths.step(pathcheck.Members{Names: d.otherMembers()})
		p.paths.later(time.Second, p.paths.housekeep)
	}
	p.paths.vips = node.Floating(c)
	p.paths.step(pathcheck.Configure{Config: c, Member: true})
	p.paths.tellHeld()
}

func (d *daemon) otherMembers() (names []string) {
	for _, o := range d.w.members {
		if o != d {
			names = append(names, o.Name)
		}
	}
	return names
}

// paths returns the running pathWorker, or nil.
func (d *daemon) paths() *pathWorker {
	if d.proc == nil {
		return nil
	}
	return d.proc.paths
}

// whenRunning calls f after a delay, or when the process runs again. It does nothing once the process has ended.
func (d *daemon) whenRunning(delay time.Duration, f func()) {
	p := d.proc
	d.w.after(delay, func() {
		switch {
		case p == nil || d.proc != p:
		case p.paused:
			d.whenRunning(100*time.Millisecond, f)
		default:
			f()
		}
	})
}

func (p *pathWorker) later(delay time.Duration, f func()) {
	p.d.whenRunning(delay, func() {
		if p.d.paths() == p {
			f()
		}
	})
}

func (p *pathWorker) post(delay time.Duration, ev pathcheck.Event) {
	p.later(delay, func() { p.step(ev) })
}

// Serving implements pathcheck.Balancer.
func (p *pathWorker) Serving(yield func(netip.AddrPort) bool) {
	if c := p.d.checks; c != nil {
		c.m.Serving(yield)
	}
}

// WouldServe implements pathcheck.Balancer.
func (p *pathWorker) WouldServe(service netip.AddrPort, since time.Duration) (fitness.Verdict, bool) {
	if c := p.d.checks; c != nil {
		return c.m.WouldServe(service, since)
	}
	return fitness.Unknown, false
}

func (p *pathWorker) housekeep() {
	p.later(time.Second, p.housekeep)
	p.step(pathcheck.Tick{})
	p.d.healer().housekeep()
}

func (p *pathWorker) tellHeld() {
	p.held = map[netip.Addr]bool{}
	for _, a := range p.vips {
		p.held[a] = p.d.k.Local(a)
	}
	p.step(pathcheck.Held{VIPs: p.held})
}

func (p *pathWorker) step(ev pathcheck.Event) {
	p.m.Step(p.d.k.Mono(), ev)
	for _, a := range p.m.Ready() {
		p.act(a)
	}
	p.d.setAlarm(&p.wake, p.m.Deadline, func() { p.post(0, pathcheck.Tick{}) })
}

func (p *pathWorker) act(a pathcheck.Action) {
	d := p.d
	switch a := a.(type) {
	case pathcheck.SendProbe:
		p.probe(a)
	case pathcheck.Observe:
		p.observe(a)
	case pathcheck.Watch:
		p.watch(a)
	case pathcheck.Examine:
		p.post(messageDelay, p.examine(a))
	case pathcheck.TestPorts:
		p.testPorts(a)
	case pathcheck.Answer:
		answer := p.answers[a.ID]
		delete(p.answers, a.ID)
		p.later(0, func() { answer(a.Verdicts) })
	case pathcheck.Publish:
		for _, o := range d.w.members {
			d.message(o, func() {
				if theirs := o.paths(); theirs != nil {
					theirs.step(pathcheck.Heard{Member: d.Name, Data: a.Data})
				}
			})
		}
	case pathcheck.Remember:
		d.pathMemory = a.Memory
	case pathcheck.Changed:
		p.later(0, func() {
			d.tellFitness(false)
			d.healer().look()
		})
	}
}

// message calls f on another member, if the cluster port connects them.
func (d *daemon) message(to *daemon, f func()) {
	if to == d || !d.k.On() || !to.k.On() || !d.reaches(to) || to.k.DropsInput() {
		return
	}
	delay := messageDelay
	if d.outside != nil {
		delay = d.outside.delay(to)
	}
	to.whenRunning(delay, f)
}

func (p *pathWorker) examine(a pathcheck.Examine) pathcheck.Examined {
	if p.d.outside == nil {
		return pathcheck.Examined{}
	}
	return p.d.outside.examine(a)
}

func (p *pathWorker) observe(a pathcheck.Observe) {
	o, took, began := pathcheck.Observation{}, messageDelay, p.d.w.Now()
	if p.d.outside != nil {
		o, took = p.d.outside.observe(a)
	}
	p.later(took, func() {
		ev := pathcheck.Observed{Observe: a, Observation: &o}
		if stalled := p.d.w.Now()-began > time.Second; stalled {
			ev.Observation = nil
		}
		p.step(ev)
	})
}

func (p *pathWorker) testPorts(a pathcheck.TestPorts) {
	const pings = 5
	d, ev := p.d, pathcheck.PortsTested{ID: a.ID, Examined: p.examine(pathcheck.Examine{Local: a.Local})}
	for _, peer := range a.Peers {
		o := d.w.at(peer.Gateway)
		reached := o != nil && d.w.exchanges(d.k, o.k, wire.ClassICMP)
		for range pings {
			reached = reached && (d.outside == nil || d.outside.delay(o) == messageDelay)
		}
		if reached {
			ev.Reached = append(ev.Reached, peer.Gateway)
		}
	}
	p.post(pings*50*time.Millisecond, ev)
}

func (p *pathWorker) watch(a pathcheck.Watch) {
	d, began := p.d, p.d.w.Now()
	w := &clients.Window{Began: d.k.Mono()}
	for segment := range d.k.Segments() {
		w.Links = append(w.Links, d.k.OwnAddrs(segment)...)
	}
	for _, a := range w.Links {
		w.Own = append(w.Own, netip.PrefixFrom(a.Addr(), a.Addr().BitLen()))
	}
	p.window = w
	p.later(a.For, func() {
		if d.outside != nil {
			w.Segments = append(w.Segments, d.outside.segments(began)...)
		}
		p.window, w.Ended = nil, d.k.Mono()
		stalled := d.w.Now()-began > a.For+time.Second // the socket's buffer may have overflowed
		w.Incomplete = stalled || len(w.Segments) >= clients.MaxSegments
		p.step(pathcheck.Watched{Window: *w})
	})
}

// capture is the packet socket of a window.
func (p *pathWorker) capture(f *wire.Frame) {
	if p.window == nil || !p.held[f.IP.Dst] || len(p.window.Segments) >= clients.MaxSegments {
		return
	}
	if t, data, err := wire.ParseTCP(f.IP.Src, f.IP.Dst, f.Payload); err == nil {
		p.window.Segments = append(p.window.Segments, clients.Segment{At: p.d.k.Mono(),
			Client: netip.AddrPortFrom(f.IP.Src, t.Src), Service: netip.AddrPortFrom(f.IP.Dst, t.Dst),
			Seq: t.Seq, Ack: t.Ack, Len: uint16(len(data)), Flags: clients.Flags(t.Flags)})
	}
}

// passes reports whether frames of a class get from one running host to another, on some segment.
func (w *World) passes(from, to *kernel.Kernel, c wire.Class) bool {
	for segment := range from.Segments() {
		if from.Reaches(to.View, segment, c) {
			return from.On() && to.On() && !from.Frozen() && !to.Frozen() && !to.DropsInput()
		}
	}
	return false
}

func (w *World) exchanges(a, b *kernel.Kernel, c wire.Class) bool {
	return w.passes(a, b, c) && w.passes(b, a, c)
}

func (p *pathWorker) probe(a pathcheck.SendProbe) {
	d, r := p.d, pathcheck.Result{Target: a.Target, Sent: a.Count, Unresolved: true}
	var owner *daemon
	for _, h := range d.w.hosts {
		resolves := h.d != d && h.k.Holds(a.Target.Addr()) && !h.k.Frozen() && d.k.Reaches(h.k.View, 0, wire.ClassARP) &&
			h.k.Reaches(d.k.View, 0, wire.ClassARP)
		if resolves && (owner == nil || !owner.works()) {
			owner, r.Owner, r.Unresolved = h.d, h.k.NICs()[0].MAC, false
		}
	}
	if n := d.k.NIC(a.Dev); n == nil || !n.Up() {
		r.Sent = 0
	}
	for range r.Sent {
		if owner != nil && d.w.passes(d.k, owner.k, wire.ClassTCP) && p.isAnswered(owner, a.Target) {
			r.Accepted++
		}
	}
	if r.Accepted == r.Sent {
		p.post(messageDelay, r)
	} else {
		p.post(probeTimeout, r)
	}
}

// isAnswered follows a probe from the owner on. The real servers take turns.
func (p *pathWorker) isAnswered(owner *daemon, service netip.AddrPort) bool {
	w := p.d.w
	if owner.outside != nil {
		return owner.outside.accepts(p.d)
	}
	servers := owner.k.ServersOf(service)
	if len(servers) == 0 {
		return false
	}
	p.probes++
	server := servers[p.probes%len(servers)]
	at := slices.IndexFunc(w.hosts, func(h *Host) bool { return h.server && h.k.BootsWith(server.Addr()) })
	if at < 0 {
		return false
	}
	k := w.hosts[at].k
	state, _ := k.Serves(server.Port())
	listens := state == kernel.ServerUp || state == kernel.ServerHang
	return listens && w.passes(owner.k, k, wire.ClassTCP) && w.passes(k, p.d.k, wire.ClassTCP)
}
