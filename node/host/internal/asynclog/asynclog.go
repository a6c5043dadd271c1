package asynclog

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"
	"time"
)

// asyncLog is an slog.Handler that never blocks, because a full pipe to the journal must not delay an
// advert or the restart of a worker. When its queue is full it drops records and logs their number.
type asyncLog struct {
	slog.Handler
	q *logQueue
}

type logQueue struct {
	records chan *queuedRecord
	dropped atomic.Uint64
}

type queuedRecord struct {
	h       slog.Handler
	r       slog.Record
	reached chan struct{} // set only in the marker that flush queues
}

// flushLimit is how long flush waits for a stalled log.
const flushLimit = 500 * time.Millisecond

// New returns a logger that writes to l in the background until ctx ends, and a function that briefly
// waits for the queued records. A nil l is the default logger.
func New(ctx context.Context, l *slog.Logger) (async *slog.Logger, flush func()) {
	q := &logQueue{records: make(chan *queuedRecord, 4096)}
	go func() {
		for {
			select {
			case rec := <-q.records:
				q.write(rec)
			case <-ctx.Done():
				return
			}
		}
	}()
	return slog.New(asyncLog{cmp.Or(l, slog.Default()).Handler(), q}), q.flush
}

func (q *logQueue) flush() {
	marker, limit := &queuedRecord{reached: make(chan struct{})}, time.After(flushLimit)
	select {
	case q.records <- marker:
		select {
		case <-marker.reached:
		case <-limit:
		}
	case <-limit:
	}
}

func (q *logQueue) write(rec *queuedRecord) {
	if rec.reached != nil {
		close(rec.reached)
		return
	}
	_ = rec.h.Handle(context.Background(), rec.r) // nowhere to report a failure
	if n := q.dropped.Swap(0); n > 0 {
		r := slog.NewRecord(time.Now(), slog.LevelWarn, "log lines were dropped: the log cannot keep up", 0)
		r.AddAttrs(slog.Uint64("dropped", n))
		_ = rec.h.Handle(context.Background(), r)
	}
}

// Handle queues the record.
func (a asyncLog) Handle(_ context.Context, r slog.Record) error {
	select {
	case a.q.records <- &queuedRecord{h: a.Handler, r: r.Clone()}:
	default:
		a.q.dropped.Add(1)
	}
	return nil
}

// WithAttrs is part of slog.Handler.
func (a asyncLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	return asyncLog{a.Handler.WithAttrs(attrs), a.q}
}

// WithGroup is part of slog.Handler.
func (a asyncLog) WithGroup(name string) slog.Handler {
	return asyncLog{a.Handler.WithGroup(name), a.q}
}
