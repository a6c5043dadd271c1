package checkworker

import (
	"context"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"quorate/checker/probe"
	"quorate/config"
	"quorate/internal/rules/pathcheck"
	"quorate/ipvs"
	"quorate/node"
	"quorate/node/host/beside"
	"quorate/node/host/bfd"
	"quorate/node/host/clock"
	"quorate/node/host/internal/checkpoint"
	"quorate/node/host/internal/ipvstable"
	"quorate/node/host/internal/loop"
	"quorate/node/host/internal/reach"
	"quorate/node/host/internal/releaser"
	"quorate/node/host/internal/report"
	"quorate/node/host/internal/syncjournal"
	"quorate/node/host/internal/syncpipe"
	"quorate/node/host/keepalived"
	"quorate/node/host/numbers"
	"quorate/node/host/proc"
	"quorate/node/host/supervisor"
)

// Config configures the checker worker. See host.CheckerConfig for the fields.
type Config struct {
	loop.Config
	BFD           bool
	Alone         bool
	IPVSNamespace string
	Speaker       *supervisor.Conn
	Suspended     func() string
}

const ipvsStop = 3 * time.Second // for removing the services at shutdown

// worker implements loop.Handler.
type worker struct {
	suspended string      // as last given to the machine
	joined    proc.Others // the keepaliveds, while one of them maintains some of the services

	cfg     Config
	loop    *loop.Loop
	report  *report.Reporter
	machine *node.Services

	prober     *prober
	table      *ipvstable.Queue
	sync       *syncpipe.Manager                 // nil without a cluster
	releaser   atomic.Pointer[releaser.Releaser] // nil until the first VIP with release_clients
	vips       vips
	path       dataPath
	fitness    fitnessReport
	bgp        bgp
	checkpoint node.RememberServices
	unsaved    bool // checkpoint is newer than its file
	// programs says that the machine has planned its services, and marked that the vrrp worker has been told so.
	programs, marked bool

	reached   numbers.Board
	bfd       *bfd.Sessions // nil if the vrrp worker runs the sessions
	files     loop.TrackFiles
	notifiers *loop.Notifiers
	snmp      loop.SNMP

	trackers, addresses, uplinks, vipWatch loop.Task

	open                  atomic.Int32 // unanswered queries of the cluster worker
	conns                 sync.Mutex   // held while the kernel's connection table is scanned
	examining, collecting atomic.Bool  // separate, because clusterctl debug asks for both at once
}

func newWorker(cfg Config) *worker {
	cfg.OwnsIPVS, cfg.FreeMemory = true, func() { freeMemory(cfg.GCPercent) }
	w := &worker{cfg: cfg, machine: node.NewServices(), reached: reach.Board(cfg.RunDir)}
	w.path = dataPath{machine: pathcheck.New(w.machine), waiting: map[int]inquiry{}}
	w.loop = loop.New(cfg.Config, w.machine, w)
	w.report = w.loop.Reporter()
	return w
}

// minGarbage is the least garbage that is worth a collection, whose cost has a large fixed part.
const minGarbage = 2 << 20

// freeMemory returns unused memory to the OS, and raises a GC percentage that is too low for a small heap.
func freeMemory(gcPercent int) {
	supervisor.GiveBack()
	if gcPercent > 0 {
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		debug.SetGCPercent(max(gcPercent, int(min(100*minGarbage/m.HeapAlloc, 100))))
	}
}

// Run runs the worker until ctx ends, and then removes its services. It returns an error only if it
// cannot start.
func Run(ctx context.Context, cfg Config) error {
	w := newWorker(cfg)
	if cfg.RunDir != "" {
		left, err := checkpoint.RecoverServices(cfg.RunDir)
		if err != nil {
			cfg.Log.Warn("cannot load the list of IPVS services that were installed before the "+
				"checker worker restarted", "error", err)
		}
		w.machine.Step(clock.Instant(), left)
		weights, err := checkpoint.RecoverWeights(cfg.RunDir)
		if err != nil {
			cfg.Log.Warn("cannot load the weights that were lowered with ipvsadm, so they are restored", "error", err)
		}
		w.machine.Step(clock.Instant(), weights)
		w.recoverRoutes()
		w.recoverPath()
	}
	w.machine.Step(clock.Instant(), w.serverOverrides())
	return w.loop.Run(ctx)
}

// openKernel creates the queue to IPVS and, in a cluster, connection sync.
func (w *worker) openKernel() {
	w.table = ipvstable.New(ipvstable.Config{Log: w.cfg.Log, Open: w.cfg.OpenIPVS, SetError: w.loop.ErrorSink(),
		Post: func(ev node.Event) { w.loop.Post(ev) }, RunDir: w.cfg.RunDir, Namespace: w.cfg.IPVSNamespace,
		HasSibling: beside.HasSibling, OtherRunDirs: otherRunDirs()})
	if w.cfg.Clustered() {
		w.sync = syncpipe.New(w.loop.Context(), syncpipe.Config{Log: w.cfg.Log, Conn: w.cfg.Conn,
			Do: w.loop.Do, Table: w.table, Shelf: syncjournal.NewShelf(supervisor.InheritedShelf()), SetCondition: w.report.SetCondition,
			OpenIPVS: w.cfg.OpenIPVS, Namespace: w.cfg.IPVSNamespace})
	}
}

// Start opens the worker's resources and starts its goroutines.
func (w *worker) Start(bg context.Context, wg *sync.WaitGroup) (err error) {
	w.notifiers = loop.NewNotifiers(w.loop)
	w.openKernel()
	if w.prober, err = newProber(w.loop, w.notifiers.Scripts); err != nil {
		return err
	}
	trouble := w.loop.ErrorSink()
	wg.Go(func() {
		w.reached.Run(bg, func(err error) { trouble("service state for track_service", err) })
	})
	if p := w.cfg.Policy(); p != nil {
		wg.Go(func() { w.loop.WatchPolicy(bg, p, clock.Every) })
	}
	wg.Go(func() { w.loop.WatchRunner(bg, w.notifiers, clock.Every) })
	if w.cfg.BFD {
		w.bfd = bfd.New(func(b node.BFDSession) { w.loop.Post(b) }, nil, w.loop.ErrorSink())
		wg.Go(func() { w.bfd.Run(bg) })
	}
	if w.cfg.Speaker != nil {
		wg.Go(func() { w.listenToSpeaker(bg) })
		wg.Go(func() { w.awaitStop(bg) })
	}
	if w.cfg.Alone && w.cfg.Conn == nil {
		wg.Go(func() { w.serve(bg) })
	}
	return nil
}

// Configure applies a configuration to the host side.
func (w *worker) Configure(c *config.Config) {
	if ev, report := w.lookAtKeepalived(c); report {
		w.machine.Step(clock.Instant(), ev)
	}
	w.flushAtStart(c)
	w.loop.Schedule(c.Global.CheckerSched, w.notifiers.Scripts.Spawn.Tid)
	global := c.Global.NotifyFifo
	global.Script = nil // started by the vrrp worker
	w.loop.ServeSNMP(&w.snmp, &c.Global, c.Global.SNMP.Checker.V, w.mib, keepalived.MIBCheck)
	w.notifiers.Configure(c, w.cfg.Generations != nil, global, c.Global.LVSNotifyFifo)
	w.prober.sources = probe.NewSources(c)
	w.watchVIPs(c)
	w.configurePath(c)
	w.configureRelease(c)
	w.syncSuspended(func(ev node.Event) { w.machine.Step(clock.Instant(), ev) })
	w.configureBGP(c)
}

// Status returns the worker's part of the status.
func (w *worker) Status() (st supervisor.Status) {
	st.Services, st.Counts = w.machine.Status(w.vips.here.has)
	st.Probes, st.Drains = w.path.machine.Probes(), w.releaser.Load().Drains()
	if st.BGP = w.machine.Routing(); st.BGP != nil {
		st.BGP.Sessions = w.bgp.sessions.List() // includes neighbors that the bgp worker has not reported yet
	}
	return st
}

// Conditions returns the machine's conditions.
func (w *worker) Conditions(now time.Duration) []node.Condition {
	return slices.Concat(w.machine.Conditions(now), w.vips.missing, w.path.machine.Conditions(),
		w.bgp.sessions.Conditions(now))
}

// Stopping prepares for the machine's shutdown.
func (w *worker) Stopping() {
	w.withdrawRoutes()
	w.releaser.Load().Shutdown()
	if w.programs {
		w.markProgrammed(false)
	}
	others, _ := beside.Balancers(w.loop.Current())
	w.loop.Step(node.Shared{With: string(others)})
}

// Stopped waits for queued work and releases the worker's resources.
func (w *worker) Stopped() {
	w.closeRoutes()
	w.releaser.Load().Wait()
	w.prober.batch.Close()
	w.notifiers.Close()
	if w.sync != nil {
		w.report.SetError("connection sync", w.sync.Close())
	}
	w.flushAtStop()
	if !w.table.Close(ipvsStop) {
		w.cfg.Log.Error("IPVS is not responding, so services may remain in the kernel", "waited", ipvsStop)
	}
}

// Validate accepts every configuration.
func (*worker) Validate(_, _ *config.Config) error { return nil }

// Reported does nothing.
func (*worker) Reported(node.Entry) {}

// BeforeTick does nothing: probe results arrive through the inbox.
func (*worker) BeforeTick() {}

// AfterStep starts the probes of this step, and tells the vrrp worker when the first plan has been applied.
func (w *worker) AfterStep() {
	w.prober.flush()
	if w.programs && !w.marked {
		w.markProgrammed(true)
	}
}

// markProgrammed takes effect after the queued changes of the table.
func (w *worker) markProgrammed(programmed bool) {
	if w.marked = true; w.cfg.RunDir != "" {
		// Without the file, a restarted daemon only begins its elections later.
		w.table.Do(func(ipvs.Backend) { _ = checkpoint.SetProgrammed(w.cfg.RunDir, programmed) })
	}
}

// Housekeep does the periodic work.
func (w *worker) Housekeep() {
	if w.sync != nil {
		w.sync.Housekeep()
	}
	w.watchKeepalived()
	w.syncSuspended(w.loop.Step)
	w.saveCheckpoint()
	w.vips.findMissing()
	w.housekeepPath()
	if w.fitness.sent == nil {
		w.tellFitness()
	}
	w.housekeepBGP()
}
