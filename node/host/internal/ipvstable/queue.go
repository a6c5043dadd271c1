package ipvstable

import (
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"quorate/internal/base/nowait"
	"quorate/ipvs"
	"quorate/ipvs/kernel"
	"quorate/node"
)

// Queue performs operations on the kernel's IPVS table in order and in the background, so that a slow
// kernel delays no probe result.
type Queue struct {
	cfg    Config
	tuning *tuning

	mu     sync.Mutex
	jobs   []job
	closed bool
	kick   chan struct{}
	done   chan struct{}
	b      ipvs.Backend // of the working goroutine

	lastScan       time.Time   // when an expiryScan began; used by the working goroutine only
	surveyed       bool        // the table has been read once; used by the working goroutine only
	hadConnections atomic.Bool // at that first reading
	meter          meter       // used by the working goroutine only
}

type job struct {
	run  func() node.Event // returns the event for the machine, or nil
	note bool              // see Note
}

// Config configures a Queue. Its functions are called from the queue's goroutine.
type Config struct {
	Log       *slog.Logger
	Open      func(*slog.Logger) (ipvs.Backend, error)
	Post      func(node.Event)            // receives results for the machine
	SetError  func(key string, err error) // receives host errors and their recovery
	RunDir    string                      // where changed settings are saved; empty: nowhere
	Namespace string                      // of IPVS; empty: the current one
	// HasSibling reports whether another quorate daemon may rely on the same sysctls. It may be nil.
	HasSibling func() bool
	// OtherRunDirs are those of the quorate daemons that run beside this one, or that it replaces.
	OtherRunDirs []string
}

// New starts a Queue.
func New(cfg Config) *Queue {
	q := &Queue{cfg: cfg, tuning: newTuning(cfg.Log, cfg.RunDir, cfg.Namespace),
		kick: make(chan struct{}, 1), done: make(chan struct{})}
	q.tuning.hasSibling = cfg.HasSibling
	q.tuning.readOthers(cfg.OtherRunDirs)
	go q.work()
	return q
}

// HadConnections reports whether the kernel had connections at the first Read.
func (q *Queue) HadConnections() bool { return q.hadConnections.Load() }

// Tuned reports whether a previous worker has left a sysctl changed. Call it before queueing jobs.
func (q *Queue) Tuned(sysctl string) bool { return q.tuning.holds(sysctl) }

// Read queues a read of the whole table.
func (q *Queue) Read() {
	q.call(func(b ipvs.Backend) (node.Event, error) {
		t, err := b.Table()
		ev := node.TableRead{Table: t}
		if err == nil && !q.surveyed {
			q.surveyed = true
			ev.HasConnections, ev.ExpiryFixed = q.tuning.hasConnections(), q.tuning.expiryFixed()
			q.hadConnections.Store(ev.HasConnections)
		}
		return ev, err
	})
}

// Apply queues changes.
func (q *Queue) Apply(ops []ipvs.Op) {
	q.call(func(b ipvs.Backend) (node.Event, error) { return q.apply(b, ops) })
}

// Count queues a node.CountTable action.
func (q *Queue) Count(a node.CountTable) {
	q.call(func(b ipvs.Backend) (node.Event, error) {
		n, there, err := b.Count(a.One)
		return node.TableCounted{IPv4: n, There: there}, err
	})
}

// Tune queues a node.TuneIPVS action.
func (q *Queue) Tune(a node.TuneIPVS) {
	q.call(func(b ipvs.Backend) (node.Event, error) {
		if slices.ContainsFunc(a.Sysctls, turnsExpiryOff) && q.tuning.expires() {
			time.Sleep(expiryScan - time.Since(q.lastScan)) // it would also drop the connections of the next removal
		}
		q.cfg.SetError("IPVS settings", q.tuning.apply(b, a))
		return nil, nil
	})
}

func turnsExpiryOff(s node.Sysctl) bool { return s.Name == expireNoDest && s.Want == "0" }

// IfExpiring queues a call of f, which happens only if the kernel then drops the connections of removed real servers.
func (q *Queue) IfExpiring(f func()) {
	q.Do(func(ipvs.Backend) {
		if q.tuning.expires() {
			f()
		}
	})
}

// Enforce queues a check of the sysctls that must have their value. It calls changed, in the queue's goroutine,
// after it has set one again.
func (q *Queue) Enforce(changed func()) {
	q.Do(func(ipvs.Backend) {
		if was, err := q.tuning.enforce(); was && err == nil {
			changed()
		}
	})
}

// Reorder queues a node.OrderDestinations action.
func (q *Queue) Reorder(want ipvs.Table) {
	q.call(func(b ipvs.Backend) (node.Event, error) { return q.reorder(b, want, q.tuning) })
}

// Do queues a call of f. Its argument is nil if IPVS cannot be opened.
func (q *Queue) Do(f func(ipvs.Backend)) {
	q.put(job{run: func() node.Event {
		_ = q.open()
		f(q.b)
		return nil
	}})
}

// Note queues a write that must precede later changes. Of consecutive notes, only the last is
// written.
func (q *Queue) Note(write func() error) {
	q.put(job{note: true, run: func() node.Event {
		q.cfg.SetError("checkpoint of services", write())
		return nil
	}})
}

// call queues a call of f with the open backend. The machine gets the event, or the failure.
func (q *Queue) call(f func(ipvs.Backend) (node.Event, error)) {
	q.put(job{run: func() node.Event {
		if err := q.open(); err != nil {
			return q.failed(err)
		}
		ev, err := f(q.b)
		if err != nil {
			return q.failed(err)
		}
		return ev
	}})
}

func (q *Queue) put(j job) {
	q.mu.Lock()
	if n := len(q.jobs); j.note && n > 0 && q.jobs[n-1].note {
		q.jobs[n-1] = j
	} else {
		q.jobs = append(q.jobs, j)
	}
	q.mu.Unlock()
	nowait.Signal(q.kick)
}

// Close waits up to limit for the queued jobs, and reports whether they finished.
func (q *Queue) Close(limit time.Duration) bool {
	q.mu.Lock()
	q.closed = true
	q.mu.Unlock()
	nowait.Signal(q.kick)
	select {
	case <-q.done:
		return true
	case <-time.After(limit):
		return false
	}
}

func (q *Queue) work() {
	defer close(q.done)
	for {
		q.mu.Lock()
		var j job
		some, closed := len(q.jobs) > 0, q.closed
		if some {
			j, q.jobs = q.jobs[0], q.jobs[1:]
		}
		q.mu.Unlock()
		switch {
		case some && closed:
			switch ev := j.run().(type) {
			case node.TableFailed:
				q.cfg.Log.Error("ipvs.error while stopping: " + ev.Err)
			case node.OpsRefused:
				q.cfg.Log.Error("ipvs.refused while stopping: " + ev.Refused.Error())
			}
		case some:
			if ev := j.run(); ev != nil {
				q.cfg.Post(ev)
			}
		case closed:
			q.drop()
			return
		default:
			<-q.kick
		}
	}
}

// open opens the backend unless it is open.
func (q *Queue) open() error {
	if q.b != nil {
		return nil
	}
	b, err := q.cfg.Open(q.cfg.Log)
	if err == nil {
		q.b = b
	}
	return err
}

func (q *Queue) apply(b ipvs.Backend, ops []ipvs.Op) (node.Event, error) {
	err := b.Apply(ops)
	if slices.ContainsFunc(ops, func(op ipvs.Op) bool {
		return op.Kind == ipvs.DeleteDestination || op.Kind == ipvs.DeleteService
	}) && q.tuning.expires() {
		q.lastScan = time.Now()
	}
	if errors.As(err, new(ipvs.Refused)) {
		return node.OpsFailed(err), nil
	}
	return nil, err
}

// failed closes the backend so that the next job reopens it, unless the kernel only refused an
// operation.
func (q *Queue) failed(err error) node.Event {
	var op *ipvs.OpError
	if !errors.As(err, &op) {
		q.drop()
	}
	return node.TableFailed{Err: err.Error(), Missing: errors.Is(err, kernel.ErrMissing)}
}

func (q *Queue) drop() {
	if q.b != nil {
		if err := q.b.Close(); err != nil {
			q.cfg.Log.Debug("close IPVS", "error", err)
		}
		q.b = nil
	}
}
