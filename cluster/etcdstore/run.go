package etcdstore

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/connectivity"

	"quorate/cluster"
)

// run connects, and then follows the log until the store is closed.
func (s *replica[M]) run() {
	if s.volatile == nil {
		for failed := 0; s.connect() != nil; failed++ {
			if !s.pause(failed) {
				return
			}
		}
		close(s.connected)
	}
	select {
	case <-s.connected:
	case <-s.ctx.Done():
		return
	}
	for failed := 0; ; failed++ {
		began := time.Now()
		err := s.followLog()
		if s.ctx.Err() != nil || errors.Is(s.refusal(), errRemoved) {
			return
		}
		if err == nil || errors.Is(err, errPatience) || time.Since(began) > longestPause {
			failed = 0
		}
		if err == nil {
			continue
		}
		if !errors.Is(err, errDisconnected) && !errors.Is(err, errPatience) {
			s.heard(err)
			s.redial()
		}
		if !s.pause(failed) {
			return
		}
	}
}

const longestPause = 10 * time.Second

// pause waits after so many failures in a row, shorter if an operator wants something. Thousands of
// directors may miss the same etcd, and must not come back all at once. It reports whether the
// store is still open.
func (s *replica[M]) pause(failed int) bool {
	most := longestPause
	if s.access.User != "" { // to check a password takes the etcd a tenth of a second
		most *= 3
	}
	select {
	case <-s.ctx.Done():
		return false
	case <-time.After(rand.N(time.Second)):
	}
	select {
	case <-s.wanted:
	default:
	}
	select {
	case <-s.ctx.Done():
		return false
	case <-s.wanted:
	case <-time.After(rand.N(min(time.Second<<min(failed, 10), most)) - time.Second):
	}
	return true
}

func (s *replica[M]) connect() error {
	c, err := s.access.dial(context.WithoutCancel(s.ctx)) // the lead is handed over after the end
	if err != nil {
		s.heard(err)
		return err
	}
	s.use(c)
	return nil
}

// redial replaces a client with a password that has had no answer for some time. Since the etcd was
// started again its token is of no use, and instead of getting a new one it may ask without pause,
// which keeps the etcd busy: so it is closed first.
func (s *replica[M]) redial() {
	s.mu.Lock()
	failing := s.contact.failing
	s.mu.Unlock()
	if s.volatile != nil || s.access.User == "" || failing.IsZero() || time.Since(failing) < noQuorumAfter {
		return
	}
	// again, if the last attempt failed
	_ = s.client.Load().Close()
	_ = s.connect()
}

// errDisconnected is no failure yet: the next request connects again.
var errDisconnected = errors.New("the connection to etcd was closed")

// followLog watches the log. It returns when the watch is of no more use: the connection is lost,
// that member has no leader, or the history it needs was compacted. What was missed is read then.
func (s *replica[M]) followLog() error {
	ctx, end := context.WithCancelCause(clientv3.WithRequireLeader(s.ctx))
	defer end(nil)
	err := s.catchUp(ctx)
	for range len(s.endpoints) - 1 {
		if unreached(err) {
			s.awaitConnection(ctx)
			err = s.catchUp(ctx)
		}
	}
	if err != nil {
		return err
	}
	s.mu.Lock()
	from := s.At.Rev + 1
	s.mu.Unlock()
	client := s.client.Load()
	s.wg.Go(func() {
		client.ActiveConnection().WaitForStateChange(ctx, connectivity.Ready)
		end(errDisconnected)
	})
	late := time.AfterFunc(2*requestTime, func() { end(errDisconnected) }) // it waits for ever to begin
	events := client.Watch(ctx, s.access.Prefix+keyLive, clientv3.WithPrefix(), clientv3.WithRev(from))
	late.Stop()
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(s.cfg.Poll/2 + rand.N(s.cfg.Poll)): // a watch that has died in silence
			if err := s.catchUp(ctx); err != nil {
				return err
			}
		case <-s.behind:
			return s.catchUp(ctx) // and watch from there
		case resp, open := <-events:
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			if !open || resp.Canceled {
				if errors.Is(resp.Err(), cluster.ErrClosed) || resp.CompactRevision > 0 || resp.Err() == nil {
					return nil
				}
				s.next(client.Endpoints()[0], resp.Err())
				return resp.Err()
			}
			s.heard(nil)
			if err := s.notice(ctx, resp.Events); err != nil {
				if s.volatile != nil || errors.Is(err, errBehind) {
					return s.catchUp(ctx)
				}
				return err
			}
		}
	}
}

// notice applies what a watch has brought.
func (s *replica[M]) notice(ctx context.Context, events []*clientv3.Event) error {
	release, err := s.takeTurn(ctx)
	if err != nil {
		return err
	}
	defer release()
	for _, e := range events {
		switch {
		case string(e.Kv.GetKey()) == s.leaderKey:
			if e.Type == clientv3.EventTypeDelete {
				s.setLeader(nil)
			} else {
				s.setLeader(e.Kv)
			}
		case string(e.Kv.GetKey()) == s.access.Prefix+keyLayout:
			return errBehind // catchUp reads the key
		case e.Type == clientv3.EventTypePut:
			if err := s.take(ctx, e.Kv); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *replica[M]) catchUp(ctx context.Context) error {
	release, err := s.takeTurn(ctx)
	if err != nil {
		return err
	}
	defer release()
	err = s.advance(ctx)
	if s.volatile != nil {
		err = s.settle(ctx, err)
	}
	for errors.Is(err, errBehind) {
		if err = s.leap(ctx); err == nil {
			err = s.advance(ctx)
		}
	}
	if err != nil {
		return err
	}
	s.right()
	return nil
}

// save keeps this member's copy on the disk current. It may be some seconds behind: what is missing
// is in the etcd.
func (s *Store) save() {
	for pause := time.Second; ; {
		select {
		case <-s.ctx.Done():
			return
		case <-time.After(pause):
		}
		began := time.Now()
		if err := s.saveNow(); err != nil {
			s.log.Error("cannot save this member's copy of the store; trying again", "error", err)
		}
		pause = max(time.Second, 20*time.Since(began)) // a large copy is not written all the time
	}
}

func (s *Store) saveNow() error {
	s.saving.Lock()
	defer s.saving.Unlock()
	s.mu.Lock()
	dirty := s.dirty
	s.mu.Unlock()
	if !dirty {
		return nil
	}
	return s.writeCopy(s.saved)
}

// writeCopy saves the current state with that access. The caller holds saving.
func (s *Store) writeCopy(a Access) error {
	s.mu.Lock()
	s.dirty = false
	c := savedCopy{Self: s.cfg.Self.ID, Access: a, State: s.state}
	c.Access.Epoch, c.Access.Secret = s.secret.epoch, s.secret.raw
	keys := s.keys.Freeze()
	s.mu.Unlock()
	err := c.write(s.cfg.Dir, keys())
	if err != nil {
		s.mu.Lock()
		s.dirty = true
		s.mu.Unlock()
	}
	return err
}
