package raftstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"quorate/cluster/replica"
	"quorate/node/host/clock"
)

// maxBatch bounds how many inputs one pass of the loop takes, so that a flood of proposals cannot
// delay a heartbeat.
const maxBatch = 512

func (g *Group) run() {
	defer close(g.looped)
	var timer alarm
	var err error
	if timer.Alarm, err = clock.NewAlarm(); err == nil {
		defer timer.Close()
	}
	for rests := true; err == nil; {
		rests, err = g.turn(&timer, rests)
	}
	if errors.Is(err, errStop) {
		err = nil
	}
	g.finish(err)
	if err != nil {
		// The others must see at once that this member is gone and stop waiting for it.
		g.tr.close()
	}
	close(g.toDisk)
	<-g.stored
	g.keeps.Wait()
}

// turn takes what there is and does what follows. A state machine that panics ends a volatile
// group, but not the process, which does more important things.
func (g *Group) turn(timer *alarm, wait bool) (rests bool, err error) {
	if _, volatile := g.disk.(*memory); volatile {
		defer func() {
			if p := recover(); p != nil {
				err = fmt.Errorf("panic: %v", p)
				g.log.Error("internal error", "error", err, "stack", string(debug.Stack()))
			}
		}()
	}
	if err = g.inputs(timer, wait); err == nil {
		rests, err = g.actions()
	}
	g.publish()
	return rests, err
}

// alarm is a timer that knows when it rings, by the group's clock. A Go timer would wake the process
// at each deadline that a heartbeat has put off.
type alarm struct {
	*clock.Alarm
	at time.Duration
}

func (a *alarm) set(at, now time.Duration) {
	if at != a.at {
		a.at = at
		a.Set(clock.Instant() + at - now)
	}
}

// inputs hands in what there is. If there is nothing it waits for something, or not.
func (g *Group) inputs(timer *alarm, wait bool) error {
	for range maxBatch {
		at, _ := g.rep.Deadline()
		now := time.Since(g.began)
		if !wait && len(g.recv)+len(g.work)+len(g.reports)+len(g.saved)+len(g.kept) == 0 && now < at {
			return nil
		}
		timer.set(at, now)
		wait = false
		select {
		case <-timer.C:
			if !timer.Rang() {
				continue
			}
			timer.at = 0
			g.step(replica.Tick{})
			g.lost.Store(g.rep.Lost())
			if g.rep.Lost() && !g.electing() {
				g.step(replica.GiveUp{Err: g.noQuorum()})
			}
		case m := <-g.recv:
			g.receive(m)
		case ev := <-g.work:
			if _, end := ev.(replica.Close); end && g.abrupt.Load() {
				return errStop
			}
			g.step(ev)
		case err := <-g.saved:
			if err != nil {
				return err
			}
			g.step(replica.Saved{})
		case err := <-g.kept:
			if err != nil {
				return err
			}
			g.step(replica.Kept{})
		case r := <-g.reports:
			if err := g.report(r); err != nil {
				return err
			}
		}
	}
	return nil
}

func (g *Group) step(ev replica.Event) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.rep.Step(time.Since(g.began), ev)
}

func (g *Group) receive(p parcel) {
	if g.cfg.Filter(p.m) {
		g.step(replica.Received{Message: p.m, Content: p.content})
	}
	if p.taken != nil {
		close(p.taken)
	}
}

func (g *Group) report(r report) error {
	switch {
	case r.removed:
		return replica.ErrRemoved
	case r.gone:
		g.step(replica.Gone{ID: r.id})
	case r.snap:
		g.step(replica.SnapshotSent{ID: r.id, Failed: r.failure})
	case r.failure:
		g.step(replica.Unreachable{ID: r.id})
	}
	return nil
}

// actions carries out some of what the replica wants done, and reports whether that was all. It may
// take long, as when something large is applied, so the loop looks for heartbeats in between.
func (g *Group) actions() (all bool, err error) {
	acts := g.ready()
	for _, a := range acts {
		if err := g.act(a); err != nil {
			return false, err
		}
	}
	return len(acts) == 0, nil
}

func (g *Group) ready() []replica.Action {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.rep.Ready()
}

var logLevels = map[replica.Level]slog.Level{replica.LevelDebug: slog.LevelDebug, replica.LevelInfo: slog.LevelInfo,
	replica.LevelWarn: slog.LevelWarn, replica.LevelError: slog.LevelError}

func (g *Group) act(a replica.Action) error {
	switch a := a.(type) {
	case replica.Save:
		g.toDisk <- a
	case replica.Keep:
		g.keeps.Go(func() { g.kept <- g.keep(a) })
	case replica.Send:
		g.send(a)
	case replica.Answer:
		if w := g.take(a.ID); w != nil {
			w.done(outcome{res: a.Result, err: a.Err})
		}
	case replica.Applied:
		g.mu.Lock()
		close(g.changed)
		g.changed = make(chan struct{})
		g.mu.Unlock()
		g.cfg.Changed()
	case replica.Peers:
		if g.loaded { // first, for who listens must know a newcomer before it is called
			g.cfg.Roster(*g.rep.Roster())
		}
		for _, m := range a.Members {
			if m.ID != g.cfg.Self.ID {
				g.tr.setPeer(m.ID, m.Address, g.loaded && m.Learner)
			}
		}
		for _, m := range a.Rekeyed {
			g.tr.hangUp(m)
		}
		for _, id := range a.Gone {
			if id != g.cfg.Self.ID {
				g.tr.removePeer(id)
			}
		}
	case replica.Report:
		g.log.Log(context.Background(), logLevels[a.Level], a.Text, a.Args...)
	case replica.Stop:
		if a.Err != nil {
			return a.Err
		}
		return errStop
	}
	return nil
}

func (g *Group) send(a replica.Send) {
	m := a.Message
	s := sending{snap: m.GetType() == raftpb.MsgSnap, quick: overtakes(m)}
	sent := false
	if g.cfg.Filter(m) {
		if s.snap {
			s.make = func() []byte { return g.marshal(a.Whole()) }
		} else {
			s.data = g.marshal(m)
		}
		sent = (s.snap || s.data != nil) && g.tr.send(m.GetTo(), s)
	}
	if s.snap && !sent {
		g.step(replica.SnapshotSent{ID: m.GetTo(), Failed: true})
	}
}

func (g *Group) marshal(m *raftpb.Message) []byte {
	b, err := proto.Marshal(m)
	if err != nil {
		g.log.Error("cannot marshal a message", "type", m.GetType().String(), "error", err)
	}
	return b
}

// overtakes says whether a message may arrive before those that were sent earlier. What is appended
// to a log must come in order: a gap costs a question, and the large message once more.
func overtakes(m *raftpb.Message) bool {
	switch m.GetType() {
	case raftpb.MsgApp, raftpb.MsgSnap, raftpb.MsgProp:
		return false
	}
	return true
}

// publish makes Status current.
func (g *Group) publish() {
	st := g.rep.Status()
	g.status.Store(&st)
}
