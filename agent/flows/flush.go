package flows

import (
	"context"
	"time"

	"quorate/cluster/flows"
	"quorate/internal/base/pulse"
)

// confirmPause is for a log that cannot be asked now.
const confirmPause = 200 * time.Millisecond

// Flush waits until the log has all connections that this director's kernel has now. It reports false if
// ctx ends first, or if sync is off.
func (s *Sharing) Flush(ctx context.Context) bool {
	s.mu.Lock()
	if !s.on {
		s.mu.Unlock()
		return false
	}
	s.flushes++
	id := s.flushes
	s.events = append(s.events, flows.Flush{ID: id})
	s.mu.Unlock()
	s.nudge()
	for {
		s.mu.Lock()
		done, news := s.flushed >= id, s.flushNews
		s.mu.Unlock()
		if done {
			return true
		}
		select {
		case <-ctx.Done():
			return false
		case <-news:
		}
	}
}

func (s *Sharing) flushDone(id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.flushed = id
	close(s.flushNews)
	s.flushNews = make(chan struct{})
}

// confirm tells the relay when the table has everything that the owners' kernels had at question id,
// unless there is a later one. The owners are asked once the log works, because a director that has just
// booted may not reach them yet.
func (s *Sharing) confirm(ctx context.Context, log Log, id uint64) {
	barrier := func() bool {
		for ctx.Err() == nil && log.Barrier(ctx) != nil {
			pulse.Sleep(ctx, pulse.Next(confirmPause))
		}
		return ctx.Err() == nil
	}
	if s.cfg.FlushOwners != nil && barrier() {
		s.cfg.FlushOwners(ctx)
	}
	if !barrier() {
		return
	}
	s.mu.Lock()
	if s.asked == id {
		s.events = append(s.events, flows.Current{ID: id})
	}
	s.mu.Unlock()
	s.nudge()
}
