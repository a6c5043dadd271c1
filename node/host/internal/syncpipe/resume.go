package syncpipe

import (
	"errors"
	"os"
	"slices"
	"time"

	"quorate/cluster/flows"
	"quorate/node/host/clock"
	"quorate/node/host/internal/syncjournal"
)

// maxDowntime is after how long without a checker worker the waiting reports are too old. They carry no time.
const maxDowntime = 30 * time.Second

// legacy is what a checker worker notes for its successor.
type legacy struct {
	Settled flows.Settled
	// Dropped is how many of the socket's lost messages were repaired by then.
	Dropped uint64
	setup
}

// setup is what decides which reports a worker receives and passes on.
type setup struct {
	Namespace string
	Excluded  uint64 // see FlowServices.ExcludedDigest
}

// resumption is a pipe's part in restarts without a scan. pipe.mu guards it.
type resumption struct {
	journal *syncjournal.Journal // nil: there is none
	legacy
	earlier uint64 // messages that the socket lost before this worker
	// after is the position of the last loss or move. A Settled from before it is void.
	after uint64
}

// openJournal continues the previous worker's journal if that is complete, and otherwise begins one.
func (f *Manager) openJournal() resumption {
	now := setup{f.cfg.Namespace, f.want.Known.ExcludedDigest()}
	if files := f.cfg.Shelf.Files(); len(files) == 2 {
		var l legacy
		j, err := syncjournal.Resume(files[0], files[1], clock.Instant()-maxDowntime, &l)
		if err == nil {
			if err = f.continues(l, now); err == nil {
				return resumption{journal: j, legacy: l, earlier: l.Dropped}
			}
			_, _ = j.Socket.Close(), j.Close()
		}
		if len(f.host.Here) > 0 {
			f.cfg.Log.Info("connection sync has to read the IPVS table after this restart", "because", err)
		}
	}
	j, err := syncjournal.New(clock.Instant())
	if err != nil {
		f.cfg.Log.Warn("connection sync will have to read the IPVS table after each restart", "error", err)
	}
	return resumption{journal: j, legacy: legacy{setup: now}}
}

// shelve leaves a journal for the next worker, or none.
func (f *Manager) shelve(r resumption) {
	var files []*os.File
	if j := r.journal; j != nil {
		j.Alive(clock.Instant())
		files = []*os.File{j.Socket, j.File}
	}
	if err := f.cfg.Shelf.Put(files...); err != nil {
		f.cfg.Log.Warn("connection sync will have to read the IPVS table after a restart", "error", err)
	}
}

// continues returns why the previous worker's reports are not all that this one needs.
func (f *Manager) continues(l legacy, now setup) error {
	left := func(b flows.Batch) bool { return !slices.Contains(f.host.Here, b.VIP) }
	switch {
	case !f.undisturbed:
		return errors.New("a sync daemon of the kernel was restarted")
	case l.setup != now:
		return errors.New("the configuration has changed")
	case slices.ContainsFunc(l.Settled.VIPs, left):
		return errors.New("a VIP has moved")
	}
	return nil
}

// settle takes the relay's word. mu is held.
func (p *pipe) settle(s flows.Settled) {
	r := &p.resumption
	if r.journal == nil || s.Position < r.Settled.Position || s.Position > r.journal.Position() {
		return
	}
	// Reports about active-active VIPs cannot be replayed, because their order depends on when they were made.
	if active := p.active.Load(); s.Position <= r.after || active != nil && len(*active) > 0 {
		s.VIPs = nil
	}
	r.Settled, r.Dropped, r.Excluded = s, r.earlier+p.dropped[dropBusy], p.known.Load().ExcludedDigest()
	if p.heard.needed = 0; len(s.VIPs) == 0 {
		r.journal.Note(s.Position, nil)
		return
	}
	p.heard.needed = s.Position
	r.journal.Note(s.Position, r.legacy)
}

// unsettle makes the next restart scan, until the relay has handled a loss or a move. mu is held.
func (p *pipe) unsettle() {
	p.resumption.after = p.resumption.journal.Position()
	p.settle(flows.Settled{Position: p.resumption.Settled.Position})
}

// moved handles any change of the VIPs.
func (p *pipe) moved() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unsettle()
}

// settled returns the relay's last word if the backlog still has all later reports, or nil. mu is held.
func (p *pipe) settled() *flows.Settled {
	if s := p.resumption.Settled; len(s.VIPs) > 0 && p.heard.dropped <= s.Position {
		return &s
	}
	return nil
}

// closeJournal follows the end of the pipe's goroutines.
func (p *pipe) closeJournal() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r := &p.resumption; r.journal != nil {
		_ = r.journal.Close()
		r.journal = nil
	}
}
