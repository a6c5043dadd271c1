package sim

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/cluster"
	"quorate/cluster/holder"
	"quorate/cluster/replica"
	"quorate/config"
	"quorate/node"
	"quorate/node/netstate"
	"quorate/sim/wire"
	"quorate/vrrp"
)

// Host is a virtual machine: a kernel, and on directors a process that runs the
// production machine. The two die separately: what a killed process put into the
// kernel stays there, as on Linux.
type Host struct {
	pings    [64]uint64 // questions whose owners were pinged last, see askWitnesses
	pinged   uint16
	Name     string
	w        *World
	director bool
	on       bool  // the kernel runs
	ran      bool  // a daemon was started once
	clock    clock // its own monotonic one
	nics     []*nic
	ipID     uint16
	drops    map[string]uint64 // frames the kernel refused, by reason
	paths    []netstate.Thing  // routes and rules that the daemon has added
	refused  []netip.Addr      // addresses that its firewall keeps packets from: no_accept
	filtered bool              // its packet filter drops adverts on their way out
	closed   bool              // its packet filter drops all IP that comes in
	fence    fence

	conf *config.Config
	proc *process
	// held and alive are the file below /run that Remember writes: what the daemon held when it
	// last lived. A reboot empties it.
	held    []node.Held
	signed  map[string]time.Duration
	want    holder.Want // what its vrrp worker would own
	alive   time.Duration
	scripts map[string]scriptState // set by the scenario
	tracked map[string]int         // by block and name, set by the scenario
	reached []node.Reached         // what the checker has said last, a file below /run
	wall    time.Duration          // how far the wall clock was set
	// generation is the one its disk has; 0 while files come by conf.
	generation int64
	former     []node.Former      // those that it had before
	runs       map[string]int64   // what the other members have said to run
	saved      cluster.Generation // the same with its files
	adverts    []advertStat
	igmp       *wire.Stream // when it answers queries
	loads      []*load

	frozen     *hostPause    // nil: the hypervisor runs it
	arpTimeout time.Duration // see scenario.ARPCache

	// server: it is a real server. ports is what its programs do, all that is not named like port
	// 0; loopback are the services' addresses on its lo.
	server   bool
	ports    map[uint16]serving
	loopback []netip.Addr
	dials    map[netip.AddrPort]*dial // connections it makes, by local address
	port     uint16                   // the last ephemeral one
	lvs      *lvs                     // nil until somebody wants it
	checks   *worker                  // the checker worker of the daemon, nil without one
	pictured []tableAt                // how the tables looked, all lives long
	did      string                   // what a real server does that is not serving, see timeline_lanes.go
	kept     node.RememberServices    // its file below /run
	knew     int                      // how many workers began with checks that were down

	sharing  *sharing // nil: connections are not shared
	lives    uint64   // in raft groups for connections
	disk     *disk    // nil: no store
	keys     node.AdvertKeys
	store    *storeMember // nil: it does not run
	stores   uint64       // lives of it
	storeSeq uint32       // TCP sequence number
}

// process is one life of the daemon.
type process struct {
	m       Machine
	paused  bool
	woke    time.Duration // when the last pause ended
	backlog []node.Event  // what waits in its sockets while it is stopped
	unread  int           // adverts in it
	pending []node.Event  // answers to its own actions, within one feed
	watched []node.Watch
	// trackers are the files and processes it wants to hear of.
	trackers node.WatchTrackers
	lookout  lookout
	wake     uint64 // generation of the current wake-up
	wakeAt   time.Duration
	arps     []arpBurst
	feeding  bool
	told     []told // see judge_sync.go
	torn     bool
	claims   map[claim]time.Duration // when it was told of somebody else's claim
	sought   time.Duration           // when it asked a segment last, see seek
	mute     []node.Mute             // whose adverts it was told do not get out
	// unserved is the last configuration without virtual servers, before there is a worker for them
	unserved node.Configure
}

// claim is a host that says by ARP or neighbour discovery that it has an address.
type claim struct {
	addr netip.Addr
	mac  wire.MAC
}

// claimPause is how often the driver tells of the same claim.
const claimPause = 200 * time.Millisecond

// claimed tells the process that somebody else says it has one of our VIPs, as the driver's packet
// socket does.
func (h *Host) claimed(n *nic, key claim, what string) {
	p := h.proc
	if p == nil || !n.listening || key.mac == n.mac || h.conf == nil ||
		!slices.ContainsFunc(h.conf.Instances, func(i *config.Instance) bool { return i.Has(key.addr) }) {
		return
	}
	if last, known := p.claims[key]; known && h.w.now-last < claimPause {
		return
	}
	if p.claims == nil {
		p.claims = map[claim]time.Duration{}
	}
	p.claims[key] = h.w.now
	h.feed(node.Claimed{Interface: n.name, Addr: key.addr, MAC: key.mac, What: what})
}

// arpBurst counts the gratuitous ARPs of one feed, so that five show as one command.
type arpBurst struct {
	nic  *nic
	addr netip.Addr
	n    int
}

// advertStat is kept per VRID and family about adverts that left this host.
type advertStat struct {
	vrid   uint8
	ipv6   bool
	sent   uint64
	last   time.Duration
	maxGap time.Duration // between two adverts of one mastership, since the last fault verb
	active bool          // last belongs to the present mastership
	second time.Duration // when the present second of the budget began
	inIt   int           // adverts in it
}

// socketBuffer is how many adverts wait for a stopped process: net.core.rmem_default
// (212992) over the 768 octets the kernel charges for a small packet.
const socketBuffer = 277

// start runs the daemon with the host's configuration.
func (h *Host) start() {
	h.ran = true
	h.openStore()
	h.w.lives(h, "")
	h.proc = &process{m: h.w.opt.NewMachine()}
	h.refused = nil // of a killed process
	h.w.ran(h)
	switch h.w.opt.Programs[h.Name] {
	case Keepalived:
		h.proc.m = newKeepalived(h.proc.m)
	case FRR:
		h.proc.m = newFRR(h.proc.m)
	}
	if len(h.held)+len(h.signed) > 0 { // first: what is fed counts as a sign of life
		h.feed(node.Recovered{Alive: h.alive, Held: h.held, Signed: h.signed})
	}
	h.tellClock()
	if h.disk != nil {
		h.feed(node.CatchUp{})
		h.feed(h.keys)
	}
	if len(h.w.orders) > 0 {
		h.feed(h.w.ordersFor(h))
	}
	h.tellMembers()
	for _, f := range h.former {
		h.feed(f)
	}
	h.reload()
}

// reload hands a running daemon its new configuration (SIGHUP).
func (h *Host) reload() {
	if h.ours() {
		h.feed(node.Can{Fence: true, Ask: true, Watch: h.store != nil, Seek: true, Lease: h.disk != nil})
		h.feed(node.Unfenced{Yes: !h.fences()})
	}
	conf := h.simulated()
	if h.disk == nil {
		conf = conf.WithoutCluster()
	} else if conf.SignsForCluster() {
		h.w.turnLater()
	}
	ev := node.Configure{Config: conf, Generation: h.generation}
	h.feed(ev)
	h.configureWorker(ev)
	if h.checks == nil { // there are no connections to wait for
		h.feed(node.Caught{Off: true})
	}
	h.tellMoving(false, false)
}

// simulated is the configuration without virtual MAC addresses, which this kernel has not.
// Elections are the same without them.
func (h *Host) simulated() *config.Config {
	if !slices.ContainsFunc(h.conf.Instances, func(i *config.Instance) bool { return i.UseVMAC != nil }) {
		return h.conf
	}
	if h.drops["use_vmac"]++; h.drops["use_vmac"] == 1 {
		h.w.note(h.Name, EventKernel, "not simulated: use_vmac")
	}
	return withoutVMAC(h.conf)
}

func withoutVMAC(c *config.Config) *config.Config {
	plain := *c
	plain.Instances = nil
	for _, i := range c.Instances {
		own := *i
		own.UseVMAC, own.VMACAddr, own.VMACXmitBase = nil, config.Value[bool]{}, config.Value[bool]{}
		own.VIPs, own.ExcludedVIPs = slices.Clone(i.VIPs), slices.Clone(i.ExcludedVIPs)
		for _, list := range [][]config.Address{own.VIPs, own.ExcludedVIPs} {
			for k := range list {
				list[k].UseVMAC = false
			}
		}
		plain.Instances = append(plain.Instances, &own)
	}
	return &plain
}

// stop ends the daemon in order (SIGTERM).
func (h *Host) stop() {
	h.feed(node.Shutdown{})
	h.feedWorker(node.Shutdown{})
	if h.store != nil {
		h.store.feed(replica.Close{}) // a leader hands over
	}
	h.endProcess()
	h.w.lives(h, "stopped")
}

// kill ends it without running a line of code (SIGKILL). Its sockets close with it.
func (h *Host) kill() {
	h.endProcess()
	h.w.lives(h, "killed")
}

// crash takes the power away: kernel, addresses and neighbour table are gone.
func (h *Host) crash() {
	h.on = false
	h.thaw()
	h.endProcess()
	if h.director {
		h.w.lives(h, "crashed")
	}
	h.picture(nil)
	h.serverLife()
	h.held, h.dials = nil, nil
	for _, n := range h.nics {
		n.lan.SetUp(n.port, false)
		n.addrs = nil
	}
	h.w.judge.look()
}

func (h *Host) endProcess() {
	h.endSharing()
	h.proc = nil
	h.endStore()
	h.w.ran(h)
	if h.director {
		h.endWorker()
	}
	for _, n := range h.nics {
		h.listen(n, false, nil)
	}
	for i := range h.adverts {
		h.adverts[i].active = false
	}
	h.lapses()
	h.w.judge.look()
}

// pause stops the process between two instructions (SIGSTOP, a VM that is not scheduled).
// The kernel goes on: it answers ARP and fills the socket.
func (h *Host) pause() {
	h.proc.paused = true
	h.w.lives(h, "paused")
	h.lapses()
}

// resume lets it run again. It reads its sockets before it looks at its timers, or, under
// shuffle, by the seed's choice the other way round: a real driver that waits for both gets
// them in either order, and then adverts that arrived in time may seem to be missing.
func (h *Host) resume() {
	if h.frozen != nil {
		h.frozen.resume = true
		return
	}
	p := h.proc
	p.paused = false
	p.woke = h.w.now
	h.w.lives(h, "")
	waiting := p.backlog
	p.backlog, p.unread = nil, 0
	if h.w.opt.Shuffle && h.w.chance.Below(2) == 0 {
		h.feed(node.Tick{})
	}
	for _, ev := range waiting {
		h.feed(ev)
		if h.proc != p {
			return
		}
	}
	h.feed(node.Tick{})
	h.resumeWorker()
	if h.sharing != nil {
		h.sharing.resume()
	}
	if h.store != nil {
		h.store.proceed()
		if h.store != nil {
			h.store.arm()
		}
	}
}

// feed gives the machine an event and carries out its actions until it rests.
func (h *Host) feed(ev node.Event) {
	p := h.proc
	if p == nil {
		return
	}
	if p.paused {
		// Wake-ups need no queue: resume looks at the clock.
		switch ev.(type) {
		case node.Tick:
			return
		case node.Received:
			if p.unread == socketBuffer {
				return // what else there is to know comes another way
			}
			p.unread++
		}
		p.backlog = append(p.backlog, ev)
		return
	}
	p.pending = append(p.pending, ev)
	if p.feeding {
		return // an action changed the kernel, which reports it: the loop below will get to it
	}
	p.feeding = true
	for steps := 0; len(p.pending) > 0; steps++ {
		if steps > restingSteps {
			h.w.raiseStorm("the daemon on %s is still busy after %d steps without time advancing",
				h.Name, steps)
			break
		}
		ev := p.pending[0]
		p.pending = p.pending[:copy(p.pending, p.pending[1:])] // keeps its memory
		p.m.Step(h.mono(), ev)
		for acts := p.m.Ready(); len(acts) > 0; acts = p.m.Ready() {
			for _, a := range acts {
				h.act(p, a)
			}
		}
	}
	p.feeding = false
	h.w.judge.tear(h)
	h.alive = h.mono()
	h.flushARP(p)
	if h.proc == p {
		h.arm(p)
	}
}

// arm schedules the one wake-up the machine wants next.
func (h *Host) arm(p *process) {
	d, ok := p.m.Deadline()
	if !ok {
		p.wake++ // whatever was scheduled is stale
		p.wakeAt = 0
		return
	}
	at := max(h.clock.when(d), h.w.now)
	if at == p.wakeAt && at > h.w.now {
		return // already on its way
	}
	p.wake++
	p.wakeAt = at
	h.w.queue.push(task{at: at, kind: taskWake, host: h, gen: p.wake})
}

// act carries out one action.
func (h *Host) act(p *process, a node.Action) {
	if _, arp := a.(node.SendARP); !arp {
		h.flushARP(p)
	}
	switch a := a.(type) {
	case node.Listen:
		if n := h.nic(a.Interface); n != nil {
			h.listen(n, !a.Close, a.Sockets)
		}
	case node.Watch:
		p.watched = append(slices.DeleteFunc(p.watched,
			func(w node.Watch) bool { return w.Interface == a.Interface }), a)
		p.pending = append(p.pending, h.linkEvent(a))
	case node.SendAdvert:
		h.sendAdvert(a)
	case node.Outbid:
		h.outbid(a)
	case node.Change:
		h.change(p, a.Op)
	case node.SendARP:
		h.sendARP(p, a)
	case node.Remember:
		h.held, h.signed = p.m.Held(), p.m.Signed()
	case node.Refuse:
		h.refused = a.Addrs
	case node.Fence:
		h.refence(a)
	case node.ArmFence:
		h.armFence(a)
	case node.Heartbeat:
		h.heartbeat()
	case node.RefreshHeard:
		clear(p.lookout.heard)
	case node.WatchOwners:
		h.lookOut(p, a)
	case node.AskWitnesses:
		h.askWitnesses(a)
	case node.WantLeases:
		h.wantLeases(a)
	case node.AskSegment:
		h.seek(p, a)
	case node.RunScript:
		h.runScript(p, a)
	case node.WatchTrackers:
		p.trackers = a
		p.pending = append(p.pending, h.trackerNews()...)
	case node.Notify:
		h.w.judge.notified(h, a)
		h.w.record(Event{Host: h.Name, Kind: EventNotify, Entry: node.Entry{Instance: a.Name, To: a.State},
			Text: fmt.Sprintf("notify %s %s %s %d", a.Kind, a.Name, a.State, a.Priority)})
	case node.AskCaught:
		if h.sharing != nil { // else it is asked again when there is something to wait for
			h.sharing.confirm(a.ID)
		}
	case node.Report:
		h.report(a.Entry)
	default:
		// A configuration may ask for what this kernel has not: mail, virtual MAC addresses. It is
		// said once.
		what := fmt.Sprintf("not simulated: %T", a)
		if h.drops[what]++; h.drops[what] == 1 {
			h.w.note(h.Name, EventKernel, what)
		}
	}
}

func (h *Host) report(en node.Entry) {
	if en.From == vrrp.Master.String() {
		for i := range h.adverts {
			h.adverts[i].active = false
		}
	}
	h.w.judge.transition(h, en)
	h.w.record(Event{Host: h.Name, Kind: EventReport, Entry: en, Text: reportText(en)})
}

// scriptTime is how long a virtual vrrp_script runs.
const scriptTime = time.Millisecond

func (h *Host) runScript(p *process, a node.RunScript) {
	h.w.after(scriptTime, func() {
		if h.proc != p {
			return // the process that wanted to know is gone
		}
		res := node.ScriptResult{Script: a.Script, ExitCode: h.scripts[a.Script].now(h.w.now)}
		if res.ExitCode != 0 {
			res.Detail = fmt.Sprintf("exit %d", res.ExitCode)
		}
		h.feed(res)
	})
}

// addressChanged tells the process, if it watches, and the judge.
func (h *Host) addressChanged(n *nic) {
	defer h.tellPresent()
	defer h.tellMoving(false, false)
	h.settle()
	dropped := h.dropRoutes()
	h.tellLink(n)
	if dropped && h.proc != nil {
		h.feed(node.PathsChanged{})
	}
	h.w.judge.look()
}
