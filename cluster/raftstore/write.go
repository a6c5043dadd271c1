package raftstore

import (
	"errors"
	"fmt"
	"syscall"
	"time"

	"quorate/cluster"
	"quorate/cluster/replica"
)

// store does what the replica wants of the disk, so that heartbeats and reads do not wait for it.
func (g *Group) store() {
	defer close(g.stored)
	for s := range g.toDisk {
		g.saved <- g.write(s) // there is one at a time
	}
}

// keep saves the state. Without room for it the log grows, until there is none for that either.
func (g *Group) keep(k replica.Keep) error {
	s := k.Whole()
	for told := false; ; told = true {
		err := g.disk.KeepState(s)
		if !diskFull(err) {
			if err != nil {
				err = &diskError{err}
			}
			return err
		}
		if !told {
			g.log.Error("cannot save the store's state because the disk is full; retrying",
				"error", &diskError{err})
		}
		select {
		case <-g.done:
			return err
		case <-time.After(time.Duration(g.cfg.ElectionTicks) * g.cfg.Tick):
		}
	}
}

// write returns when it is done. On a full disk it waits for room, and whoever wants to write here
// is told so: what is known goes on being read, and the others go on without this disk.
func (g *Group) write(s replica.Save) error {
	for loaded := true; ; {
		var err error
		if !loaded {
			_, err = g.disk.Load()
			loaded = err == nil
		}
		if loaded {
			err = g.put(s)
		}
		if !diskFull(err) {
			if g.full.Swap(nil) != nil && err == nil {
				g.log.Info("the disk has free space again; the store accepts writes")
			}
			if err != nil {
				err = &diskError{err}
			}
			return err
		}
		loaded = false // part of what it refused may be there
		why := &diskError{err}
		if g.full.Swap(why) == nil {
			g.log.Error("the store rejects writes until disk space is freed", "error", why)
			g.failWaiters(fmt.Errorf("%w: %w", cluster.ErrTimeout, why), true)
		}
		select {
		case <-g.done:
			return err
		case <-time.After(time.Duration(g.cfg.ElectionTicks) * g.cfg.Tick):
		}
	}
}

func (g *Group) put(s replica.Save) error {
	if s.Snapshot != nil {
		if err := g.disk.SaveSnapshot(s.Snapshot); err != nil {
			return err
		}
	}
	if s.HardState == nil && len(s.Entries) == 0 {
		return nil
	}
	return g.disk.Append(s.HardState, s.Entries)
}

func diskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// diskError marks an error of the disk, whose text is for the operator.
type diskError struct{ err error }

func (e *diskError) Error() string { return diskReason(e.err) }
func (e *diskError) Unwrap() error { return e.err }

var errStop = errors.New("stop")
