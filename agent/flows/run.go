package flows

import (
	"context"
	"errors"
	"sync"
	"time"

	"quorate/cluster/flows"
	"quorate/node/host/clock"
	"quorate/node/host/supervisor"
)

// Config says what Sharing connects.
type Config struct {
	Self string // the director's name
	// Open takes part in the log. It is closed while connections are not shared.
	Open func() Log
	// Send says something to the checker worker. It fails with supervisor.ErrFull while there is no
	// room.
	Send func(supervisor.Flows) error
	// Caught is called when the kernel has all connections of the others for the first time.
	Caught func()
	// Behind is called when it may lack some: VRRP should ask, see Ask.
	Behind func()
	// Complete is called when it has all that there were at question id, and with off when there is
	// nothing to wait for because none are shared.
	Complete func(id uint64, off bool)
	// FlushOwners has the directors that own VIPs flush, see Sharing.Flush, and returns when they have or
	// ctx ends. If it is nil, a question covers only what is in the log.
	FlushOwners func(ctx context.Context)
}

// Sharing is this director's part in sharing connections: it drives a flows.Relay.
type Sharing struct {
	cfg  Config
	wake chan struct{}

	mu     sync.Mutex
	off    string // why not, in the words of the checker worker; empty before it has said anything
	on     bool
	spoke  bool // the checker worker is not of an older version
	caught bool
	asked  uint64 // the last question, see Ask
	events []flows.Event
	heard  uint64 // Seq of the last one
	kernel map[string]uint64
	failed error // of the last proposal

	flushes, flushed uint64        // the last Flush, and the last that is done
	flushNews        chan struct{} // closed when flushed changes

	// While it is on. state guards the relay, inside View alone.
	log   Log
	state sync.Mutex
	relay *flows.Relay
	gc    collector // of Run
}

// sendPause is for a checker worker whose queue is full.
const sendPause = 5 * time.Millisecond

// New returns one that does nothing before Run.
func New(cfg Config) *Sharing {
	return &Sharing{cfg: cfg, wake: make(chan struct{}, 1), flushNews: make(chan struct{})}
}

// Hear takes what the checker worker says. It does not wait.
func (s *Sharing) Hear(f supervisor.Flows) {
	s.mu.Lock()
	s.spoke = true
	was := s.on
	switch {
	case f.Off != "":
		s.on, s.off, s.caught, s.events, s.kernel = false, f.Off, true, nil, nil
	case f.Host != nil:
		s.on, s.off = true, ""
		if f.Host.Fresh {
			s.heard = 0
		}
		s.events = append(s.events, *f.Host)
	case f.Programmed != nil:
		s.events = append(s.events, *f.Programmed)
	case f.Expired != nil:
		s.events = append(s.events, *f.Expired)
	case f.Heard != nil:
		s.events, s.heard = append(s.events, *f.Heard), f.Seq
	case f.Injected != nil:
		s.events = append(s.events, *f.Injected)
	case f.Counted != nil:
		s.events = append(s.events, *f.Counted)
	case f.Dropped != nil:
		s.kernel = f.Dropped
	}
	if f.Gap {
		s.events = append(s.events, flows.Gap{Withheld: f.Withheld})
	}
	if s.on && !was {
		s.caught = false
	}
	s.mu.Unlock()
	if f.Off != "" {
		s.cfg.Complete(0, true)
	}
	s.nudge()
}

// Ask has Complete called once the kernel has all connections that there are now.
func (s *Sharing) Ask(id uint64) {
	s.mu.Lock()
	s.asked = id
	off := s.off != ""
	s.mu.Unlock()
	if off {
		s.cfg.Complete(id, true)
	}
	s.nudge()
}

// nudge wakes Run.
func (s *Sharing) nudge() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// catch notes that the kernel has had all connections.
func (s *Sharing) catch() {
	s.mu.Lock()
	was := s.caught
	s.caught = true
	s.mu.Unlock()
	if !was {
		s.cfg.Caught()
	}
}

// silence is how long a checker worker may say nothing about connections before it is taken for one
// of an older version, which an upgrade has not replaced yet.
const silence = 10 * time.Second

// Run works until ctx ends. Where connections are not shared it only waits.
func (s *Sharing) Run(ctx context.Context) {
	silent := time.AfterFunc(silence, func() {
		s.mu.Lock()
		silent := !s.spoke
		s.mu.Unlock()
		if silent {
			s.Hear(supervisor.Flows{Off: "cannot tell whether the checker worker supports connection " +
				"sync; it may be running an older version"})
		}
	})
	defer silent.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.wake:
		}
		if s.isOn() {
			s.share(ctx)
		}
	}
}

func (s *Sharing) isOn() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.on
}

// share drives a relay until ctx ends or the checker worker says that nothing is shared any more.
func (s *Sharing) share(ctx context.Context) {
	log := s.cfg.Open()
	defer func() { _ = log.Close() }()
	s.use(log, flows.NewRelay(s.cfg.Self))
	defer s.use(nil, nil)
	defer s.gc.adapt(0)
	out := outbox{send: s.cfg.Send}
	timer := time.NewTimer(0)
	defer timer.Stop()
	var confirming sync.WaitGroup
	defer confirming.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	question, abandon := uint64(0), func() {}
	defer func() { abandon() }()
	for joined := false; s.isOn(); {
		if id := s.question(); id != question {
			abandon()
			asking, cancel := context.WithCancel(ctx)
			question, abandon = id, cancel
			confirming.Go(func() { s.confirm(asking, log, id) })
		}
		events, heard := s.next()
		if now := log.Joined(); now != joined {
			joined = now
			events = append(events, map[bool]flows.Event{true: flows.Joined{}, false: flows.Parted{}}[now])
		}
		actions, pause, changed := s.step(events)
		for _, a := range actions {
			switch a := a.(type) {
			case flows.Propose:
				log.Propose(a.Entry, func(result any, err error) {
					s.mu.Lock()
					s.events, s.failed = append(s.events, flows.Answered{ID: a.ID, Result: result, Err: err}), err
					s.mu.Unlock()
					s.nudge()
				})
			case flows.Inject:
				out.say(supervisor.Flows{Inject: &a})
			case flows.Scan:
				out.say(supervisor.Flows{Scan: &a})
			case flows.Count:
				out.say(supervisor.Flows{Count: &a})
			case flows.Probe:
				out.say(supervisor.Flows{Probe: &a})
			case flows.Settled:
				out.say(supervisor.Flows{Settled: &a})
			case flows.Flushed:
				s.flushDone(a.ID)
			case flows.Caught:
				s.catch()
			case flows.Behind:
				s.cfg.Behind()
			case flows.Complete:
				s.cfg.Complete(a.ID, false)
			}
		}
		pause = min(pause, out.acknowledge(heard, events))
		if !out.flush() {
			pause = min(pause, sendPause)
		}
		if log.Joined() != joined { // perhaps before changed could tell
			continue
		}
		timer.Reset(pause)
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-s.wake:
		case <-timer.C:
		}
	}
}

func (s *Sharing) use(log Log, relay *flows.Relay) {
	s.mu.Lock()
	s.log, s.relay = log, relay
	s.mu.Unlock()
}

func (s *Sharing) question() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.asked
}

// next takes what has happened, and the Seq of the last Heard in it.
func (s *Sharing) next() (events []flows.Event, heard uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	events, s.events = s.events, nil
	return events, s.heard
}

// step gives the relay what has happened, and returns what to do, how long it can wait, and what
// tells of a change of the table.
func (s *Sharing) step(events []flows.Event) (todo []flows.Action, pause time.Duration,
	changed <-chan struct{}) {
	if len(events) == 0 {
		events = []flows.Event{flows.Tick{}}
	}
	entries := 0
	for _, ev := range events { // one at a time: meanwhile the raft group can do nothing
		changed = s.log.View(func(t *flows.Table) {
			s.state.Lock()
			defer s.state.Unlock()
			s.relay.Step(clock.Instant(), t, ev)
			todo = append(todo, s.relay.Ready()...)
			pause, entries = time.Hour, t.Len()
			if at, waits := s.relay.Deadline(); waits {
				pause = max(0, at-clock.Instant())
			}
		})
	}
	s.gc.adapt(entries)
	return todo, pause, changed
}

// outbox has what the checker worker is to hear, in order.
type outbox struct {
	send func(supervisor.Flows) error
	list []supervisor.Flows

	took    uint64
	tookAt  time.Duration
	unacked int // bytes
}

// An acknowledgement wakes the checker worker. It follows after ackEvery, or ackBytes, which are a quarter of what
// that worker sends ahead.
const ackEvery, ackBytes = 500 * time.Millisecond, 64 << 10

// acknowledge says up to which Seq the events go, or returns when it will.
func (o *outbox) acknowledge(heard uint64, events []flows.Event) (pause time.Duration) {
	if heard == o.took {
		return time.Hour
	}
	for _, ev := range events {
		if h, is := ev.(flows.Heard); is {
			o.unacked += len(h.Entries)
		}
	}
	now := clock.Instant()
	if wait := o.tookAt + ackEvery - now; wait > 0 && o.unacked < ackBytes {
		return wait
	}
	o.took, o.tookAt, o.unacked = heard, now, 0
	o.say(supervisor.Flows{Took: heard})
	return time.Hour
}

func (o *outbox) say(f supervisor.Flows) { o.list = append(o.list, f) }

// flush reports whether everything was sent.
func (o *outbox) flush() bool {
	for len(o.list) > 0 {
		if errors.Is(o.send(o.list[0]), supervisor.ErrFull) {
			return false
		}
		o.list = o.list[1:]
	}
	return true
}
