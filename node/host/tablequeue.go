package host

import (
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"quorate/ipvs"
	"quorate/ipvs/kernel"
	"quorate/node"
)

// tableQueue carries out what is asked of the kernel's IPVS table: one after the other, off the
// event loop, so that a slow kernel delays no probe result.
type tableQueue struct {
	log     *slog.Logger
	open    func(*slog.Logger) (ipvs.Backend, error)
	out     func(node.Event)
	trouble func(string, error) // of notes; called from the queue's goroutine

	mu     sync.Mutex
	jobs   []tableJob
	closed bool
	kick   chan struct{}
	done   chan struct{}
	b      ipvs.Backend // of the working goroutine

	lastDeletion time.Time // of a service or destination; used by the working goroutine only
}

// tableJob is one of: changes, a note to write before the changes behind it, something to ask, a
// look that is no matter of the machine (nil: the kernel has no table), or, when it is empty, a
// reading of the table.
type tableJob struct {
	ops  []ipvs.Op
	note func() error
	ask  func(ipvs.Backend) (node.Event, error)
	look func(ipvs.Backend)
}

func newTableQueue(log *slog.Logger, open func(*slog.Logger) (ipvs.Backend,
	error), out func(node.Event)) *tableQueue {
	q := &tableQueue{log: log, open: open, out: out, kick: make(chan struct{}, 1), done: make(chan struct{})}
	go q.work()
	return q
}

// Put queues changes, or with nil a reading of the table. It does not wait.
func (q *tableQueue) Put(ops []ipvs.Op) { q.put(tableJob{ops: ops}) }

// Note has something written to disk before the changes that are put behind it. Of several notes in
// a row only the last one counts.
func (q *tableQueue) Note(write func() error) { q.put(tableJob{note: write}) }

func (q *tableQueue) put(j tableJob) {
	q.mu.Lock()
	if n := len(q.jobs); j.note != nil && n > 0 && q.jobs[n-1].note != nil {
		q.jobs[n-1] = j
	} else {
		q.jobs = append(q.jobs, j)
	}
	q.mu.Unlock()
	q.wake()
}

func (q *tableQueue) wake() {
	select {
	case q.kick <- struct{}{}:
	default:
	}
}

// Close waits until everything queued is done, at most limit, and reports whether it is.
func (q *tableQueue) Close(limit time.Duration) bool {
	q.mu.Lock()
	q.closed = true
	q.mu.Unlock()
	q.wake()
	t := time.NewTimer(limit)
	defer t.Stop()
	select {
	case <-q.done:
		return true
	case <-t.C:
		return false
	}
}

func (q *tableQueue) work() {
	defer close(q.done)
	for {
		q.mu.Lock()
		var job tableJob
		some, closed := len(q.jobs) > 0, q.closed
		if some {
			job, q.jobs = q.jobs[0], q.jobs[1:]
		}
		q.mu.Unlock()
		switch {
		case some && job.note != nil:
			q.trouble("checkpoint of services", job.note())
		case some:
			ev := q.one(job)
			switch {
			case ev == nil:
			case !closed:
				q.out(ev)
			default:
				switch f := ev.(type) {
				case node.TableFailed:
					q.log.Error("ipvs.error while stopping: " + f.Err)
				case node.OpsRefused:
					q.log.Error("ipvs.refused while stopping: " + f.Refused.Error())
				}
			}
		case closed:
			q.drop()
			return
		default:
			<-q.kick
		}
	}
}

// one does a job; nil means there is nothing to tell.
func (q *tableQueue) one(job tableJob) node.Event {
	if q.b == nil {
		b, err := q.open(q.log)
		if err != nil && job.look != nil {
			job.look(nil)
			return nil
		}
		if err != nil {
			return node.TableFailed{Err: err.Error(), Missing: errors.Is(err, kernel.ErrMissing)}
		}
		q.b = b
	}
	if job.look != nil {
		job.look(q.b)
		return nil
	}
	if job.ask != nil {
		ev, err := job.ask(q.b)
		if err != nil {
			return q.failed(err)
		}
		return ev
	}
	if job.ops == nil {
		t, err := q.b.Table()
		if err != nil {
			return q.failed(err)
		}
		return node.TableRead{Table: t}
	}
	err := q.b.Apply(job.ops)
	if slices.ContainsFunc(job.ops, func(op ipvs.Op) bool {
		return op.Kind == ipvs.DeleteDestination || op.Kind == ipvs.DeleteService
	}) {
		q.lastDeletion = time.Now()
	}
	var refused ipvs.Refused
	switch {
	case err == nil:
		return nil
	case errors.As(err, &refused):
		return node.OpsFailed(err)
	}
	return q.failed(err)
}

// failed closes the backend, unless the kernel only refused an operation, and opens it anew next
// time.
func (q *tableQueue) failed(err error) node.Event {
	var op *ipvs.OpError
	if !errors.As(err, &op) {
		q.drop()
	}
	return node.TableFailed{Err: err.Error(), Missing: errors.Is(err, kernel.ErrMissing)}
}

func (q *tableQueue) drop() {
	if q.b != nil {
		if err := q.b.Close(); err != nil {
			q.log.Debug("close IPVS", "error", err)
		}
		q.b = nil
	}
}
