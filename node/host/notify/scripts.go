package notify

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"sync"
	"syscall"
	"time"

	"quorate/checker"
	"quorate/checker/probe"
	"quorate/config"
	"quorate/internal/program/scriptpolicy"
	"quorate/node"
	"quorate/node/host/internal/spawn"
)

// stopLimit is how long notify scripts may run at shutdown, as under keepalived.
const stopLimit = time.Second

// Scripts runs track scripts and notify scripts. None of its methods waits for a script.
type Scripts struct {
	log   *slog.Logger
	Spawn *spawn.Spawner
	out   func(node.ScriptResult)
	Told  func(Notified) // news of notify scripts; nil: failures are logged
	// something about whose notify scripts have not ended has changed; nil: nobody writes that down
	note chan struct{}

	pacing    pacing
	abandoned chan struct{}  // closed when Close stops waiting for notify scripts
	starters  sync.WaitGroup // goroutines that start notify scripts

	mu            sync.Mutex
	id            spawn.Identity
	notifyTimeout time.Duration
	inOrder       bool
	closedAt      time.Time
	orphans       map[string][]process // the previous worker's notify scripts, by subject
	tracks        map[string]*track
	pauses        map[string]time.Time // by vrrp_script: when a costly check may run again
	queues        map[string]*queue
	strays        map[string]*strays // by program
	closed        bool
	life          context.Context // ends then
	quit          func()
	wg            sync.WaitGroup
}

// track is a running vrrp_script.
type track struct {
	argv  []string
	check *config.Check
	stop  context.CancelFunc
}

// NewScripts delivers results to out, which must not block for ever.
func NewScripts(log *slog.Logger, out func(node.ScriptResult)) *Scripts {
	life, quit := context.WithCancel(context.Background())
	return &Scripts{log: log, Spawn: spawn.New(), out: out, id: spawn.DefaultIdentity(),
		tracks: map[string]*track{}, queues: map[string]*queue{},
		strays: map[string]*strays{}, pauses: map[string]time.Time{}, life: life, quit: quit,
		pacing: defaultPacing, abandoned: make(chan struct{})}
}

// SetIdentity changes whom scripts run as.
func (s *Scripts) SetIdentity(id spawn.Identity) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.id = id
}

// Start runs a command that lives beside the rest, as the identity of scripts.
func (s *Scripts) Start(c config.Command, extra []string) (*spawn.Process, error) {
	s.mu.Lock()
	id := s.id
	s.mu.Unlock()
	return spawn.Start(s.Spawn, c, extra, id)
}

// Run runs a command to its end, at most limit, and returns its exit code. ctx and Close end it
// early.
func (s *Scripts) Run(ctx context.Context, c config.Command, limit time.Duration) (int, error) {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return -1, spawn.ErrClosed
	}
	s.wg.Add(1)
	s.mu.Unlock()
	defer s.wg.Done()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.life, cancel)()
	p, err := s.Start(c, nil)
	if err != nil {
		return -1, notStarted(c, err)
	}
	if !p.Wait(limit, ctx.Done()) {
		if ctx.Err() != nil {
			return -1, ctx.Err()
		}
		if code, _ := p.Outcome(); code >= 0 { // it handled SIGTERM, and keepalived then uses its exit status
			return code, nil
		}
		return -1, fmt.Errorf("timed out after %v", limit)
	}
	s.stray(c, p)
	code, text := p.Outcome()
	if code < 0 {
		return -1, errors.New(text)
	}
	return code, nil
}

// Track starts a vrrp_script; its result follows on the channel. While the same command still
// runs it is not started again: that run's result answers both. A run of another
// command under that name is ended, and its result dropped.
func (s *Scripts) Track(a node.RunScript) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	if old := s.tracks[a.Script]; old != nil {
		if slices.Equal(old.argv, a.Command.Argv) && old.check == a.Check {
			return
		}
		old.stop()
	}
	ctx, stop := context.WithCancel(context.Background())
	t := &track{argv: a.Command.Argv, check: a.Check, stop: stop}
	s.tracks[a.Script] = t
	id := s.id
	s.wg.Go(func() {
		defer stop()
		r := s.trackOnce(ctx, a, id)
		r.Question = a.Question
		s.mu.Lock()
		current := s.tracks[a.Script] == t
		if current {
			delete(s.tracks, a.Script)
		}
		s.mu.Unlock()
		if current {
			s.out(r)
		}
	})
}

// Once runs a vrrp_script to its end, independently of the runs of Track.
func (s *Scripts) Once(ctx context.Context, a node.RunScript) node.ScriptResult {
	s.mu.Lock()
	id := s.id
	s.mu.Unlock()
	return s.trackOnce(ctx, a, id)
}

func (s *Scripts) trackOnce(ctx context.Context, a node.RunScript, id spawn.Identity) node.ScriptResult {
	if a.Check != nil {
		return s.checkOnce(ctx, a)
	}
	r := node.ScriptResult{Script: a.Script, ExitCode: -1}
	p, err := spawn.Start(s.Spawn, a.Command, nil, id)
	if err != nil {
		r.Refusal, err = checker.RefusalOf(err), notStarted(a.Command, err)
		r.Disabled = errors.As(err, new(probe.NotStarted))
		r.Detail = err.Error()
		return r
	}
	if p.Wait(a.Timeout, ctx.Done()) {
		s.stray(a.Command, p)
		r.ExitCode, r.Detail = p.Outcome()
		if r.ExitCode < 0 { // systemd stops a service by signalling all of its processes: that is no FAULT
			select {
			case <-ctx.Done():
			case <-time.After(stopArrives):
			}
		}
	} else {
		r.Detail = fmt.Sprintf("timed out after %v", a.Timeout)
	}
	return r
}

// stopArrives is how long after a script's SIGTERM the daemon's own may take effect.
const stopArrives = 250 * time.Millisecond

// strays are the latest process groups that runs of a program have left behind.
type strays struct {
	groups []int
	told   bool
}

// manyStrays is how many are told of. A check may start the service that it looks for, which then
// goes on, so that nothing of a group is ended with its script.
const manyStrays = 10

// stray notes what a script leaves behind that runs again and again.
func (s *Scripts) stray(c config.Command, p *spawn.Process) {
	group := p.PID
	ended := func(g int) bool { return syscall.Kill(-g, 0) == syscall.ESRCH }
	if ended(group) {
		return // as nearly always
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.strays[c.Name()]
	if l == nil {
		l = &strays{}
		s.strays[c.Name()] = l
	}
	l.groups = append(slices.DeleteFunc(l.groups, ended), group)
	if n := len(l.groups); n < manyStrays {
		l.told = l.told && n > 1
		return
	}
	l.groups = l.groups[1:]
	if !l.told {
		l.told = true
		s.log.Warn("a script leaves processes behind every time it runs", "script", c.Name(),
			"group", group,
			"remedy", fmt.Sprintf("list the processes with pgrep -a -g %d; change the script so that it "+
				"waits for them or stops them", group))
	}
}

// notStarted makes a probe.NotStarted of why this host cannot run a program, unless it can start
// none at all for the moment.
func notStarted(c config.Command, err error) error {
	for _, passing := range []error{spawn.ErrClosed, syscall.EAGAIN, syscall.ENOMEM, syscall.EMFILE,
		syscall.ENFILE} {
		if errors.Is(err, passing) {
			return err
		}
	}
	why := err.Error()
	if at := (*fs.PathError)(nil); errors.As(err, &at) && at.Op == "fork/exec" {
		why = at.Path + ": " + at.Err.Error()
		if program, lacks := scriptpolicy.Interpreter(at.Path); lacks {
			why = fmt.Sprintf("%s needs the interpreter %q, which does not exist", at.Path, program)
		}
	}
	return probe.NotStarted{Why: why, Policy: checker.RefusalOf(err)}
}

// Close ends the scripts of checks, starts the notify scripts that are still waiting, and gives
// notify scripts a second to finish. A script that needs longer gets SIGTERM. As under keepalived,
// the programs that it started get no signal, and nothing is killed with SIGKILL.
func (s *Scripts) Close() {
	s.mu.Lock()
	s.closed, s.closedAt = true, time.Now()
	s.quit()
	for _, t := range s.tracks {
		t.stop()
	}
	s.tracks = map[string]*track{}
	s.mu.Unlock()
	waitAtMost(&s.starters, stopLimit)
	waitAtMost(&s.wg, stopLimit)
	close(s.abandoned)
	waitAtMost(&s.wg, stopLimit) // for checks that are slow to obey SIGTERM
	s.Spawn.Close()
}

func waitAtMost(wg *sync.WaitGroup, limit time.Duration) {
	idle := make(chan struct{})
	go func() { wg.Wait(); close(idle) }()
	select {
	case <-idle:
	case <-time.After(limit):
	}
}
