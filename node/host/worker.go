package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"quorate/cluster"
	"quorate/config"
	"quorate/internal/procs"
	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/frame"
	"quorate/node/host/generations"
	"quorate/node/host/supervisor"
)

// machine is what a worker drives: node.Elector or node.Services.
type machine interface {
	Step(now time.Duration, ev node.Event)
	Ready() []node.Action
	Deadline() (time.Duration, bool)
}

const (
	statusEvery    = 5 * time.Second
	statusCoalesce = 50 * time.Millisecond
	housekeeping   = time.Second
	memoryRest     = 2 * time.Second // see saveMemory
	drainLimit     = 256             // inputs taken before a late Tick
	inboxSize      = 512
)

// role is what the vrrp worker (elector) and the checker worker (services) do each in their own
// way. The event loop calls all of it.
type role interface {
	setUp(bg context.Context, wg *sync.WaitGroup) error // before the first action; bg ends after the last
	refuse(old, next *config.Config) error              // old is nil at the start
	adopt(c *config.Config)                             // before the machine sees it
	act(a node.Action)
	heed(en node.Entry)                       // what the machine reports
	after()                                   // a step of the machine and its actions
	news(v any)                               // what is in the inbox and no node.Event
	fetch()                                   // what has arrived, before a deadline is served
	every()                                   // second: housekeeping
	status() supervisor.Status                // without what all workers have
	wrong(now time.Duration) []node.Condition // the machine's
	greeted()                                 // the cluster worker has started anew
	ending()                                  // before the machine's Shutdown
	stopped()                                 // after its last actions
}

// idle is what a role need not have.
type idle struct{}

func (idle) refuse(_, _ *config.Config) error { return nil }
func (idle) heed(node.Entry)                  {}
func (idle) fetch()                           {}
func (idle) greeted()                         {}

// worker is what both workers have in common: one goroutine owns the machine, takes inputs from
// channels, and carries out actions in order. Nothing in it waits for a disk, a script, a peer or a
// log.
type worker struct {
	reporter
	m      machine
	load   func() (*config.Config, int64, error)
	reload <-chan struct{}
	gens   *generations.Dir
	parse  func(cluster.Generation) (*config.Config, error)
	ahead  atomic.Pointer[staged] // until it runs
	orders func() []any           // reads them when they have changed, or asks the loop to; for the inbox
	inbox  chan any               // node.Event or a role's own news
	role   role

	bg        context.Context // ends when the last action is carried out
	ended     chan struct{}   // closed when nothing takes from inbox any more
	current   *config.Config
	namespace string // net_namespace of the configuration this worker was started with
	// ipvsNamespace is net_namespace_ipvs of that.
	ipvsNamespace config.Value[string]
	keep          bool // at the end nothing is taken out of the kernel
	forced        bool // -s was given, and counts whatever the configuration says
	generation    int64
	owed          *supervisor.Message // a KindApplied that did not fit into the queue
	dirty         bool                // status changed
	alarm         *clock.Alarm        // of the machine's deadline
	house         *clock.Alarm        // of housekeeping
	procs         *procs.Governor
	urgent        bool // its timers are too short to share one processor with other goroutines
	late          time.Time
	lateness      lateness
	lateAfter     time.Duration // instead of the constant
	sched         scheduling
	rtWatched     bool // SIGXCPU is listened for
	gcPercent     int  // VRRPConfig.GCPercent
	rested        time.Time
	statusPeriod  time.Time // of statusEvery, at the last housekeeping
	statuses      chan []func() []supervisor.Message
	loader        loader
	question      gathering   // listen's
	cards         frame.Cards // likewise
	questions     chan supervisor.Question
	pings         atomic.Int32
}

// post puts something into the inbox; it gives up when the worker ends.
func (w *worker) post(v any) {
	select {
	case w.inbox <- v:
	case <-w.ended:
	}
}

// run owns the machine until ctx ends.
func (w *worker) run(ctx context.Context) error {
	// What serves the machine lives until its last action is carried out, beyond ctx.
	bg, cancel := context.WithCancel(context.WithoutCancel(ctx))
	w.bg, w.ended = bg, make(chan struct{})
	var err error
	if w.alarm, err = clock.NewAlarm(); err != nil {
		cancel()
		return err
	}
	defer w.alarm.Close()
	if w.house, err = clock.NewAlarm(); err != nil {
		cancel()
		return err
	}
	defer w.house.Close()
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	if err := w.role.setUp(bg, &wg); err != nil {
		return err
	}
	w.statuses = make(chan []func() []supervisor.Message, 1)
	w.loader = loader{w: w, kick: make(chan struct{}, 1), out: make(chan loaded)}
	if w.conn != nil {
		w.conn.Drain()
		if err := w.conn.Send(supervisor.Message{Kind: supervisor.KindHello, Worker: w.worker,
			PID: os.Getpid(), Flows: &supervisor.Flows{}}); err != nil {
			w.log.Warn("the cluster worker is not reading messages", "error", err)
		}
		w.questions = make(chan supervisor.Question, maxWaiting)
		go w.answerQuestions(bg) // not waited for, like the loader
		wg.Go(func() { w.listen(bg) })
		wg.Go(func() { w.sendStatuses(bg) })
	}
	go w.loader.run(bg) // not waited for: it may hang on a disk

	if e, ok := supervisor.PredecessorDied(w.worker); ok {
		w.Report(e)
	}
	if err := w.begin(); err != nil {
		close(w.ended)
		return err
	}
	life, err := supervisor.OpenLifeline()
	if err != nil {
		w.log.Warn("cannot notify the supervisor that this worker is ready", "error", err)
	}
	defer life.Close()
	w.loop(ctx, life)
	close(w.ended)
	if w.keep {
		w.log.Warn("Stopping, leaving the kernel state in place (-V, -I)")
	} else {
		w.role.ending()
		w.step(node.Shutdown{})
	}
	w.role.stopped()
	if w.conn != nil {
		_ = w.conn.SendStatus(w.snapshot()()) // a last word; nobody may be there to hear it
	}
	return nil
}

// begin runs the configuration this director has. In a cluster a director without one, or with one
// it cannot read, waits for the next generation; standalone it cannot work.
func (w *worker) begin() error {
	cfg, gen, err := w.load()
	if cfg != nil {
		w.namespace, w.ipvsNamespace = cfg.Global.NetNamespace.V, cfg.Global.NetNamespaceIPVS
		if err != nil {
			w.Report(node.Entry{Event: node.EventConfigFailed, Detail: err.Error(), Warn: true})
		}
		w.configure(cfg, gen)
		return nil
	}
	if err == nil {
		err = errors.New("no configuration")
	}
	if w.conn == nil {
		return fmt.Errorf("configuration: %w", err)
	}
	if errors.Is(err, generations.ErrNone) {
		w.log.Info("there is no generation on this director yet; waiting for the first configuration")
	} else {
		w.failed(0, err)
	}
	w.use(node.Configure{Config: &config.Config{}, None: true})
	return nil
}

func (w *worker) configure(cfg *config.Config, gen int64) {
	w.use(node.Configure{Config: cfg, Generation: gen})
}

func (w *worker) use(c node.Configure) {
	cfg, gen := c.Config, c.Generation
	w.role.adopt(cfg)
	w.current, w.generation = cfg, gen
	w.step(c)
	w.dirty = true
	if gen > 0 {
		w.applied(supervisor.Message{Generation: gen})
	}
	w.rested = time.Now().Add(memoryRest)
}

// saveMemory gives back what reading a large file has taken, which is twice what stays of it. It
// comes a while later: what the machine does with a new configuration needs memory itself.
func (w *worker) saveMemory() {
	if w.rested.IsZero() || time.Now().Before(w.rested) {
		return
	}
	w.rested = time.Time{}
	if w.gcPercent != 0 {
		debug.SetGCPercent(w.gcPercent)
	}
	if w.worker == "checker" {
		go supervisor.GiveBack()
	} else if w.sched.used.RTPriority.V == 0 { // else no allocation may wait for it
		go debug.FreeOSMemory()
	}
}

func (w *worker) failed(gen int64, err error) {
	w.Report(node.Entry{Event: node.EventConfigFailed, Detail: err.Error(), Warn: true})
	w.applied(supervisor.Message{Generation: gen, Error: err.Error()})
}

// applied answers an apply; an answer that does not fit is sent again.
func (w *worker) applied(m supervisor.Message) {
	if w.conn == nil {
		return
	}
	m.Kind, m.Worker, m.PID = supervisor.KindApplied, w.worker, os.Getpid()
	if len(m.Error) > 8<<10 {
		m.Error = m.Error[:8<<10] + " …"
	}
	w.owed = &m
	w.settle()
}

func (w *worker) settle() {
	if w.owed != nil && !errors.Is(w.conn.Send(*w.owed), supervisor.ErrFull) {
		w.owed = nil
	}
}

// step gives the machine one input and carries out what follows.
func (w *worker) step(ev node.Event) {
	w.m.Step(clock.Instant(), ev)
	w.carryOut()
}

// carryOut does what the machine wants done.
func (w *worker) carryOut() {
	for _, a := range w.m.Ready() {
		if r, ok := a.(node.Report); ok {
			w.Report(r.Entry)
			w.dirty = true // whatever is worth a report is worth a status
			w.procs.Busy()
			w.role.heed(r.Entry)
			continue
		}
		w.role.act(a)
	}
	w.role.after()
}

func (w *worker) input(v any) {
	switch v := v.(type) {
	case node.Event:
		w.step(v)
	case overran:
		w.yield()
	case staged:
		w.step(v.event())
	case inLoop:
		v()
	case helloed:
		w.dirty = true
		if w.generation > 0 {
			w.applied(supervisor.Message{Generation: w.generation})
		}
		w.role.greeted()
	default:
		w.role.news(v)
	}
}

func (w *worker) loop(ctx context.Context, life *supervisor.Lifeline) {
	w.house.SetPulse(housekeeping)
	var soon <-chan time.Time
	for ctx.Err() == nil { // before whatever else is ready
		if at, ok := w.m.Deadline(); ok {
			w.alarm.Set(at)
		}
		if w.dirty && soon == nil {
			soon = time.After(statusCoalesce)
		}
		select {
		case <-ctx.Done():
			return
		case v := <-w.inbox:
			w.input(v)
		case <-w.alarm.C:
			if at, ok := w.m.Deadline(); ok && w.alarm.Rang() {
				w.tick(at)
			}
		case l := <-w.loader.out:
			w.take(l)
		case <-w.reload:
			w.loader.ask(request{})
		case <-w.house.C:
			if w.house.Rang() {
				w.house.SetPulse(housekeeping)
				life.Beat()
				w.keepHouse()
			}
		case <-soon:
			soon, w.dirty = nil, false
			w.sendStatus()
		}
	}
}

// keepHouse does all that is periodic, so that it costs one wake-up.
func (w *worker) keepHouse() {
	if w.urgent {
		w.procs.Busy()
	}
	w.procs.Look()
	w.saveMemory()
	if w.conn != nil {
		w.settle()
		_ = w.conn.SendAlive(w.worker) // the next one follows
	}
	w.role.every()
	period := time.Now().Round(housekeeping).Truncate(statusEvery)
	if !period.Equal(w.statusPeriod) && !w.dirty {
		w.sendStatus()
	} else if !sameConditions(w.known, w.role.wrong(clock.Instant())) {
		w.dirty = true
	}
	w.statusPeriod = period
}

// tick serves a deadline. When it is late, what has arrived meanwhile is looked at first: a
// process that was not scheduled must not conclude from its own sleep that the others were silent.
func (w *worker) tick(at time.Duration) {
	late := clock.Instant() - at
	w.role.fetch()
	w.lateness.note(at+late, late)
	if late > 5*time.Millisecond {
		for range drainLimit {
			select {
			case v := <-w.inbox:
				w.input(v)
				continue
			default:
			}
			break
		}
	}
	if late > cmp.Or(w.lateAfter, lateAfter) && time.Since(w.late) > time.Second {
		w.late = time.Now()
		w.log.Warn(fmt.Sprintf("A thread timer expired %.3f seconds ago", late.Seconds()), "late", late)
	}
	w.step(node.Tick{})
}

// take runs a configuration that was read in the background, or says why not; the old one then goes
// on.
func (w *worker) take(l loaded) {
	if l.err == nil && l.cfg != nil {
		l.err = w.refuseNamespace(l.cfg)
	}
	if l.err == nil && l.cfg != nil {
		l.err = w.role.refuse(w.current, l.cfg)
	}
	switch {
	case l.cfg == nil || l.err != nil && !l.usable:
		w.failed(l.gen, l.err)
		return
	case l.err != nil:
		w.Report(node.Entry{Event: node.EventConfigFailed, Detail: l.err.Error(), Warn: true})
	}
	w.configure(l.cfg, l.gen)
}

// snapshot takes the status now; the costly rest is left to the returned function.
func (w *worker) snapshot() func() []supervisor.Message {
	st := w.role.status()
	conditions := slices.Concat(w.role.wrong(clock.Instant()), w.Lasting())
	for i := range conditions {
		conditions[i].Since = clock.Wall(conditions[i].SinceAt)
		if at := conditions[i].LastAt; at != 0 {
			conditions[i].Last = clock.Wall(at)
		}
	}
	for i := range st.Instances {
		st.Instances[i].Since = clock.Wall(st.Instances[i].ChangedAt)
		if s := st.Instances[i].SplitBrain; s != nil {
			s.Ended = clock.Wall(s.EndedAt)
		}
		for k := range st.Instances[i].Later {
			st.Instances[i].Later[k].Since = clock.Wall(st.Instances[i].Later[k].SinceAt)
		}
	}
	for _, v := range st.Services {
		stamp(v.Servers)
	}
	for i := range st.Heard {
		st.Heard[i].First, st.Heard[i].Last = clock.Wall(st.Heard[i].FirstAt), clock.Wall(st.Heard[i].LastAt)
	}
	head := supervisor.Message{Worker: w.worker, PID: os.Getpid(), Generation: w.generation,
		Late: w.lateness.max(clock.Instant()), Spare: st.Spare, Keys: st.Keys, ARPs: st.ARPs,
		Counts:   st.Counts,
		Trackers: st.Trackers}
	return func() []supervisor.Message {
		return supervisor.SplitStatus(head, st.Instances, st.Services, conditions, st.Heard...)
	}
}

// stamp adds the wall clock's time.
func stamp(list []node.RealServerStatus) {
	for k := range list {
		if r := &list[k]; !r.Sorry {
			r.Since = clock.Wall(r.ChangedAt)
		}
	}
}

func (w *worker) sendStatus() {
	w.follow(w.role.wrong(clock.Instant()))
	if w.conn == nil {
		return
	}
	f := []func() []supervisor.Message{w.snapshot()}
	select {
	case w.statuses <- f:
	default:
		w.dirty = true // the sender is busy: again in a moment
	}
}

func (w *worker) sendStatuses(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case f := <-w.statuses:
			_ = w.conn.SendStatus(f[0]()) // dropped and counted when nobody reads; repeated in 5 s
		}
	}
}

// refuseNamespace refuses a configuration for another namespace than the one this worker is in
// (keepalived: not at a reload).
func (w *worker) refuseNamespace(next *config.Config) error {
	g := &next.Global
	if w.forced || g.NetNamespace.V == w.namespace &&
		(w.worker != "checker" || g.NetNamespaceIPVS == w.ipvsNamespace) {
		return nil
	}
	return fmt.Errorf("net_namespace and net_namespace_ipvs cannot change from %q to %q while clusterd "+
		"runs: restart it on this director to apply the change", w.namespace, g.NetNamespace.V)
}
