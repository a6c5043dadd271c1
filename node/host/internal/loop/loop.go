package loop

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"quorate/cluster"
	"quorate/config"
	"quorate/internal/base/procs"
	"quorate/internal/program/dropin"
	"quorate/internal/program/scriptpolicy"
	"quorate/ipvs"
	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/generations"
	"quorate/node/host/internal/peak"
	"quorate/node/host/internal/query"
	"quorate/node/host/internal/report"
	"quorate/node/host/supervisor"
)

// Machine is the state machine that a Loop drives: node.Elector or node.Services.
type Machine interface {
	Step(now time.Duration, ev node.Event)
	Ready() []node.Action
	Deadline() (time.Duration, bool)
}

// Handler is the part in which the workers differ. The event loop calls every method but Message.
type Handler interface {
	// Start runs before the first action. ctx ends after the last one, and wg is then awaited.
	Start(ctx context.Context, wg *sync.WaitGroup) error
	// Validate may reject a reload.
	Validate(current, next *config.Config) error
	// Configure receives a configuration before the machine does.
	Configure(c *config.Config)
	// Act performs an action other than node.Report.
	Act(a node.Action)
	// Reported follows each node.Report.
	Reported(e node.Entry)
	// AfterStep follows the actions of each step.
	AfterStep()
	// Input handles a posted value that is neither an event nor a function.
	Input(v any)
	// Message handles a message that the Loop does not. It runs in the receiving goroutine.
	Message(m supervisor.Message)
	// BeforeTick reads pending input before a deadline is served.
	BeforeTick()
	// Housekeep runs every second.
	Housekeep()
	// Status returns the worker-specific part of the status.
	Status() supervisor.Status
	// Conditions returns the machine's conditions.
	Conditions(now time.Duration) []node.Condition
	// Stopping precedes the machine's node.Shutdown, and Stopped follows its last action.
	Stopping()
	Stopped()
}

// Config holds what both workers need. See host.VRRPConfig for the fields without a comment.
type Config struct {
	Name        string // "vrrp" or "checker"
	Node        string
	Log         *slog.Logger // must not block
	Load        func() (*config.Config, int64, error)
	Parse       func(cluster.Generation) (*config.Config, error) // parses a stored generation
	Reload      <-chan struct{}
	Conn        *supervisor.Conn
	Generations *generations.Dir
	RunDir      string
	OpenIPVS    func(*slog.Logger) (ipvs.Backend, error)
	Forced      bool
	Keep        bool
	GCPercent   int
	Procs       *procs.Governor

	Standalone bool   // Conn serves only to report and to answer queries
	OwnsIPVS   bool   // a reload may not change net_namespace_ipvs either
	FreeMemory func() // returns memory to the OS after a reload; nil: debug.FreeOSMemory
}

// Clustered reports whether the director is a member of a cluster.
func (c *Config) Clustered() bool { return c.Conn != nil && !c.Standalone }

// Policy returns the script policy, which is nil without a cluster.
func (c *Config) Policy() *scriptpolicy.Policy {
	if c.Generations == nil {
		return nil
	}
	return c.Generations.Policy
}

const (
	statusEvery    = 5 * time.Second
	statusCoalesce = 50 * time.Millisecond
	housekeeping   = time.Second
	releaseDelay   = 2 * time.Second // see releaseMemory
	drainLimit     = 256             // inputs handled by one Drain
	inboxSize      = 512
)

// Loop is a worker's event loop. Post, Do, PostError, ErrorSink, Context, Done and Queries are safe in any
// goroutine. The other methods belong to the loop itself, or to the time before Run.
type Loop struct {
	cfg     Config
	machine Machine
	handler Handler
	report  *report.Reporter
	queries *query.Server
	loader  *loader
	inbox   chan any
	ctx     context.Context
	cancel  context.CancelFunc
	ended   chan struct{}

	current       *config.Config
	generation    int64
	namespace     string               // net_namespace at startup
	ipvsNamespace config.Value[string] // net_namespace_ipvs at startup
	loadError     string               // why the last reload of a standalone director failed
	unsentAck     *supervisor.Message  // a KindApplied that did not fit into the queue
	releaseAt     time.Time            // see releaseMemory

	observed     bool      // see Observed
	dirty        bool      // the status has changed
	statusPeriod time.Time // the period of statusEvery at the last housekeeping
	certificate  clientCertificate
	statuses     chan func() []supervisor.Message

	alarm      *clock.Alarm // the machine's deadline
	house      *clock.Alarm // housekeeping
	urgent     bool         // timers are too short to share one CPU with other goroutines
	lateAfter  time.Duration
	lateWarned time.Time
	lateness   peak.Window
	sched      scheduling
	rtWatched  bool // SIGXCPU is being handled
}

// New returns a Loop that is ready to Run.
func New(cfg Config, m Machine, h Handler) *Loop {
	l := &Loop{cfg: cfg, machine: m, handler: h, lateAfter: defaultLateAfter,
		report: report.New(cfg.Log, cfg.Node, cfg.Name, cfg.Conn), loader: newLoader(cfg),
		inbox: make(chan any, inboxSize), ended: make(chan struct{}),
		statuses: make(chan func() []supervisor.Message, 1)}
	l.observed = cfg.Conn != nil && !supervisor.Unobserved()
	l.ctx, l.cancel = context.WithCancel(context.Background())
	l.queries = query.NewServer(l.ctx, cfg.Log, cfg.Conn, cfg.Name, cfg.Policy())
	return l
}

// Context ends after the machine's last action, which is later than the context of Run.
func (l *Loop) Context() context.Context { return l.ctx }

// Done is closed when the loop no longer reads its inbox.
func (l *Loop) Done() <-chan struct{} { return l.ended }

// Observed reports whether a cluster worker reads this worker's messages. Until one starts on a
// standalone director, only events are sent, and they wait in the socket's queue.
func (l *Loop) Observed() bool { return l.observed }

// Reporter returns the worker's Reporter.
func (l *Loop) Reporter() *report.Reporter { return l.report }

// Queries returns the Server that replies to the cluster worker.
func (l *Loop) Queries() *query.Server { return l.queries }

// Post queues an input: a node.Event for the machine, a func() to call, or a value for Handler.Input.
// It blocks while the inbox is full, unless the loop has ended.
func (l *Loop) Post(v any) {
	select {
	case l.inbox <- v:
	case <-l.ended:
	}
}

// Do runs f in the event loop, without waiting for it.
func (l *Loop) Do(f func()) { l.Post(f) }

// PostError reports a host error, or its recovery, from another goroutine.
func (l *Loop) PostError(key string, err error) { l.Do(func() { l.report.SetError(key, err) }) }

// ErrorSink returns a function that reports host errors from one other goroutine. Repeated errors do
// not wake the loop.
func (l *Loop) ErrorSink() func(key string, err error) {
	last := map[string]string{}
	return func(key string, err error) {
		text := ""
		if err != nil {
			text = err.Error()
		}
		if last[key] != text {
			last[key] = text
			l.PostError(key, err)
		}
	}
}

// Run drives the machine until ctx ends. It returns an error only if the worker cannot start.
func (l *Loop) Run(ctx context.Context) error {
	bg, cancel := l.ctx, l.cancel
	defer cancel()
	var err error
	if l.alarm, err = clock.NewAlarm(); err != nil {
		return err
	}
	defer l.alarm.Close()
	if l.house, err = clock.NewAlarm(); err != nil {
		return err
	}
	defer l.house.Close()
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel() // runs before wg.Wait
	if err := l.handler.Start(bg, &wg); err != nil {
		return err
	}
	death, died := supervisor.PredecessorDied(l.cfg.Name) // before Crashes forgets the count
	if l.observed {
		l.cfg.Conn.Drain()
		if err := l.cfg.Conn.Send(supervisor.Message{Kind: supervisor.KindHello, Worker: l.cfg.Name,
			PID: os.Getpid(), Crashes: supervisor.Crashes(), Flows: &supervisor.Flows{}}); err != nil {
			l.cfg.Log.Warn("the cluster worker is not reading messages", "error", err)
		}
	}
	if l.cfg.Conn != nil {
		go l.queries.Run() // not awaited, like the loader
		wg.Go(func() { l.listen(bg) })
		wg.Go(func() { l.sendStatuses(bg) })
	}
	go l.loader.run(bg) // not awaited: it may hang on a disk

	if died {
		l.report.Event(death)
	}
	if err := l.Begin(); err != nil {
		close(l.ended)
		return err
	}
	life, err := supervisor.OpenLifeline()
	if err != nil {
		l.cfg.Log.Warn("cannot notify the supervisor that this worker is ready", "error", err)
	}
	defer life.Close()
	l.loop(ctx, life)
	close(l.ended)
	if l.cfg.Keep {
		l.cfg.Log.Warn("Stopping, but leaving the kernel state in place because clusterd was started with -V or -I")
	} else {
		l.handler.Stopping()
		l.Step(node.Shutdown{})
	}
	l.handler.Stopped()
	if l.observed {
		_ = l.cfg.Conn.SendStatus(l.snapshot()()) // best effort
	}
	return nil
}

// Step gives the machine one event and performs the resulting actions.
func (l *Loop) Step(ev node.Event) {
	l.machine.Step(clock.Instant(), ev)
	l.Flush()
}

// Flush performs the machine's pending actions.
func (l *Loop) Flush() {
	for _, a := range l.machine.Ready() {
		if r, ok := a.(node.Report); ok {
			l.report.Event(r.Entry)
			l.dirty = true
			l.cfg.Procs.Busy()
			l.handler.Reported(r.Entry)
			continue
		}
		l.handler.Act(a)
	}
	l.handler.AfterStep()
}

func (l *Loop) input(v any) {
	switch v := v.(type) {
	case node.Event:
		l.Step(v)
	case func():
		v()
	default:
		l.handler.Input(v)
	}
}

// Drain handles the inputs that are already queued, up to a limit.
func (l *Loop) Drain() {
	for range drainLimit {
		select {
		case v := <-l.inbox:
			l.input(v)
		default:
			return
		}
	}
}

func (l *Loop) loop(ctx context.Context, life *supervisor.Lifeline) {
	l.house.SetPulse(l.housekeepingEvery())
	var soon <-chan time.Time
	for ctx.Err() == nil { // cancellation takes precedence over other inputs
		due, timed := l.machine.Deadline()
		if timed {
			l.alarm.Set(due)
		}
		if l.dirty && soon == nil {
			soon = time.After(statusCoalesce)
		}
		select {
		case <-ctx.Done():
			return
		case v := <-l.inbox:
			if timed { // after a stall, an advert may arrive first and replace the overdue deadline
				l.noteLateness(due)
			}
			l.input(v)
		case <-l.alarm.C:
			if at, ok := l.machine.Deadline(); ok && l.alarm.Rang() {
				l.tick(at)
			}
		case got := <-l.loader.out:
			l.apply(got)
		case <-l.cfg.Reload:
			l.loader.ask(request{})
		case <-l.house.C:
			if l.house.Rang() {
				l.house.SetPulse(l.housekeepingEvery())
				life.Beat()
				l.housekeep()
			}
		case <-soon:
			soon, l.dirty = nil, false
			l.sendStatus()
		}
	}
}

// resting reports whether the worker minimizes its idle cost. A host may run hundreds of daemons under the name
// keepalived, which rest while nobody reads their status.
func (l *Loop) resting() bool { return dropin.Current().AsKeepalived() && !l.observed && !l.urgent }

// housekeepingEvery returns the time between two calls of housekeep.
func (l *Loop) housekeepingEvery() time.Duration {
	if l.resting() && l.releaseAt.IsZero() {
		return supervisor.RestingBeat
	}
	return housekeeping
}

// housekeep does all periodic work in one wake-up.
func (l *Loop) housekeep() {
	if l.urgent {
		l.cfg.Procs.Busy()
	}
	l.cfg.Procs.Look()
	l.releaseMemory()
	if l.observed {
		l.resendAck()
		_ = l.cfg.Conn.SendAlive(l.cfg.Name) // repeated in a second
	}
	l.handler.Housekeep()
	period := time.Now().Round(housekeeping).Truncate(statusEvery)
	if !period.Equal(l.statusPeriod) && !l.dirty {
		l.sendStatus()
	} else if l.report.Changed(l.conditions()) {
		l.dirty = true
	}
	l.statusPeriod = period
}

// tick serves a deadline. If it is late, queued input is handled first, so that a stalled process
// does not mistake its own delay for silent peers.
func (l *Loop) tick(at time.Duration) {
	late := l.noteLateness(at)
	l.handler.BeforeTick()
	if late > 5*time.Millisecond {
		l.Drain()
	}
	if late > l.lateAfter && time.Since(l.lateWarned) > time.Second {
		l.lateWarned = time.Now()
		l.cfg.Log.Warn(fmt.Sprintf("A thread timer expired %.3f seconds ago", late.Seconds()), "late", late)
	}
	l.Step(node.Tick{})
}

// noteLateness records and returns by how much a deadline has passed.
func (l *Loop) noteLateness(due time.Duration) time.Duration {
	now := clock.Instant()
	l.lateness.Add(now, now-due)
	return now - due
}

// defaultLateAfter is the timer delay that is worth a warning, unless the advert interval is shorter.
const defaultLateAfter = 100 * time.Millisecond

// AdaptTimers tunes the loop to the advert intervals and BFD sessions of a configuration.
func (l *Loop) AdaptTimers(c *config.Config) {
	l.lateAfter = ShortestInterval(c, defaultLateAfter)
	l.urgent = ShortestInterval(c, time.Second) < time.Second || len(c.BFDs) > 0 || c.Cluster.BGP != nil
}

// ShortestInterval returns the shortest advert interval of a configuration, capped at most.
func ShortestInterval(c *config.Config, most time.Duration) time.Duration {
	for _, i := range c.Instances {
		most = min(most, i.AdvertInt.V)
	}
	return most
}
