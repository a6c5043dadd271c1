package workertest

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"quorate/ipvs"
	"quorate/ipvs/ipvstest"
)

// Table is an in-memory IPVS backend that can be made slow, missing or broken. Once it is in use,
// access its fields only within Locked.
type Table struct {
	mu       sync.Mutex
	Memory   *ipvstest.Memory
	Delay    time.Duration // of each Apply
	Gate     chan struct{} // if set, Apply waits until it is closed
	OpenErrs []error       // returned by the next calls of Open
	ApplyErr error
}

func (s *Table) Open(*slog.Logger) (ipvs.Backend, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.OpenErrs) > 0 {
		err := s.OpenErrs[0]
		s.OpenErrs = s.OpenErrs[1:]
		return nil, err
	}
	return s, nil
}

func (s *Table) Locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *Table) Table() (ipvs.Table, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.Memory.Table()
}

func (s *Table) Entries(keys []ipvs.Key) (ipvs.Table, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.Memory.Entries(keys)
}

func (s *Table) Apply(ops []ipvs.Op) error {
	s.mu.Lock()
	pause, gate, fail := s.Delay, s.Gate, s.ApplyErr
	s.mu.Unlock()
	if gate != nil {
		<-gate
	}
	time.Sleep(pause)
	if fail != nil {
		return fail
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.Memory.Apply(ops)
}

func (s *Table) Count(k ipvs.Key) (int, bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.Memory.Count(k)
}

func (s *Table) SetTimeouts(t ipvs.Timeouts) (ipvs.Timeouts, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.Memory.SetTimeouts(t)
}

func (s *Table) RunDaemons(list []ipvs.SyncDaemon, mine func(ipvs.SyncDaemon) bool) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.Memory.RunDaemons(list, mine)
}

func (s *Table) Name() string { return "slow" }

func (s *Table) Close() error { return nil }

// Text formats the table with one line per service.
func (s *Table) Text() string {
	t, err := s.Table()
	if err != nil {
		return err.Error()
	}
	var b strings.Builder
	for _, e := range t {
		fmt.Fprintf(&b, "%s:%d", e.Service.Addr, e.Service.Port)
		for _, d := range e.Destinations {
			fmt.Fprintf(&b, " %s/%d", d.Addr, d.Weight)
		}
		b.WriteString("\n")
	}
	return b.String()
}
