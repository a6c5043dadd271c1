package vrrpworker

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"quorate/config"
	"quorate/internal/base/nowait"
	"quorate/internal/program/dropin"
	"quorate/ipvs/kernel"
	"quorate/node"
	"quorate/node/host/bfd"
	"quorate/node/host/clock"
	"quorate/node/host/frame"
	"quorate/node/host/internal/advert"
	"quorate/node/host/internal/checkpoint"
	"quorate/node/host/internal/fencing"
	"quorate/node/host/internal/loop"
	"quorate/node/host/internal/neigh"
	"quorate/node/host/internal/nft"
	"quorate/node/host/internal/report"
	"quorate/node/host/internal/resets"
	"quorate/node/host/internal/syncdaemon"
	"quorate/node/host/internal/verdicts"
	"quorate/node/host/keepalived"
	"quorate/node/host/lookout"
	"quorate/node/host/notify"
	"quorate/node/host/numbers"
	"quorate/node/host/proc"
	"quorate/node/host/rtnetlink"
	"quorate/node/host/supervisor"
	"quorate/vrrp"
)

// Config configures the vrrp worker.
type Config struct {
	loop.Config
	Dump <-chan keepalived.Dump // requests for keepalived's dump files
	Show bool                   // log the running configuration at startup
	// Suspended returns node.Suspended.Why. It may be nil.
	Suspended func() string
}

// worker implements loop.Handler.
type worker struct {
	cfg           Config
	loop          *loop.Loop
	report        *report.Reporter
	machine       *node.Elector
	waited        func(now time.Duration) bool // machine.Waited, except in tests
	wallOffset    time.Duration                // from the monotonic to the wall clock, as last given to the machine
	joinsMember   bool                         // see finishJoining
	suspended     string                       // as last given to the machine
	ownerChanges  uint64                       // as of the last status
	standbyOwners []string                     // at the last housekeeping
	notices       []node.Notify                // of the current step

	ifaces       map[string]*iface
	links        *rtnetlink.Links
	poller       *advert.Poller
	buf          []byte // for received packets
	sending      advert.SendTracker
	notListening []node.NotListening                 // events for the end of this step
	vips         atomic.Pointer[map[netip.Addr]bool] // all configured VIPs, for the monitors

	install    *rtnetlink.Installer
	vmacs      vmacs
	paths      *rtnetlink.PathWatch // nil until there is a route or rule
	sysctls    sysctls
	fence      *fencing.Fencer
	resets     *resets.Suppressor
	heldResets *resets.Suppressor // for drain_connections
	checkpoint *checkpoint.VIPs   // nil without a run directory
	sync       *syncdaemon.Manager
	usesVRRP   bool // this daemon has or had instances

	peers         peers
	lookout       *lookout.Driver // nil without a cluster or the privilege
	others        proc.Others     // other VRRP daemons on this host
	related       bool            // one of them has, or had, a VIP or virtual router of this daemon
	lookForOthers chan struct{}

	bfd        *bfd.Sessions
	verdicts   numbers.Board
	standings  standings
	trackers   loop.Task
	stoppers   stoppers
	unrunnable unrunnable
	unsynced   unsynced
	files      loop.TrackFiles
	notifiers  *loop.Notifiers
	snmp       loop.SNMP
	kept       keptRoutes
	cleared    keepalived.Cleared
}

func newWorker(cfg Config) *worker {
	cfg.Load = loadWithKeys(cfg.Config)
	cfg.Parse = parseWithKeys(cfg.Config)
	w := &worker{cfg: cfg, machine: node.NewElector(), buf: make([]byte, 64<<10), ifaces: map[string]*iface{}}
	w.verdicts = verdicts.Board(cfg.RunDir)
	w.loop = loop.New(cfg.Config, w.machine, w)
	w.report, w.waited = w.loop.Reporter(), w.machine.Waited
	w.peers = peers{conn: cfg.Conn, post: w.loop.Post,
		index: func(name string) int { return w.iface(name).state.Index }}
	w.vips.Store(&map[netip.Addr]bool{})
	w.resets = resets.New(resets.Rules{Set: kernel.SetArrived, Remove: kernel.RemoveArrived})
	w.heldResets = resets.New(resets.Rules{Set: nft.HoldResets, Remove: nft.RemoveHold})
	w.sync = syncdaemon.New(syncdaemon.Config{Log: cfg.Log, Open: cfg.OpenIPVS, Do: w.loop.Do,
		Done: func(r syncdaemon.Result) { w.report.SetError("lvs_sync_daemon", r.Err) }})
	return w
}

// Run runs the worker until ctx ends, and then releases its VIPs. It returns an error only if it
// cannot start.
func Run(ctx context.Context, cfg Config) (err error) {
	w := newWorker(cfg)
	if cfg.RunDir != "" {
		if w.checkpoint, err = checkpoint.Open(cfg.RunDir); err != nil {
			return err
		}
		defer w.checkpoint.Close()
		w.recover()
		w.recoverVerdicts()
	}
	if cfg.Clustered() {
		w.lookout = lookout.New(cfg.Log)
	}
	w.fence = fencing.New(fencing.Host{Log: cfg.Log, Do: w.loop.Do, Report: w.report.Event,
		Condition: w.report.SetCondition,
		Held:      w.heldVIPs,
		Remains:   w.remainingAddresses,
		Idle:      func() bool { return w.install.Since()() },
		VIPs:      func() map[netip.Addr]bool { return *w.vips.Load() }})
	w.prime()
	loop.LockMemory(cfg.Log)
	if cfg.Show {
		w.loop.Do(w.logAll)
	}
	if cfg.Dump != nil {
		go w.awaitDumps(ctx)
	}
	return w.loop.Run(ctx)
}

// heldVIPs implements fencing.Host.Held.
func (w *worker) heldVIPs() (vips []netip.Addr, alone bool) {
	for _, d := range w.machine.Details() {
		for _, a := range d.Held {
			vips = append(vips, a.Prefix.Addr())
		}
	}
	return vips, w.others == ""
}

// remainingAddresses implements fencing.Host.Remains.
func (w *worker) remainingAddresses() map[netip.Addr]bool {
	all := map[netip.Addr]bool{}
	for _, h := range w.machine.Held() {
		all[h.Address.Prefix.Addr()] = true
	}
	return all
}

// give gives the machine an event before the loop runs. Its actions wait for the first step.
func (w *worker) give(ev node.Event) { w.machine.Step(clock.Instant(), ev) }

// recover gives the machine the VIPs that a killed worker held.
func (w *worker) recover() {
	found, err := w.checkpoint.Recover()
	if err != nil {
		w.cfg.Log.Warn("cannot load the list of VIPs that this host held before the "+
			"vrrp worker restarted", "error", err)
	}
	w.sysctls.changed = w.checkpoint.Sysctls()
	if len(found.Held) > 0 {
		w.cfg.Log.Info("a previous worker held VIPs", "addresses", len(found.Held), "silent",
			clock.Instant()-found.Alive)
		if gap := (clock.Instant() - found.Alive).Round(10 * time.Millisecond); supervisor.AfterUpgrade() {
			w.loop.Do(func() {
				w.report.Event(node.Entry{Event: node.EventHostUpgraded,
					Detail: "clusterd was upgraded in place, and sent no adverts for at least " + gap.String()})
			})
		}
		w.files.Adopted, w.usesVRRP = true, true
	}
	if len(found.Held)+len(found.Backups) > 0 {
		found.Unfinished = notify.RecoverUnfinished(w.cfg.RunDir)
	}
	w.give(found)
	if d := supervisor.OnProbation(); d > 0 {
		w.give(node.Probation{For: d})
	}
}

// prime gives the machine what it must know before its first configuration.
func (w *worker) prime() {
	clustered := w.cfg.Clustered()
	w.give(node.Can{Fence: true, Ask: clustered, Watch: w.lookout != nil, Seek: clustered, Lease: clustered})
	w.syncWallClock(w.give)
	w.syncSuspended(w.give)
	if w.cfg.Generations != nil { // the cluster worker reports when the initial sync is done
		w.give(node.CatchUp{})
	}
	overrides, err := w.vipOverrides()
	w.report.SetError(overridesKey, err)
	w.give(overrides)
	keys, err := w.cfg.Generations.AdvertKeys()
	w.report.SetError(signingKeysKey, err)
	w.give(keys)
	// Until the cluster worker confirms the saved list, it may be old, or copied from the original of a clone. Only an
	// owner's list is surely from this boot.
	members := w.readPeers()
	for k := range members.List {
		members.List[k].Doubtful = members.List[k].Doubtful || !w.files.Adopted
	}
	w.give(members)
	for _, f := range w.loop.PreviousConfigs(members.List) {
		w.give(f)
	}
	w.others, w.joinsMember = proc.FindOthers(), dropin.HasPredecessor()
	w.give(node.Shared{With: string(w.others)}) // another daemon may hold the configuration's VIPs
}

// syncWallClock passes the wall time to step if that clock was set or has drifted by more than a
// millisecond.
func (w *worker) syncWallClock(step func(node.Event)) {
	now, unix := clock.Instant(), time.Duration(time.Now().UnixNano())
	if (unix - now - w.wallOffset).Abs() > time.Millisecond {
		w.wallOffset = unix - now
		step(node.WallClock{Unix: unix})
	}
}

func (w *worker) syncSuspended(step func(node.Event)) {
	if w.cfg.Suspended == nil {
		return
	}
	if why := w.cfg.Suspended(); why != w.suspended {
		w.suspended = why
		step(node.Suspended{Why: why})
	}
}

// Start opens the worker's resources and starts its goroutines.
func (w *worker) Start(bg context.Context, wg *sync.WaitGroup) (err error) {
	w.runResets(bg, wg)
	var save func([]node.Held) error
	if w.checkpoint != nil {
		save = w.checkpoint.Save
	}
	if w.install, err = rtnetlink.NewInstaller(w.loop.Post, save); err != nil {
		return err
	}
	if w.links, err = rtnetlink.NewLinks(w.cfg.Log, func(n rtnetlink.LinkNews) { w.loop.Post(n) }); err != nil {
		w.install.Close()
		return err
	}
	if w.poller, err = advert.NewPoller(); err != nil {
		w.install.Close()
		return err
	}
	w.links.Since = w.install.Since
	w.notifiers = loop.NewNotifiers(w.loop)
	if w.checkpoint != nil {
		w.notifiers.Scripts.NoteIn(bg, notify.UnfinishedPath(w.cfg.RunDir),
			func(err error) { w.loop.PostError("checkpoint of notify scripts", err) })
	}
	wg.Go(func() { w.links.Run(bg) })
	if w.lookout != nil {
		wg.Go(func() { w.lookout.Run(bg, w.loop.Post) })
	}
	w.startBFD(bg, wg)
	w.startVerdicts(bg, wg)
	seen := w.others
	w.lookForOthers = make(chan struct{}, 1)
	wg.Go(func() { proc.WatchOthersOn(bg, w.lookForOthers, seen, w.loop.Post) })
	go w.poller.Run(w.loop.Done(), func(fds []int) { w.loop.Post(readable(fds)) },
		func(err error) { w.loop.PostError("waiting for adverts", err) })
	return nil
}

// Validate rejects a configuration that cannot run on this host.
func (w *worker) Validate(old, next *config.Config) error { return checkInterfaces(old, next) }

// Configure applies a configuration to the host side.
func (w *worker) Configure(c *config.Config) {
	w.tellOthers(w.give, c)
	w.awaitServices(c)
	w.loop.Schedule(schedulingFor(c, w.lookout != nil && w.cfg.Generations != nil),
		w.notifiers.Scripts.Spawn.Tid)
	w.loop.ServeSNMP(&w.snmp, &c.Global, c.Global.SNMP.VRRP.V, w.mib, keepalived.MIBGlobal, keepalived.MIBVRRP)
	w.notifiers.Configure(c, w.cfg.Generations != nil, c.Global.NotifyFifo, c.Global.VRRPNotifyFifo)
	w.vips.Store(frame.VirtualAddresses(c)) // before BFD chooses its source address
	w.bfd.ConfigureBGP(c.Cluster.BGP)
	w.poller.Configure(c)
	w.configureStandings(c)
	w.watchStoppers(c)
	w.watchUnrunnable(c)
	w.watchUnsynced(c)
	w.loop.AdaptTimers(c)
	w.install.Pace(neigh.PacesOf(c))
	w.configureSysctls(c)
	style, left := nft.TableStyleOf(c.Global), ""
	if w.checkpoint != nil {
		left = w.checkpoint.SetTable(style.Name)
	}
	w.install.Style(style, left)
	if w.usesVRRP = w.usesVRRP || len(c.Instances) > 0 || w.cfg.Clustered(); !w.usesVRRP {
		return // tables and virtual interfaces can only belong to another daemon
	}
	w.fence.Configure(c, w.cfg.Clustered())
	if !slices.ContainsFunc(c.Instances, func(i *config.Instance) bool {
		return !i.Accept.V && i.Priority.V != vrrp.PriorityOwner
	}) {
		w.install.Refuse(nil) // remove what a killed worker may have left
	}
	if w.vmacs.list == nil && len(node.VirtualInterfaces(c)) == 0 {
		w.install.VMACs(nil) // likewise
	}
	for _, i := range w.ifaces {
		if i.monitor != nil {
			w.report.SetError("monitor on "+i.name, i.monitor.Refilter())
		}
	}
}

// Status returns the worker's part of the status.
func (w *worker) Status() supervisor.Status {
	return supervisor.Status{Instances: w.machine.Status(), Heard: w.machine.Census(clock.Instant()),
		Trackers: w.machine.Trackers(), ARPs: w.install.Announced(),
		Spare: w.fence.Margin(), Keys: w.machine.KeysStep()}
}

// Conditions returns the conditions of the machine and of the tracked scripts.
func (w *worker) Conditions(now time.Duration) []node.Condition {
	return append(w.adviseConversion(w.fence.Explain(w.machine.Conditions(now))), w.stoppers.conditions...)
}

// Stopping prepares for the machine's shutdown.
func (w *worker) Stopping() { w.fence.Stopping() }

// Stopped waits for queued work and releases the worker's resources.
func (w *worker) Stopped() {
	restore := w.releaseSysctls()
	if w.checkpoint != nil && w.checkpoint.Dirty() {
		w.install.Remember(w.machine.Held())
	}
	left := make(chan []error, 1)
	go func() { left <- w.install.Close() }()
	w.notifiers.Close()
	w.report.SetError("lvs_sync_daemon", w.sync.Close())
	for _, err := range <-left {
		w.report.SetError(err.Error(), err)
	}
	w.removeKept()
	w.restoreSysctls(restore)
	w.fence.Close()
	for _, i := range w.ifaces {
		w.closeSockets(i)
	}
	w.poller.Close()
	w.peers.pinger.Close()
}

// Housekeep retries what has failed, except for changes that the machine retries itself.
func (w *worker) Housekeep() {
	w.syncWallClock(w.loop.Step)
	w.syncSuspended(w.loop.Step)
	nowait.Signal(w.lookForOthers)
	w.rereadKeepalived()
	w.install.CheckFirewall()
	w.fence.Settle()
	w.peers.requestLeases()
	w.sync.Housekeep()
	w.checkSysctls()
	w.judgeStoppers()
	w.finishJoining()
	if list := w.machine.StandbyOwners(clock.Instant()); !slices.Equal(list, w.standbyOwners) {
		w.standbyOwners = list
		w.loop.StatusChanged()
	}
	if len(w.vmacs.failed) > 0 || w.vmacs.stray {
		w.makeVMACs()
	}
	for _, name := range slices.Sorted(maps.Keys(w.ifaces)) {
		w.syncSockets(w.ifaces[name])
	}
	w.AfterStep()
}

const (
	realTimePriority = 10
	fastTakeover     = 750 * time.Millisecond
	fastBFD          = 300 * time.Millisecond
)

// schedulingFor returns the vrrp worker's scheduling. Unless the configuration sets a priority, it
// selects real-time priority if three advert intervals are shorter than fastTakeover, because an ordinary
// process on a busy host can wait that long. The same applies to a short dead_interval and to short BFD
// detection times.
func schedulingFor(c *config.Config, clustered bool) config.Scheduling {
	want := c.Global.VRRPSched
	if !want.Nice.Set && !want.RTPriority.Set && (3*loop.ShortestInterval(c, time.Hour) < fastTakeover ||
		clustered && slices.ContainsFunc(c.Instances, func(i *config.Instance) bool {
			d := c.Timing(i).DeadInterval
			return d > 0 && d < fastTakeover
		}) ||
		slices.ContainsFunc(append(bfd.ForBGP(c.Cluster.BGP), c.BFDs...), func(b *config.BFD) bool {
			return b.MinTX.V*time.Duration(b.Multiplier.V) < fastBFD
		})) {
		want.RTPriority.V = realTimePriority
	}
	return want
}
