package sim

import (
	"net/netip"
	"slices"
	"time"

	"quorate/cluster"
	"quorate/cluster/holder"
	"quorate/cluster/replica"
	"quorate/config"
	"quorate/internal/rules/fitness"
	"quorate/internal/rules/pathcheck"
	"quorate/ipvs"
	"quorate/node"
	"quorate/node/announce"
	"quorate/sim/internal/invariant"
	"quorate/sim/internal/kernel"
	"quorate/sim/internal/sched"
	"quorate/sim/internal/store"
)

// daemon is clusterd on one director, across restarts: its running parts and its files.
type daemon struct {
	Name string
	w    *World
	k    *kernel.Kernel
	view *invariant.Host
	ours bool // not keepalived or FRR, which neither fence nor query their peers

	// The running parts. Each is nil while it does not run.
	proc    *process
	checks  *worker
	store   *storeMember
	sharing *sharing

	bgp      speaker
	inherits bool // the next checker worker replaces one of the same supervisor

	timer         sched.Timer // proc's deadline
	ran           bool        // a process was started once
	resumeOnThaw  bool        // the process continues when the host pause ends
	releasers     uint64      // started so far
	hasStopped    bool        // its last releaser has told the others of a shutdown
	stores, lives uint64      // store and connection sync members started so far
	knew          int         // checker workers that inherited failed checks

	runDir
	stateDir

	// Set by the scenario.
	scripts   map[string]scriptState
	tracked   map[string]int // by block and name
	wall      time.Duration  // offset of the wall clock
	outside   surroundings   // nil in a scenario
	probation time.Duration  // of the process that is being started

	want      holder.Want      // the VIP leases that the vrrp worker asks for
	runs      map[string]int64 // the generations that other members have reported
	adverts   []advertStat
	announced []netip.Addr // VIPs that other hosts have announced since the heartbeat expired
	pings     [64]uint64   // the queries of the latest pings, by sequence number
	pinged    uint16

	syncDaemons []ipvs.SyncDaemon // of lvs_sync_daemon
}

// runDir is what a daemon leaves in /run for its successor.
type runDir struct {
	held     []node.Held
	signed   map[string]time.Duration
	passing  map[string]bool // node.Recovered.Scripts
	alive    time.Duration   // when the process last ran
	reached  []node.Reached
	verdicts []announce.Verdict
	kept     node.RememberServices
	leased   holder.Holding
	applied  announce.Apply

	pathMemory pathcheck.Memory
}

// stateDir is what survives a reboot.
type stateDir struct {
	conf       *config.Config
	generation int64 // 0 if the configuration was not pushed
	saved      cluster.Generation
	former     []node.Former
	disk       *store.Disk // nil unless the director is a cluster member
	keys       node.AdvertKeys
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
	wakeAt   time.Duration
	arps     []arpBurst
	feeding  bool
	claims   map[claim]time.Duration // when it was told of somebody else's claim
	sought   time.Duration           // when it asked a segment last, see seek
	mute     []node.Mute             // whose adverts it was told do not get out
	// unserved is the last configuration without virtual servers, before there is a worker for them
	unserved node.Configure

	paths    *pathWorker // nil until it is needed, and while the checker worker is down
	releaser *releaser   // likewise
	healer   *healer
	surveyed fitness.Report // the checker worker's findings about real servers

	stopping                       bool // it has withdrawn its routes
	checkerDown, speakerDown       bool // the worker was killed
	checkerRestart, speakerRestart sched.Alarm
}

// works reports whether a director's daemon runs.
func (d *daemon) works() bool { return d.k.On() && d.proc != nil && !d.proc.paused }

// setAlarm has f called at a state machine's next deadline, on the host's monotonic clock.
func (d *daemon) setAlarm(a *sched.Alarm, deadline func() (time.Duration, bool), f func()) {
	a.Stop()
	if due, ok := deadline(); ok {
		d.w.sched.SetAlarm(a, d.k.When(due), f)
	}
}

// drain passes the queued events to step, including those that step adds.
func drain[E any](d *daemon, part string, queue *[]E, step func(E)) {
	for steps := 0; len(*queue) > 0; steps++ {
		if steps > sched.MaxSteps {
			d.w.sched.RaiseStorm("%s on %s is stuck in a loop: it ran %d steps "+
				"without time advancing", part, d.Name, steps)
			return
		}
		ev := (*queue)[0]
		*queue = slices.Delete(*queue, 0, 1) // keeps its memory
		step(ev)
	}
}

// notSimulated counts something that the simulator leaves out, and logs it once.
func (d *daemon) notSimulated(what, note string) {
	if what = "not simulated: " + what; d.k.Drop(what) == 1 {
		d.w.note(d.Name, EventKernel, what+note)
	}
}

// reaches reports whether cluster traffic passes between two members, or they are the same.
func (d *daemon) reaches(o *daemon) bool { return d == o || d.k.Linked(o.k.View) }

// storeRuns reports whether the daemon's store member exists and is not paused.
func (d *daemon) storeRuns() bool { return d.store != nil && !d.store.Paused() }

// clockChanged sets all timers again.
func (d *daemon) clockChanged() {
	if d.proc != nil {
		d.arm(d.proc)
	}
	if d.checks != nil {
		d.armWorker(d.checks)
	}
	if d.store != nil {
		d.store.ClockChanged()
	}
	if f := d.sharing; f != nil {
		if f.arm(); f.group != nil {
			f.group.ClockChanged()
		}
	}
}

// epoch is when the world begins: 2026-01-01, as time since 1970.
const epoch = 1_767_225_600 * time.Second

// tellClock tells the daemon what the wall clock shows, which NTP keeps right unless it is set.
func (d *daemon) tellClock() { d.feed(node.WallClock{Unix: epoch + d.w.Now() + d.wall}) }

// socketBuffer is how many adverts wait for a stopped process: net.core.rmem_default
// (212992) over the 768 octets the kernel charges for a small packet.
const socketBuffer = 277

// start runs the daemon with the host's configuration.
func (d *daemon) start() {
	d.ran = true
	d.openStore()
	d.w.history.SetCondition(d.Name, "")
	d.proc = &process{m: d.w.opt.NewMachine()}
	d.w.check.Started(d.view)
	d.k.Refuse(nil) // of a killed process
	d.w.ran(d)
	switch d.w.opt.Programs[d.Name] {
	case Keepalived:
		d.proc.m = &keepalived{Machine: d.proc.m}
	case FRR:
		d.proc.m = &frr{Machine: d.proc.m}
	}
	if len(d.held)+len(d.signed) > 0 { // first: what is fed counts as a sign of life
		found := node.Recovered{Alive: d.alive, Held: d.held, Signed: d.signed, Leases: d.leased}
		if len(d.held) > 0 {
			found.Scripts = d.passing
		}
		d.feed(found)
	}
	d.recoverVerdicts()
	if d.probation > 0 {
		d.feed(node.Probation{For: d.probation})
	}
	d.tellClock()
	if d.disk != nil {
		d.feed(node.CatchUp{})
		d.feed(d.keys)
	}
	if len(d.w.orders) > 0 {
		d.feed(d.w.ordersFor(d))
	}
	d.tellMembers()
	for _, f := range d.former {
		d.feed(f)
	}
	d.reload()
}

// reload hands a running daemon its new configuration (SIGHUP).
func (d *daemon) reload() {
	if d.ours {
		d.feed(node.Can{Fence: true, Ask: true, Watch: d.store != nil, Seek: true, Lease: d.disk != nil})
		d.feed(node.Unfenced{Yes: !d.k.HasNftables()})
	}
	conf := d.simulated()
	if d.disk == nil {
		conf = conf.WithoutCluster()
	} else if conf.SignsForCluster() {
		d.w.turnLater()
	}
	ev := node.Configure{Config: conf, Generation: d.generation}
	d.feed(ev)
	d.configureWorker(ev)
	if d.checks == nil && !d.proc.checkerDown { // there are no connections to wait for
		d.feed(node.Caught{Off: true})
	}
	d.tellMoving(false, false)
}

// simulated is the configuration without virtual MAC addresses, which this kernel has not.
// Elections are the same without them.
func (d *daemon) simulated() *config.Config {
	if !slices.ContainsFunc(d.conf.Instances, func(i *config.Instance) bool { return i.UseVMAC != nil }) {
		return d.conf
	}
	d.notSimulated("use_vmac", "")
	return withoutVMAC(d.conf)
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
func (d *daemon) stop() {
	d.feed(node.Shutdown{})
	d.withdrawRoutes()
	d.releaser().shutdown()
	d.removeKept()
	d.feedWorker(node.Shutdown{})
	if d.store != nil {
		d.store.Feed(replica.Close{}) // a leader hands over
	}
	d.endProcess()
	d.w.history.SetCondition(d.Name, "stopped")
}

// kill ends it without running a line of code (SIGKILL). Its sockets close with it.
func (d *daemon) kill() {
	d.endProcess()
	d.w.history.SetCondition(d.Name, "killed")
}

func (d *daemon) endProcess() {
	d.endSharing()
	d.endSpeaker()
	d.proc, d.inherits = nil, false
	d.timer.Reuse()
	d.endStore()
	d.w.ran(d)
	d.endWorker()
	for _, n := range d.k.NICs() {
		d.k.Listen(n, false, nil)
	}
	for i := range d.adverts {
		d.adverts[i].active = false
	}
	d.k.WatchLeases(d.works)
	d.w.check.Look()
}

// pause stops the process between two instructions (SIGSTOP, a VM that is not scheduled).
// The kernel goes on: it answers ARP and fills the socket.
func (d *daemon) pause() {
	d.proc.paused = true
	d.w.history.SetCondition(d.Name, "paused")
	d.k.WatchLeases(d.works)
}

// resume lets it run again. It reads its sockets before it looks at its timers, or, under
// shuffle, by the seed's choice the other way round: a real driver that waits for both gets
// them in either order, and then adverts that arrived in time may seem to be missing.
func (d *daemon) resume() {
	if d.k.Frozen() {
		d.resumeOnThaw = true
		return
	}
	p := d.proc
	p.paused = false
	p.woke = d.w.Now()
	d.w.history.SetCondition(d.Name, "")
	waiting := p.backlog
	p.backlog, p.unread = nil, 0
	if d.w.opt.Shuffle && d.w.chance.Below(2) == 0 {
		d.feed(node.Tick{})
	}
	for _, ev := range waiting {
		d.feed(ev)
		if d.proc != p {
			return
		}
	}
	d.feed(node.Tick{})
	d.resumeWorker()
	if d.sharing != nil {
		d.sharing.resume()
	}
	if d.store != nil {
		d.store.Resume()
		if d.store != nil {
			d.store.Arm()
		}
	}
}

// feed gives the machine an event and carries out its actions until it rests.
func (d *daemon) feed(ev node.Event) {
	p := d.proc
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
	drain(d, "the daemon", &p.pending, func(ev node.Event) {
		p.m.Step(d.k.Mono(), ev)
		for acts := p.m.Ready(); len(acts) > 0; acts = p.m.Ready() {
			for _, a := range acts {
				d.act(p, a)
			}
		}
	})
	p.feeding = false
	d.w.check.Idle(d.view)
	d.alive = d.k.Mono()
	d.flushARP(p)
	d.releaser().look()
	if d.proc == p {
		d.arm(p)
	}
}

// arm schedules the one wake-up the machine wants next.
func (d *daemon) arm(p *process) {
	due, ok := p.m.Deadline()
	if !ok {
		d.timer.Stop()
		p.wakeAt = 0
		return
	}
	at := max(d.k.When(due), d.w.Now())
	if at == p.wakeAt && at > d.w.Now() {
		return // already on its way
	}
	p.wakeAt = at
	d.w.sched.Set(&d.timer, at)
}
