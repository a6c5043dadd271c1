package notify

import (
	"context"
	"fmt"
	"slices"
	"time"

	"quorate/checker"
	"quorate/internal/base/fdlimit"
	"quorate/internal/base/nowait"
	"quorate/node"
	"quorate/node/host/internal/spawn"
	"quorate/node/host/supervisor"
)

// notifyQueue is how many transitions of one subject may wait. Beyond that the oldest is dropped.
const notifyQueue = 100

// pacing holds the times that govern notify scripts. keepalived never waits for a script. Short
// waits keep quick scripts in order, and a slow script cannot hold back the next one.
type pacing struct {
	order     time.Duration // the longest a transition waits for the scripts of earlier ones
	headStart time.Duration // the longest "notify" waits for "notify_master" of the same transition
	slow      time.Duration // a script that runs longer is reported
}

var defaultPacing = pacing{order: 500 * time.Millisecond, headStart: 100 * time.Millisecond,
	slow: 10 * time.Second}

// queue holds the notify scripts of one subject: an instance, a group, a service or a server.
type queue struct {
	waiting  []transition
	starting bool // a goroutine works through waiting
	running  []*notifyRun
	skipped  bool // scripts were left out at shutdown
}

type transition struct {
	node.Notify
	queued time.Time
	ready  <-chan struct{} // may be nil
}

// notifyRun is a running notify script.
type notifyRun struct {
	*spawn.Process
	id         process
	began      time.Time
	superseded bool // the subject has changed its state since
}

// await waits until the script has ended or the deadline has passed.
func (r *notifyRun) await(deadline time.Time) {
	select {
	case <-r.Done():
	case <-time.After(time.Until(deadline)):
	}
}

// unfinished reports whether a script for the current state has not ended yet.
func (q *queue) unfinished() bool {
	return q.starting || q.skipped ||
		slices.ContainsFunc(q.running, func(r *notifyRun) bool { return !r.superseded })
}

// Notified is news of a notify script: it has ended, or it is slow.
type Notified struct {
	Instance, State, Script string
	PID                     int // 0 if the script did not start
	Detail                  string
	Failed                  bool
	Slow                    bool // the script is still running; a second Notified follows when it ends
	Took                    time.Duration
	Refusal                 checker.Refusal
}

// Unfinished reports whether a notify script for a subject's present state is waiting or running.
func (s *Scripts) Unfinished(subject string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := s.queues[subject]
	return q != nil && q.unfinished()
}

// SetNotifyTimeout sets notify_script_timeout for scripts that start from now on. 0 means no limit.
func (s *Scripts) SetNotifyTimeout(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.notifyTimeout = d
}

// Notify starts the scripts of a transition after those of the subject's earlier transitions.
func (s *Scripts) Notify(n node.Notify) { s.NotifyAfter(nil, n) }

// NotifyAfter is like Notify, but the scripts also wait until ready is closed, unless it is nil. Meanwhile they count
// as unfinished.
func (s *Scripts) NotifyAfter(ready <-chan struct{}, n node.Notify) {
	if len(n.Commands) == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	key := n.Subject()
	q := s.queues[key]
	if q == nil {
		q = &queue{}
		s.queues[key] = q
	}
	if len(q.waiting) >= notifyQueue {
		s.log.Warn("notify scripts cannot keep up; skipped the oldest queued notification",
			"instance", n.Name, "state", q.waiting[0].State)
		q.waiting = q.waiting[1:]
	}
	q.waiting = append(q.waiting, transition{n, time.Now(), ready})
	if !q.starting {
		q.starting = true
		s.changed(key, q)
		s.starters.Add(1)
		s.wg.Go(func() {
			defer s.starters.Done()
			s.startWaiting(key, q)
		})
	}
}

// startWaiting starts the scripts of a queue until none is waiting.
func (s *Scripts) startWaiting(key string, q *queue) {
	for {
		s.mu.Lock()
		if len(q.waiting) == 0 {
			q.starting = false
			s.changed(key, q)
			s.mu.Unlock()
			return
		}
		t, earlier := q.waiting[0], slices.Clone(q.running)
		q.waiting = q.waiting[1:]
		for _, r := range earlier {
			r.superseded = r.superseded || t.State != "MASTER_RX_LOWER_PRI" // that is no new state
		}
		s.mu.Unlock()
		if t.ready != nil {
			<-t.ready
		}
		for _, r := range earlier {
			since := slices.MinFunc([]time.Time{r.began, t.queued}, time.Time.Compare)
			r.await(since.Add(s.pacing.order))
		}
		var previous *notifyRun
		for _, c := range t.Commands {
			if !s.awaitTurn(key, q) && t.State != "STOP" {
				s.log.Warn("skipped a notify script at shutdown, because an earlier one is still running",
					"instance", t.Name, "state", t.State, "script", c.Command.Name())
				continue
			}
			if previous != nil {
				previous.await(previous.began.Add(s.pacing.headStart))
			}
			previous = s.startNotify(key, q, t.Notify, c)
		}
	}
}

// startNotify starts one script. It returns nil if the script cannot be started.
func (s *Scripts) startNotify(key string, q *queue, n node.Notify, c node.NotifyCommand) *notifyRun {
	news := Notified{Instance: n.Name, State: n.State, Script: c.Command.Name()}
	p, err := s.Start(c.Command, c.Extra)
	if err != nil {
		news.Failed, news.Detail, news.Refusal = true, "cannot be started: "+err.Error(), checker.RefusalOf(err)
		if fdlimit.Reached(err) {
			news.Refusal.Obstacle = checker.Obstacle(fdlimit.Of(err))
		}
		s.tell(news)
		return nil
	}
	r := &notifyRun{Process: p, id: identify(p.PID), began: time.Now()}
	news.PID = p.PID
	s.mu.Lock()
	defer s.mu.Unlock()
	q.running = append(q.running, r)
	s.changed(key, q)
	timeout := s.notifyTimeout
	s.wg.Go(func() {
		s.tell(s.supervise(r, news, timeout))
		s.mu.Lock()
		defer s.mu.Unlock()
		q.running = slices.DeleteFunc(q.running, func(o *notifyRun) bool { return o == r })
		s.changed(key, q)
	})
	return r
}

// supervise waits for a script, reports it if it is slow, and returns how it ended.
func (s *Scripts) supervise(r *notifyRun, news Notified, timeout time.Duration) Notified {
	slow := time.After(s.pacing.slow)
	var expired <-chan time.Time
	if timeout > 0 {
		expired = time.After(timeout)
	}
	ended := func(failed bool, detail string) Notified {
		news.Failed, news.Detail, news.Took = failed, detail, time.Since(r.began).Round(time.Millisecond)
		return news
	}
	for !r.Exited() {
		select {
		case <-r.Done():
		case <-slow:
			still := news
			still.Slow, still.Took = true, s.pacing.slow
			s.tell(still)
		case <-expired:
			if !r.Exited() {
				r.Terminate()
				return ended(true, fmt.Sprintf("killed after notify_script_timeout (%v)", timeout))
			}
		case <-s.abandoned:
			r.Abandon()
			return ended(true, "still running at shutdown, sent SIGTERM")
		}
	}
	code, detail := r.Outcome()
	return ended(code != 0, detail)
}

// tell passes news to Told, or logs a failure if nobody listens.
func (s *Scripts) tell(n Notified) {
	s.mu.Lock()
	closed := s.closed
	s.mu.Unlock()
	switch {
	case s.Told != nil && !closed:
		s.Told(n)
	case n.Failed:
		s.log.Warn("notify script failed", "instance", n.Instance, "state", n.State, "script", n.Script,
			"detail", n.Detail, "ran", n.Took)
	}
}

// changed deletes a queue that has become idle and wakes NoteIn. The caller holds the lock.
func (s *Scripts) changed(key string, q *queue) {
	if !q.starting && len(q.running) == 0 {
		delete(s.queues, key)
	}
	nowait.Signal(s.note) // nil if nobody writes notes
}

// NoteIn records in a file, until ctx ends, which subjects have unfinished notify scripts. Those
// scripts end with this process, and the next worker runs them again. Errors go to trouble.
func (s *Scripts) NoteIn(ctx context.Context, path string, trouble func(error)) {
	orphans := readUnfinished(path).Running
	s.mu.Lock()
	s.orphans = orphans
	s.note = make(chan struct{}, 1)
	s.mu.Unlock()
	go func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-s.note:
			}
			u := unfinished{Boot: supervisor.BootID(), Running: map[string][]process{}}
			for key, list := range orphans {
				if list = slices.DeleteFunc(slices.Clone(list), process.ended); len(list) > 0 {
					u.Running[key] = list
				}
			}
			s.mu.Lock()
			for key, q := range s.queues {
				for _, r := range q.running {
					u.Running[key] = append(u.Running[key], r.id)
				}
				if q.unfinished() {
					u.Subjects = append(u.Subjects, key)
				}
			}
			s.mu.Unlock()
			slices.Sort(u.Subjects)
			trouble(supervisor.ReplaceJSON(path, u))
		}
	}()
}
