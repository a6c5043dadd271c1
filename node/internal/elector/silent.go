package elector

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"quorate/node/internal/event"
	"quorate/vrrp"
)

// silence is the state of a script with keep_if_silent. Such a script asks an agent, such as Patroni, about a
// service that can run without it. While the agent does not answer, the script keeps passing.
//
// A "primary" script keeps passing only while this director holds a VIP that follows it, so an old result never
// gains a VIP. The instance resigns meanwhile, and any other primary takes the VIP at once.
type silence struct {
	keeping  bool // the script passes only by its last result
	since    time.Duration
	detail   string // of the last attempt without an answer
	reported bool   // it has lasted for silenceRipe

	// doubt says what has contradicted the last pass, which then cannot be kept. lost says that this was an election
	// rather than an answer, so that fall does not apply.
	doubt   string
	lost    bool
	doubtAt time.Duration
}

// silenceRipe keeps a stall or a restart of the agent from raising an alert.
const silenceRipe = 10 * time.Second

// ends reports whether a kept result must be dropped now.
func (s *silence) ends() bool { return s.keeping && s.lost }

func (t *tracker) keepsIfSilent() bool { return t.script != nil && t.script.KeepIfSilent.V }

// unanswered applies an attempt without an answer to a script that passes. It reports whether the verdict changed.
func (t *tracker) unanswered(e *Elector, detail string) bool {
	s := &t.silence
	switch {
	case !t.judged: // see keepRole
		s.doubt = "the changed check has never passed"
	case t.script.Primary.V && !slices.ContainsFunc(e.instances, func(i *instance) bool { return i.holdsFor(e, t) }):
		s.doubt = cmp.Or(s.doubt, "this director holds no VIP that follows it")
	}
	if s.doubt != "" {
		t.stopKeeping(detail)
		return true
	}
	if s.detail = detail; !s.keeping {
		s.keeping, s.since = true, e.now
		e.evaluate()
	}
	if !s.reported && e.now-s.since >= silenceRipe {
		s.reported = true
		e.report(event.Entry{Instance: t.script.Name, Event: event.EventScriptStale, Warn: true,
			Detail: t.silentCondition().Text})
	}
	return false
}

// stopKeeping fails the script at once.
func (t *tracker) stopKeeping(detail string) {
	t.Resume(false, detail+"; the last result is not kept, because "+t.silence.doubt)
	t.silence = silence{}
}

// updateSilence runs after a result has been applied.
func (t *tracker) updateSilence(e *Elector, ev event.ScriptResult) {
	switch wasKeeping := t.silence.keeping; {
	case ev.ExitCode == 0 || t.Health() != vrrp.HealthGood:
		if t.silence = (silence{}); wasKeeping {
			e.evaluate()
		}
	case !ev.Unanswered && !ev.Skipped:
		t.silence.doubt = "the last answer was a failure"
	}
}

// followsScript reports whether the instance, or its sync group, may be MASTER only while a "primary" script passes.
func (i *instance) followsScript(e *Elector, t *tracker) bool {
	required := func(l vrrp.Tracked) bool { return l.Tracker == t.Tracker && l.Weight == 0 && !l.Reverse }
	return t.script.Primary.V &&
		slices.ContainsFunc(i.movesWith(), func(m *instance) bool { return slices.ContainsFunc(m.tracks(e), required) })
}

// holdsFor reports whether the instance has its VIPs because of a "primary" script, and could give way to another
// primary. One that has not started may be about to adopt them.
func (i *instance) holdsFor(e *Elector, t *tracker) bool {
	holds := i.m.State() == vrrp.Master || !i.started
	return holds && i.cfg.Priority.V != vrrp.PriorityOwner && i.followsScript(e, t)
}

// unconfirmed returns policy.Input.Unconfirmed.
func (i *instance) unconfirmed(e *Elector) string {
	for _, t := range e.trackers {
		if t.silence.keeping && i.cfg.Priority.V != vrrp.PriorityOwner && i.followsScript(e, t) {
			return t.script.Name + " gets no answer, so any other primary comes first"
		}
	}
	return ""
}

// endUnconfirmed runs when the instance leaves MASTER. It returns the transition with the right reason: vrrp takes
// every resignation for an override.
func (i *instance) endUnconfirmed(e *Elector, t vrrp.Transition) vrrp.Transition {
	if t.To != vrrp.Init { // a stop or a reload says nothing about the role
		i.doubtPrimary(e, i.cfg.Name+" has left this host")
	}
	drained := i.own.override != nil && i.own.override.Drains()
	if t.Reason == vrrp.ReasonOrder && i.own.unconfirmed != "" && !drained {
		t.Reason, t.Facts.Theirs = vrrp.ReasonHigherPriority, i.m.MasterPriority()
	}
	return t
}

// doubtPrimary records a sign that this host is no longer the primary. It outdates all that the same agent has
// said: a deposed primary must not get the replicas' VIP either. The scripts fail at their next tick, because this
// runs in the middle of a step of the instance.
func (i *instance) doubtPrimary(e *Elector, why string) {
	for _, primary := range e.trackers {
		if !primary.keepsIfSilent() || !i.followsScript(e, primary) {
			continue
		}
		for _, t := range e.trackers {
			if t.keepsIfSilent() && t.script.Check.Target() == primary.script.Check.Target() {
				t.silence.doubt, t.silence.lost, t.silence.doubtAt = why, true, e.now
			}
		}
	}
}

func (t *tracker) silentCondition() event.Condition {
	return event.Condition{Kind: event.EventScriptStale, Subject: t.script.Name, Reported: true, SinceAt: t.silence.since,
		Text: fmt.Sprintf("vrrp_script %s gets no answer, so its last result (good) stays in force: %s",
			t.script.Name, t.silence.detail),
		Todo: "start the program that answers this check. Until then, a restart of the service or of clusterd " +
			"can leave the VIPs without an owner"}
}
