package workers

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/agent/internal/local"
	"quorate/api"
	"quorate/cluster/rollout"
	"quorate/internal/base/pulse"
	"quorate/node"
	"quorate/node/host/supervisor"
)

// Names of the workers.
const (
	VRRP    = "vrrp"
	Checker = "checker"
)

// Conn is the connection to a worker.
type Conn interface {
	Send(supervisor.Message) error
	Recv(context.Context) (supervisor.Message, error)
}

// Set holds the workers that run on this host.
type Set struct {
	self     *local.Self
	confined bool // this process is not root, but the workers are
	all      []*worker

	mu           sync.Mutex     // also guards the state of each worker
	generation   int64          // what the workers should run; 0 if nothing
	repairs      map[string]int // by kind of object; replaced on change, because statuses share it
	released     map[string]int // connections by result; likewise
	repaired     time.Time      // time of the last repair
	repairEvents []string       // event kinds that reported repairs
}

// New returns the Set of the workers whose connection is not nil.
func New(self *local.Self, vrrp, checker Conn, confined bool) *Set {
	s := &Set{self: self, confined: confined}
	for _, w := range []*worker{{name: VRRP, conn: vrrp}, {name: Checker, conn: checker}} {
		if c, ok := w.conn.(*supervisor.Conn); w.conn != nil && (!ok || c != nil) {
			s.all = append(s.all, w)
		}
	}
	return s
}

func (s *Set) find(name string) *worker {
	for _, w := range s.all {
		if w.name == name {
			return w
		}
	}
	return nil
}

// Has reports whether the named worker runs on this host.
func (s *Set) Has(name string) bool { return s.find(name) != nil }

// Send queues a message for the named worker. It does nothing if that worker does not run here.
func (s *Set) Send(name string, m supervisor.Message) error {
	w := s.find(name)
	if w == nil {
		return nil
	}
	m.Worker = name
	return w.conn.Send(m)
}

// NotifyVRRP sends the vrrp worker a message that restricts or allows ownership, and logs a
// failure.
func (s *Set) NotifyVRRP(m supervisor.Message) {
	if err := s.Send(VRRP, m); err != nil {
		s.self.Log.Warn("cannot send a lease or connection sync update to "+
			"the vrrp worker", "worker", VRRP, "error", err)
	}
}

// Handler processes a message from the named worker.
type Handler func(ctx context.Context, name string, m supervisor.Message)

// Run passes the workers' messages, except answers to queries, to handle until ctx ends.
func (s *Set) Run(ctx context.Context, handle Handler) {
	var wg sync.WaitGroup
	for _, w := range s.all {
		wg.Go(func() { s.run(ctx, w, handle) })
	}
	wg.Wait()
}

// drainTime is how long queued messages are still read at shutdown. They report how the instances
// ended.
const drainTime = 50 * time.Millisecond

// run reads from one worker. The connection outlives the worker's process, so an error is final.
func (s *Set) run(ctx context.Context, w *worker, handle Handler) {
	// The worker may have started first. The handshake makes it repeat its status.
	if err := w.conn.Send(supervisor.Message{Kind: supervisor.KindHello, Worker: "cluster",
		PID: os.Getpid()}); err != nil {
		s.self.Log.Warn("cannot ask a worker process for its status", "worker", w.name, "error", err)
	}
	s.apply(w)
	if err := s.listen(ctx, w, handle); ctx.Err() == nil {
		s.self.Log.Error("lost the connection to a worker", "worker", w.name, "error", err)
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainTime)
	defer cancel()
	_ = s.listen(ctx, w, handle)
}

func (s *Set) listen(ctx context.Context, w *worker, handle Handler) error {
	for {
		m, err := w.conn.Recv(ctx)
		if err != nil {
			return err
		}
		if m.Kind == supervisor.KindAnswer {
			w.asker.Take(m)
		} else {
			handle(ctx, w.name, m)
		}
	}
}

// Update is the state of a worker after a message.
type Update struct {
	Complete  bool                  // the message completed a status report
	Instances []node.InstanceStatus // from the last complete report
	Applied   int64                 // the generation that the worker runs
}

// Observe records what a message says about the named worker.
func (s *Set) Observe(name string, m supervisor.Message) Update {
	w := s.find(name)
	s.mu.Lock()
	oldErr := w.err
	death := m.Entry != nil && m.Entry.Event == node.EventWorkerDied // no sign of life: the watchdog may have sent it
	complete := !death && w.observe(m, s.self.Now())
	u := Update{Complete: complete, Instances: w.report.Instances, Applied: w.applied}
	s.mu.Unlock()
	switch {
	case m.Kind == supervisor.KindHello:
		s.self.Log.Info("worker started", "worker", name, "pid", m.PID)
		s.apply(w)
	case m.Kind == supervisor.KindEntry && m.Entry != nil:
		e := *m.Entry
		e.Node = cmp.Or(e.Node, s.self.Name())
		s.countRepair(e)
		s.countReleased(e)
		if e.Event == node.EventConfigApplied && !e.First && e.Generation > 0 {
			if local, _ := s.self.Gens.LocalConfig(); local != nil {
				e.Facts.Case = node.CaseLocal
			} else if g, err := s.self.Gens.Head(e.Generation); err == nil {
				e.Facts.Restores = rollout.Restores(g)
			}
		}
		s.self.Journal.Add(e)
	case m.Kind == supervisor.KindApplied && m.Error != "" && m.Error != oldErr:
		s.self.Log.Error("worker cannot run a generation", "worker", name, "generation", m.Generation,
			"error", m.Error)
	}
	return u
}

// SetGeneration sets the generation that the workers should run. It sends nothing.
func (s *Set) SetGeneration(n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.generation = n
}

// Apply asks all workers to run the generation.
func (s *Set) Apply() {
	for _, w := range s.all {
		s.apply(w)
	}
}

// AwaitReports waits until each worker has sent a status, but not for one that is hung.
func (s *Set) AwaitReports(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, aliveFor)
	defer cancel()
	for missing := true; missing && pulse.Sleep(ctx, 10*time.Millisecond); {
		s.mu.Lock()
		missing = slices.ContainsFunc(s.all, func(w *worker) bool { return !w.reported })
		s.mu.Unlock()
	}
}

// reloadTimeout is ample for parsing the largest configuration.
const reloadTimeout = 20 * time.Second

// Reload makes the workers read their configuration again, and waits until the live ones run it.
func (s *Set) Reload(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, reloadTimeout)
	defer cancel()
	state := func(w *worker) (int, api.WorkerStatus) {
		s.mu.Lock()
		defer s.mu.Unlock()
		return w.acks, w.status(s.self.Now())
	}
	for _, w := range s.all {
		before, st := state(w)
		if s.sendApply(w, true); !st.Alive { // its successor reads the disk
			continue
		}
		for acks := before; acks == before; acks, st = state(w) {
			if !pulse.Sleep(ctx, 10*time.Millisecond) {
				return fmt.Errorf("the %s worker did not apply the configuration within %v", w.name, reloadTimeout)
			}
		}
		if st.Error != "" {
			return fmt.Errorf("the %s worker rejected the configuration: %s", w.name, st.Error)
		}
	}
	return nil
}

func (s *Set) apply(w *worker) { s.sendApply(w, false) }

// sendApply does nothing before the first generation, unless force is set.
func (s *Set) sendApply(w *worker, force bool) {
	s.mu.Lock()
	n := s.generation
	w.asked = s.self.Now()
	s.mu.Unlock()
	if n == 0 && !force {
		return
	}
	if err := w.conn.Send(supervisor.Message{Kind: supervisor.KindApply, Worker: w.name,
		Generation: n}); err != nil {
		s.self.Log.Warn("cannot send a generation to a worker; retrying", "worker", w.name,
			"generation", n, "error", err)
	}
}

// retryRefused is when a worker is asked again to run a generation that it refused. The cause, such
// as a missing interface, may have been fixed, and pushing the same file again has no effect.
const retryRefused = 30 * time.Second

// Retry repeats Apply for workers that do not run the generation. A full queue drops messages.
func (s *Set) Retry() {
	s.mu.Lock()
	var late []*worker
	for _, w := range s.all {
		if s.generation > 0 && w.applied != s.generation && (w.failed != s.generation ||
			s.self.Now().Sub(w.asked) >= retryRefused) {
			late = append(late, w)
		}
	}
	s.mu.Unlock()
	for _, w := range late {
		s.apply(w)
	}
}

// Instances returns the instances in the named worker's last report, and whether it is alive.
func (s *Set) Instances(name string) (list []node.InstanceStatus, alive bool) {
	w := s.find(name)
	if w == nil {
		return nil, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return w.report.Instances, w.status(s.self.Now()).Alive
}

// Describe fills in the workers' part of a status.
func (s *Set) Describe(st *api.NodeStatus) {
	s.mu.Lock()
	defer s.mu.Unlock()
	st.Repairs, st.Released, st.Conditions = s.repairs, s.released, s.repairConditions(st.Time)
	for _, w := range s.all {
		st.Workers = append(st.Workers, w.status(st.Time))
		st.Instances = append(st.Instances, w.report.Instances...)
		if w.name == Checker {
			st.Services, st.Counts, st.BGP = w.report.Services, w.report.Counts, w.report.BGP
			st.Probes, st.Drains = w.report.Probes, w.report.Drains
		}
		st.Conditions = append(st.Conditions, w.report.Conditions...)
		st.Heard = append(st.Heard, w.report.Heard...)
		st.Trackers = append(st.Trackers, w.report.Trackers...)
	}
}

func (s *Set) countReleased(e node.Entry) {
	if e.Event != node.EventClientsReleased {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	sums := map[string]int{"released": e.Facts.Released, "unanswered": e.Facts.Unanswered, "over_limit": e.Facts.OverLimit}
	for result, n := range s.released {
		sums[result] += n
	}
	s.released = sums
}

// countRepair counts an entry that reports a reverted change on this host.
func (s *Set) countRepair(e node.Entry) {
	if e.Repaired == "" {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.all {
		if slices.ContainsFunc(w.report.Conditions,
			func(c node.Condition) bool { return c.Kind == node.EventVRRPOtherDaemon }) {
			return // the other VRRP daemon, which status already names, made the change as it stopped
		}
	}
	s.repairs = maps.Clone(s.repairs)
	if s.repairs == nil {
		s.repairs = map[string]int{}
	}
	s.repairs[e.Repaired]++
	s.repaired = s.self.Now()
	if !slices.Contains(s.repairEvents, string(e.Event)) {
		s.repairEvents = append(s.repairEvents, string(e.Event))
	}
}

// repairsShownFor is how long status mentions repairs.
const repairsShownFor = time.Hour

// repairConditions returns a remark about recent repairs. s.mu must be held.
func (s *Set) repairConditions(now time.Time) []node.Condition {
	if len(s.repairs) == 0 || now.Sub(s.repaired) > repairsShownFor {
		return nil
	}
	var kinds []string
	for _, k := range slices.Sorted(maps.Keys(s.repairs)) {
		kinds = append(kinds, api.Plural(s.repairs[k], k+" change"))
	}
	return []node.Condition{{Kind: node.EventHostRepaired, Remark: true, Since: s.repaired,
		Text: "clusterd reverted changes made by another program (" +
			strings.Join(kinds, ", ") +
			"), most recently at " + s.repaired.UTC().Format("15:04 UTC"),
		Todo: fmt.Sprintf("find that program; to list its changes, run clusterctl events | grep -E %s",
			shellescape.Quote(strings.Join(s.repairEvents, "|")))}}
}
