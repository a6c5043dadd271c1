package resets

import (
	"context"
	"maps"
	"net/netip"
	"sync"
	"time"

	"quorate/internal/base/nowait"
)

// Rules are the kernel's rules that drop the TCP resets of some source addresses.
type Rules struct {
	// Set replaces the addresses. The kernel forgets each of them after its time.
	Set func(map[netip.Addr]time.Duration) error
	// Remove deletes the rules, which cost every outgoing packet even if they match none.
	Remove func() error
}

// Suppressor keeps the rules in the kernel for as long as any address needs them.
type Suppressor struct {
	rules Rules
	wake  chan struct{}

	mu      sync.Mutex
	until   map[netip.Addr]time.Time
	applied chan struct{} // closed once the kernel has what until says now
}

// New returns a Suppressor, which does nothing before Run.
func New(rules Rules) *Suppressor {
	return &Suppressor{rules: rules, wake: make(chan struct{}, 1), until: map[netip.Addr]time.Time{},
		applied: make(chan struct{})}
}

// Add suppresses the resets of addresses for at least d. The channel is closed when the kernel has been told.
func (s *Suppressor) Add(addrs []netip.Addr, d time.Duration) (applied <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	end := time.Now().Add(d)
	for _, a := range addrs {
		if end.After(s.until[a]) {
			s.until[a] = end
		}
	}
	nowait.Signal(s.wake)
	return s.applied
}

// Run applies changes until ctx ends. With leftovers, it also removes the rules of a previous worker, once those have
// had their time. Errors mean that the kernel lacks nftables, which doctor reports; clients may then be reset.
func (s *Suppressor) Run(ctx context.Context, leftovers time.Duration) {
	expired, installed := time.NewTimer(leftovers), false
	defer expired.Stop()
	if leftovers == 0 {
		expired.Stop()
	}
	for {
		select {
		case <-ctx.Done():
			if installed {
				_ = s.rules.Remove()
			}
			return
		case <-expired.C:
			_, installed = s.rules.Remove(), false
		case <-s.wake:
			remaining, longest, applied := s.take()
			if len(remaining) > 0 {
				installed = s.rules.Set(remaining) == nil || installed
				expired.Reset(longest)
			}
			close(applied)
		}
	}
}

// take returns the time that remains for each address.
func (s *Suppressor) take() (remaining map[netip.Addr]time.Duration, longest time.Duration, applied chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(s.until, func(_ netip.Addr, end time.Time) bool { return end.Sub(now) < time.Millisecond })
	remaining = make(map[netip.Addr]time.Duration, len(s.until))
	for a, end := range s.until {
		remaining[a], longest = end.Sub(now), max(longest, end.Sub(now))
	}
	applied, s.applied = s.applied, make(chan struct{})
	return remaining, longest, applied
}
