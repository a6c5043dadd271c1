package host

import (
	"errors"
	"log/slog"
	"slices"
	"time"

	"quorate/ipvs"
	"quorate/ipvs/kernel"
	"quorate/node/host/clock"
)

const (
	syncEvery = 5 * time.Second // they are compared with the kernel's, and what failed is tried again
	syncStop  = time.Second     // for ending them
)

// syncDaemons keeps the kernel's sync daemons as the machine wants them. The kernel is asked off
// the event loop: starting a daemon may load a module.
type syncDaemons struct {
	log  *slog.Logger
	open func(*slog.Logger) (ipvs.Backend, error)
	post func(any)
	// those of the checker worker are on lo, see ipvs.LocalDaemons; all others are the vrrp
	// worker's
	local bool

	want []ipvs.SyncDaemon
	next time.Duration
	busy chan struct{} // closed when the kernel has been asked; nil: it is not being asked
	b    ipvs.Backend  // of whoever asks
}

// syncDaemonsRan is the kernel's answer.
type syncDaemonsRan struct {
	want    []ipvs.SyncDaemon
	started int // which did not run before
	err     error
}

// set takes what is wanted from now on.
func (s *syncDaemons) set(want []ipvs.SyncDaemon) {
	s.want = want
	s.ask()
}

func (s *syncDaemons) ask() {
	if s.busy != nil {
		return // ran asks again
	}
	s.next = clock.Instant() + syncEvery
	want, done := s.want, make(chan struct{})
	s.busy = done
	go func() {
		n, err := s.run(want)
		close(done)
		s.post(syncDaemonsRan{want, n, err})
	}()
}

// run asks the kernel. Only one goroutine does so at a time.
func (s *syncDaemons) run(want []ipvs.SyncDaemon) (started int, err error) {
	if s.b == nil {
		if s.b, err = s.open(s.log); err != nil {
			s.b = nil
			return 0, err
		}
	}
	started, err = s.b.RunDaemons(want, func(d ipvs.SyncDaemon) bool {
		// There is one place for each role, and lvs_sync_daemon needs it.
		return d.IsLocal() == s.local || !s.local && len(want) > 0
	})
	if err != nil || len(want) == 0 {
		err = errors.Join(err, s.b.Close())
		s.b = nil
	}
	return started, err
}

// ran takes the answer and returns what is to be told.
func (s *syncDaemons) ran(r syncDaemonsRan) error {
	s.busy = nil
	if !slices.Equal(r.want, s.want) {
		s.ask()
	}
	return r.err
}

// check is called every second.
func (s *syncDaemons) check() {
	if len(s.want) > 0 && clock.Instant() >= s.next {
		s.ask()
	}
}

var errSyncLeft = errors.New("IPVS is not responding, so sync daemons may still be running; list them with " +
	"ipvsadm -L --daemon")

// close waits until the last change is carried out, which is that none runs.
func (s *syncDaemons) close() error {
	if s.busy == nil {
		return nil
	}
	limit := time.After(syncStop)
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

func openIPVS(open func(*slog.Logger) (ipvs.Backend, error)) func(*slog.Logger) (ipvs.Backend, error) {
	if open == nil {
		return kernel.Open
	}
	return open
}
