package workers

import (
	"errors"
	"syscall"
	"time"

	"quorate/api"
	"quorate/node/host"
	"quorate/node/host/supervisor"
)

const (
	// aliveFor is how long a worker counts as alive after its last message; it sends a heartbeat
	// every second. A backup takes over after about 3.6 s, and by then the report of a hung owner
	// must no longer count.
	aliveFor = 3 * time.Second
	// aliveForOld applies to a worker of an older version, which sends no heartbeats but a status
	// every 5 s.
	aliveForOld = 16 * time.Second
)

// worker is the state of one worker, guarded by Set.mu.
type worker struct {
	name     string
	conn     Conn
	pid      int
	seen     time.Time
	beats    bool // it sends heartbeats
	applied  int64
	failed   int64
	acks     int // how often it has applied or rejected a configuration
	err      string
	asked    time.Time // when it was last asked to run a generation
	parts    supervisor.Assembler
	report   supervisor.Status
	reported bool        // report is valid
	outdated bool        // report is from an earlier process
	asker    host.Asker  // has its own lock
	starts   []time.Time // the latest restarts
}

// restarts counts the recent restarts.
func (w *worker) restarts(now time.Time) (n int) {
	for _, at := range w.starts {
		if now.Sub(at) < api.StartsSpan {
			n++
		}
	}
	return n
}

func (w *worker) status(now time.Time) api.WorkerStatus {
	timeout := aliveForOld
	if w.beats {
		timeout = aliveFor
	}
	alive := !w.seen.IsZero() && now.Sub(w.seen) < timeout
	if w.outdated && (api.WorkerStatus{Restarts: w.restarts(now)}).Crashes() {
		alive = false // until its next report, because the last one may no longer be true
	}
	return api.WorkerStatus{Restarts: w.restarts(now), Worker: w.name, PID: w.pid, Seen: w.seen,
		Applied: w.applied, Failed: w.failed, Error: w.err, Late: w.report.Late, Spare: w.report.Spare, Keys: w.report.Keys,
		ARPs:     w.report.ARPs,
		Reported: w.report.Generation,
		Alive:    alive, Gone: !alive && w.pid != 0 && errors.Is(syscall.Kill(w.pid, 0), syscall.ESRCH)}
}

// observe applies a message, and reports whether it completes a status report.
func (w *worker) observe(m supervisor.Message, now time.Time) (complete bool) {
	w.seen = now
	restarted := m.PID != 0 && w.pid != 0 && m.PID != w.pid
	// A process that crashes early sends nothing. Only its successor's hello reveals that it existed.
	missed := min(m.Crashes, api.MaxStarts) - w.restarts(now)
	if restarted {
		missed = max(missed, 1)
	}
	for range missed {
		w.starts = append(w.starts[max(0, len(w.starts)-api.MaxStarts+1):], now)
	}
	if restarted || m.Kind == supervisor.KindHello {
		// A new process runs what it finds on disk, and reports that.
		w.applied, w.failed, w.err, w.parts = 0, 0, "", supervisor.Assembler{}
		w.outdated = true
		w.beats = m.Crashes > 0 // every version that reports crashes also sends heartbeats
	}
	if m.PID != 0 {
		w.pid = m.PID
	}
	switch m.Kind {
	case supervisor.KindAlive:
		w.beats = true
	case supervisor.KindApplied:
		if w.acks++; m.Error != "" {
			w.failed, w.err = m.Generation, m.Error
			break
		}
		if w.applied = m.Generation; w.failed <= w.applied {
			w.failed, w.err = 0, ""
		}
	case supervisor.KindStatus:
		st, complete := w.parts.Add(m)
		if complete {
			w.report, w.reported, w.outdated = st, true, false
			// This makes up for a lost KindApplied. An old report must not undo a newer one.
			w.applied = max(w.applied, st.Generation)
		}
		return complete
	}
	return false
}
