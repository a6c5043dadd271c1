package elector

import (
	"fmt"
	"slices"
	"time"

	"quorate/config"
	"quorate/node/internal/event"
	"quorate/vrrp"
)

// catchUp is that wait.
type catchUp struct {
	shared bool // the directors share connections, as far as is known
	on     bool
	asked  uint64 // the last question: what was said before it is out of date
	// until is its end, counted from the first owner that was spared for it; 0: none was. It stays
	// for a while, so that a group which comes and goes does not prolong it.
	until time.Duration
	back  bool // an instance has left FAULT: nobody may have noticed yet what this host has missed
}

func (c *catchUp) waits() bool { return c.on && c.until != 0 }

func (c *catchUp) spared(now, most time.Duration) {
	if c.on && c.until == 0 {
		c.until = now + most
	}
}

// sightLost is how long after a wait there is no other one, unless an instance was in FAULT.
const sightLost = time.Minute

// flowsWait is how long it lasts at most.
func (e *Elector) flowsWait() time.Duration {
	switch {
	case e.running == nil:
		return config.FlowsWait
	case !e.running.Cluster.Shares():
		return 0
	case e.running.Cluster.FlowsWait.Set:
		return e.running.Cluster.FlowsWait.V
	}
	return config.FlowsWait
}

func (e *Elector) beginCatchUp() {
	c := &e.catchUp
	waiting := slices.ContainsFunc(e.instances, func(i *instance) bool { return i.m.Waits() != "" })
	if c.back && !waiting || c.until != 0 && e.now >= c.until+sightLost {
		c.until = 0
	}
	c.back = false
	if !c.shared || e.flowsWait() == 0 {
		return
	}
	c.on, c.asked = true, max(c.asked+1, uint64(e.now)) // a worker before this one may have asked too
	e.emit(event.AskCaught{ID: c.asked})
	e.restrain()
}

func (e *Elector) caught(ev event.Caught) {
	if ev.Off {
		e.catchUp.shared = false
	}
	if ev.Off || ev.ID == e.catchUp.asked {
		e.endCatchUp(false)
	}
}

// endCatchUp has priorities count again. late says that connections are still missing.
func (e *Elector) endCatchUp(late bool) {
	if !e.catchUp.on {
		return
	}
	e.catchUp.on = false
	for _, i := range e.instances {
		if late && i.m.Waits() != "" {
			e.causes.Timer(e.now)
			e.report(event.Entry{Instance: i.cfg.Name, Event: event.EventVRRPWaits, Warn: true, Detail: fmt.Sprintf(
				"initial connection sync is incomplete after %v; preemption is allowed again, and clients "+
					"may lose connections",
				e.flowsWait())})
		}
	}
	e.restrain()
}

// restrain tells all instances whether they are to leave living owners alone.
func (e *Elector) restrain() {
	for _, i := range e.instances {
		i.step(e, vrrp.SetNoPreempt{Why: e.waitsFor()})
	}
}

func (e *Elector) waitsFor() string {
	switch {
	case e.onProbation:
		return "this director's vrrp worker crashed repeatedly"
	case e.catchUp.on:
		return "this director has not finished its initial connection sync"
	}
	return ""
}

// waits tells of an owner of lower priority that keeps its addresses for now.
func (i *instance) waits() (c event.Condition, is bool) {
	why := i.m.Waits()
	if why == "" {
		return c, false
	}
	return event.Condition{Kind: event.EventVRRPWaits, Subject: i.cfg.Name, Remark: true, Reported: true,
		SinceAt: i.waitsSince, Peer: i.m.Master().String(), Text: fmt.Sprintf("%v stays owner for now: %s",
			i.m.Master(), why)}, true
}
