package elector

import (
	"fmt"
	"slices"
	"time"

	"quorate/config"
	"quorate/node/internal/event"
)

// crashLoop is the period after repeated crashes of the vrrp worker.
type crashLoop struct {
	on           bool
	since, until time.Duration
}

func (e *Elector) beginCrashLoop(d time.Duration) {
	e.crashLoop = crashLoop{true, e.now, e.now + d}
	e.report(event.Entry{Event: event.EventVRRPProbation, Warn: true, Detail: fmt.Sprintf(
		"the vrrp worker crashed repeatedly: for %v this director does not preempt, and takes over "+
			"only VIPs that have no owner", d)})
}

func (e *Elector) endCrashLoop() {
	e.causes.Timer(e.now)
	e.crashLoop.on = false
	e.constrainAll()
	e.report(event.Entry{Event: event.EventVRRPProbation, Detail: "no recent crashes: preemption is allowed again"})
}

// initialSync is the wait until the kernel has the connections of the other directors.
type initialSync struct {
	enabled bool // the directors share connections, as far as is known
	pending bool
	asked   uint64 // the last AskCaught; answers to earlier ones are out of date
	// until is the end of the wait, counted from the first preemption that it prevented; 0 before that.
	// It is kept for syncAgainAfter, so that a flapping sync group does not prolong the wait.
	until time.Duration
	again bool // an instance has left FAULT or a stall, so this host may have missed connections
}

const syncAgainAfter = time.Minute

func (s *initialSync) deadline() (time.Duration, bool) { return s.until, s.pending && s.until != 0 }

// syncWait returns the longest wait.
func (e *Elector) syncWait() time.Duration {
	switch c := e.cluster(); {
	case e.generations.Running != nil && !c.Shares():
		return 0
	case c.FlowsWait.Set:
		return c.FlowsWait.V
	}
	return config.FlowsWait
}

func (e *Elector) beginSync() {
	s := &e.sync
	waiting := slices.ContainsFunc(e.instances, func(i *instance) bool { return i.m.Waits() != "" })
	if s.again && !waiting || s.until != 0 && e.now >= s.until+syncAgainAfter {
		s.until = 0
	}
	s.again = false
	if !s.enabled || e.syncWait() == 0 {
		return
	}
	s.pending, s.asked = true, max(s.asked+1, uint64(e.now)) // a previous worker may have asked too
	e.emit(event.AskCaught{ID: s.asked})
	e.constrainAll()
}

func (e *Elector) syncDone(ev event.Caught) {
	e.sync.enabled = e.sync.enabled && !ev.Off
	if e.sync.pending && (ev.Off || ev.ID == e.sync.asked) {
		e.sync.pending = false
		e.constrainAll()
	}
}

func (e *Elector) syncTimedOut() {
	for _, i := range e.instances {
		if i.m.Waits() != "" {
			e.causes.Timer(e.now)
			e.report(event.Entry{Instance: i.cfg.Name, Event: event.EventVRRPWaits, Warn: true, Detail: fmt.Sprintf(
				"initial connection sync is incomplete after %v; preemption is allowed again, and clients "+
					"may lose connections", e.syncWait())})
		}
	}
	e.sync.pending = false
	e.constrainAll()
}

// beginWait records that the instance would have preempted by now.
func (i *instance) beginWait(e *Elector) {
	i.own.waitsSince = e.now
	if s := &e.sync; s.pending && s.until == 0 {
		s.until = e.now + e.syncWait()
	}
}

// waits is the condition that an owner of lower priority keeps the VIPs for now.
func (i *instance) waits() (c event.Condition, is bool) {
	why := i.m.Waits()
	if why == "" {
		return c, false
	}
	return event.Condition{Kind: event.EventVRRPWaits, Subject: i.cfg.Name, Remark: true, Reported: true,
		SinceAt: i.own.waitsSince, Peer: i.m.Master().String(),
		Text: fmt.Sprintf("%v stays owner for now: %s", i.m.Master(), why)}, true
}
