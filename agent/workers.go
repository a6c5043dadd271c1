package agent

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/api"
	"quorate/cluster/rollout"
	"quorate/node"
	"quorate/node/host"
	"quorate/node/host/supervisor"
)

const (
	// aliveFor is how long after its last message a worker counts as alive: workers give a sign of
	// life every second. A backup takes over after some 3.6 s, and the word of a hung owner must
	// not count beside the new one's.
	aliveFor = 3 * time.Second
	// aliveForOld is the same for a worker of an older version, which an upgrade has not replaced
	// yet: its status comes every 5 s.
	aliveForOld = 16 * time.Second
)

// workerState is what is known of one worker. Server.mu guards it.
type workerState struct {
	name    string
	conn    Worker
	pid     int
	seen    time.Time
	beats   bool // it gives signs of life
	applied int64
	failed  int64
	err     string
	asked   time.Time // when it was told last to run a generation
	parts   supervisor.Assembler
	report  supervisor.Status
	asker   host.Asker  // not under Server.mu
	starts  []time.Time // of processes after the first one, the last ones
}

func (w *workerState) status(now time.Time) api.WorkerStatus {
	again := 0
	for _, at := range w.starts {
		if now.Sub(at) < api.StartsSpan {
			again++
		}
	}
	keeps := aliveForOld
	if w.beats {
		keeps = aliveFor
	}
	return api.WorkerStatus{Restarts: again, Worker: w.name, PID: w.pid, Seen: w.seen, Applied: w.applied,
		Failed: w.failed, Error: w.err, Late: w.report.Late, Spare: w.report.Spare, Keys: w.report.Keys,
		ARPs:     w.report.ARPs,
		Reported: w.report.Generation,
		Alive:    !w.seen.IsZero() && now.Sub(w.seen) < keeps}
}

// lastWords is how long a worker is listened to after the end, for what it has said before.
const lastWords = 50 * time.Millisecond

// runWorker listens to one worker until ctx ends, and then takes what waits: how its instances
// ended. The pair outlives the worker's process, so another error is final.
func (s *Server) runWorker(ctx context.Context, w *workerState) {
	// It may have started before this one: it says again what it runs, and learns what it should.
	if err := w.conn.Send(supervisor.Message{Kind: supervisor.KindHello, Worker: "cluster",
		PID: os.Getpid()}); err != nil {
		s.self.Log.Warn("cannot send the handshake to a worker", "worker", w.name, "error", err)
	}
	s.tellWorker(w)
	if err := s.listen(ctx, w); ctx.Err() == nil {
		s.self.Log.Error("lost the connection to a worker", "worker", w.name, "error", err)
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastWords)
	defer cancel()
	_ = s.listen(ctx, w)
}

func (s *Server) listen(ctx context.Context, w *workerState) error {
	for {
		m, err := w.conn.Recv(ctx)
		if err != nil {
			return err
		}
		if m.Kind == supervisor.KindWitness && w.name == "vrrp" {
			go s.askWitnesses(ctx, w, m.Witness)
			continue
		}
		s.fromWorker(w, m)
	}
}

func (s *Server) fromWorker(w *workerState, m supervisor.Message) {
	switch vrrp := w.name == "vrrp"; {
	case m.Kind == supervisor.KindAnswer:
		w.asker.Take(m)
		return
	case m.Kind == supervisor.KindCaught && vrrp:
		s.flows.Ask(m.ID)
		return
	case m.Want != nil && vrrp:
		s.leases.Want(*m.Want)
		return
	case m.Kind == supervisor.KindHello && vrrp:
		s.leases.Begun()
	}
	if m.Flows != nil && w.name == "checker" {
		if m.Flows.Heard != nil {
			s.cfg.Procs.Busy()
		}
		s.flows.Hear(*m.Flows)
	}
	if m.Kind == supervisor.KindFlows {
		return
	}
	s.mu.Lock()
	was := w.err
	whole := w.note(m, s.self.Now())
	report, applied := w.report, w.applied
	s.mu.Unlock()
	if whole && len(report.Instances) > 0 {
		s.tellSources(report.Instances)
	}
	if w.name == "vrrp" {
		if applied > 0 && (m.Kind == supervisor.KindApplied || m.Kind == supervisor.KindStatus) {
			s.tellRuns(applied)
		}
		if whole || m.Kind == supervisor.KindAlive {
			s.tellOwned(report.Instances)
		}
	}
	switch {
	case m.Kind == supervisor.KindHello:
		s.self.Log.Info("worker started", "worker", w.name, "pid", m.PID)
		s.tellWorker(w)
		if w.name == "vrrp" {
			s.rollout(rollout.Restarted{})
		}
		s.streamTo(s.self.Members())
	case m.Kind == supervisor.KindState:
		if err := s.streams.Publish(m.Topic, m.Data); err != nil {
			s.self.Log.Debug("a worker published state that cannot be sent to the other directors",
				"worker", w.name, "error", err)
		}
	case m.Kind == supervisor.KindEntry && m.Entry != nil:
		e := *m.Entry
		if e.Node == "" {
			e.Node = s.self.Name()
		}
		s.countRepair(e)
		s.self.Journal.Add(e)
	case m.Kind == supervisor.KindApplied && m.Error != "" && m.Error != was:
		s.self.Log.Error("worker cannot run a generation", "worker", w.name, "generation", m.Generation, "error",
			m.Error)
	}
}

// note takes what a message says of the worker, and reports whether it completes a status. Server.mu is
// held.
func (w *workerState) note(m supervisor.Message, now time.Time) (whole bool) {
	w.seen = now
	another := m.PID != 0 && w.pid != 0 && m.PID != w.pid
	if another {
		w.starts = append(w.starts[max(0, len(w.starts)-api.MaxStarts+1):], now)
	}
	if another || m.Kind == supervisor.KindHello {
		// A new process: it runs what it finds on the disk and says so.
		w.applied, w.failed, w.err, w.parts = 0, 0, "", supervisor.Assembler{}
		w.beats = false
	}
	if m.PID != 0 {
		w.pid = m.PID
	}
	switch m.Kind {
	case supervisor.KindAlive:
		w.beats = true
	case supervisor.KindApplied:
		if m.Error != "" {
			w.failed, w.err = m.Generation, m.Error
			break
		}
		if w.applied = m.Generation; w.failed <= w.applied {
			w.failed, w.err = 0, ""
		}
	case supervisor.KindStatus:
		st, whole := w.parts.Add(m)
		if whole {
			w.report = st
			// heals a lost KindApplied; an old status must not take one back
			w.applied = max(w.applied, st.Generation)
		}
		return whole
	}
	return false
}

// countRepair counts what was put back on this host, by its kind.
func (s *Server) countRepair(e node.Entry) {
	if e.Repaired == "" {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.workers {
		if slices.ContainsFunc(w.report.Conditions,
			func(c node.Condition) bool { return c.Kind == node.EventVRRPOtherDaemon }) {
			return // it was that one, which status names, as it ended
		}
	}
	s.repairs = maps.Clone(s.repairs) // a status may have this one
	if s.repairs == nil {
		s.repairs = map[string]int{}
	}
	s.repairs[e.Repaired]++
	s.repaired = s.self.Now()
	if !slices.Contains(s.repairsIn, string(e.Event)) {
		s.repairsIn = append(s.repairsIn, string(e.Event))
	}
}

// repairsTold is how long a status goes on to mention repairs.
const repairsTold = time.Hour

// putBack tells of repairs, a remark: nothing is wrong any more. s.mu is held.
func (s *Server) putBack(now time.Time) []node.Condition {
	if len(s.repairs) == 0 || now.Sub(s.repaired) > repairsTold {
		return nil
	}
	var kinds []string
	for _, k := range slices.Sorted(maps.Keys(s.repairs)) {
		kinds = append(kinds, fmt.Sprintf("%s %d", k, s.repairs[k]))
	}
	return []node.Condition{{Kind: node.EventHostRepaired, Remark: true, Since: s.repaired,
		Text: "clusterd reverted changes made by another program (" +
			strings.Join(kinds, ", ") +
			"), most recently at " + s.repaired.UTC().Format("15:04 UTC"),
		Todo: fmt.Sprintf("clusterctl events | grep -E %s shows the changes; find the program that made them",
			shellescape.Quote(strings.Join(s.repairsIn, "|")))}}
}

// caughtUp is called when this director has the connections of the others for the first time.
func (s *Server) caughtUp() {
	f := s.flowStatus()
	s.self.Log.Info("initial connection sync is complete", "connections", f.Conns)
	s.self.Journal.Add(node.Entry{Time: s.self.Now(), Node: s.self.Name(), Event: node.EventFlowsCaught,
		Detail: fmt.Sprintf("initial connection sync is complete (%d connections)", f.Conns)})
}

// tellVRRP says whether the kernel has the connections that go through living owners.
func (s *Server) tellVRRP(m supervisor.Message) {
	w := s.workerFor["vrrp"]
	if w == nil {
		return
	}
	m.Worker = w.name
	if err := w.conn.Send(m); err != nil {
		s.self.Log.Warn("cannot tell a worker which VIPs it may own or must wait for", "worker", w.name, "error", err)
	}
}

// tellWorker asks a worker to run the generation that is active on this director's disk, and says
// what else it has to know.
func (s *Server) tellWorker(w *workerState) {
	s.mu.Lock()
	n := s.gen.Saved
	w.asked = s.self.Now()
	s.mu.Unlock()
	if n == 0 {
		return
	}
	if err := w.conn.Send(supervisor.Message{Kind: supervisor.KindApply, Worker: w.name,
		Generation: n}); err != nil {
		s.self.Log.Warn("cannot send a generation to a worker; retrying", "worker", w.name,
			"generation", n, "error", err)
	}
}

// refusedAgain is when a worker is asked anew to run what it has refused: somebody may have
// repaired the cause on this host, a missing interface for instance, and pushing the same file
// again changes nothing.
const refusedAgain = 30 * time.Second

// nudge repeats KindApply to workers that do not run the saved generation: the message may have
// been dropped because the worker's queue was full.
func (s *Server) nudge() {
	s.mu.Lock()
	var late []*workerState
	for _, w := range s.workers {
		if s.gen.Saved > 0 && w.applied != s.gen.Saved && (w.failed != s.gen.Saved ||
			s.self.Now().Sub(w.asked) >= refusedAgain) {
			late = append(late, w)
		}
	}
	s.mu.Unlock()
	for _, w := range late {
		s.tellWorker(w)
	}
}
