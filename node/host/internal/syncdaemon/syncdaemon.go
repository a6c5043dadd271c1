package syncdaemon

import (
	"errors"
	"log/slog"
	"slices"
	"time"

	"quorate/ipvs"
	"quorate/node/host/clock"
)

const checkInterval = 5 * time.Second // between comparisons with the kernel, and retries

// StopTimeout limits how long Close waits for the kernel.
const StopTimeout = time.Second

// Config configures a Manager.
type Config struct {
	Log  *slog.Logger
	Open func(*slog.Logger) (ipvs.Backend, error)
	// Local selects the checker worker's daemons on lo (ipvs.LocalDaemons) instead of all others.
	Local bool
	Do    func(func()) // runs a function in the event loop
	Done  func(Result) // called in the event loop after each update
}

// Result is the outcome of one update.
type Result struct {
	Want    []ipvs.SyncDaemon
	Started int // daemons that were not already running
	Err     error
}

// Manager keeps the kernel's sync daemons in the wanted state. Its methods belong to the event loop.
// It calls the kernel in the background, because starting a daemon may load a module.
type Manager struct {
	cfg  Config
	want []ipvs.SyncDaemon
	next time.Duration
	busy chan struct{} // closed when the running update ends; nil: none is running
	b    ipvs.Backend  // owned by the running update
}

// New returns a Manager that wants no daemons.
func New(cfg Config) *Manager { return &Manager{cfg: cfg} }

// Wanted reports whether any daemon is wanted.
func (s *Manager) Wanted() bool { return len(s.want) > 0 }

// Set replaces the wanted daemons.
func (s *Manager) Set(want []ipvs.SyncDaemon) {
	s.want = want
	s.update()
}

func (s *Manager) update() {
	if s.busy != nil {
		return // finish starts the next update
	}
	s.next = clock.Instant() + checkInterval
	want, done := s.want, make(chan struct{})
	s.busy = done
	go func() {
		n, err := s.run(want)
		close(done)
		s.cfg.Do(func() { s.finish(Result{want, n, err}) })
	}()
}

func (s *Manager) finish(r Result) {
	s.busy = nil
	if !slices.Equal(r.Want, s.want) {
		s.update()
	}
	s.cfg.Done(r)
}

// run updates the kernel. Only one goroutine calls it at a time.
func (s *Manager) run(want []ipvs.SyncDaemon) (started int, err error) {
	if s.b == nil {
		if s.b, err = s.cfg.Open(s.cfg.Log); err != nil {
			s.b = nil
			return 0, err
		}
	}
	started, err = s.b.RunDaemons(want, func(d ipvs.SyncDaemon) bool {
		// The kernel allows one daemon per role, and lvs_sync_daemon takes precedence.
		return d.IsLocal() == s.cfg.Local || !s.cfg.Local && len(want) > 0
	})
	if err != nil || len(want) == 0 {
		err = errors.Join(err, s.b.Close())
		s.b = nil
	}
	return started, err
}

// Housekeep rechecks the daemons when that is due. Call it every second.
func (s *Manager) Housekeep() {
	if len(s.want) > 0 && clock.Instant() >= s.next {
		s.update()
	}
}

var errSyncLeft = errors.New("IPVS is not responding, so the kernel's sync daemons may not have stopped; " +
	"list them with ipvsadm -L --daemon")

// Close waits for the final update, which stops the daemons.
func (s *Manager) Close() error {
	if s.busy == nil {
		return nil
	}
	limit := time.After(StopTimeout)
	select {
	case <-s.busy:
	case <-limit:
		return errSyncLeft
	}
	if s.b == nil {
		return nil
	}
	last := make(chan error, 1)
	go func() {
		_, err := s.run(s.want)
		last <- err
	}()
	select {
	case err := <-last:
		return err
	case <-limit:
		return errSyncLeft
	}
}
