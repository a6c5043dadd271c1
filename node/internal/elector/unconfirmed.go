package elector

import (
	"time"

	"quorate/node/internal/event"
	"quorate/vrrp"
)

// pace is how promptly a "primary" script answers. A long timeout or keep_if_silent lets the script pass while
// its database hangs, and another host may be promoted meanwhile. So once an answer is overdue, the primary is
// unconfirmed: it keeps its VIPs only until another primary wants them.
type pace struct {
	usual     time.Duration // how long a passing attempt takes
	awaited   bool          // an attempt has begun since the last answer
	overdueAt time.Duration
	overdue   bool
	lost      bool          // since then, the VIPs have left this host or another primary has advertised
	lastSlow  time.Duration // the end of the latest attempt that took much longer than usual
}

// patience is how long an answer may take.
func (p *pace) patience() time.Duration { return time.Second + 2*p.usual }

// await runs at the start of each attempt.
func (p *pace) await(now time.Duration) {
	if !p.awaited {
		p.awaited, p.overdueAt = true, now+p.patience()
	}
}

// noteAnswer runs at the end of each attempt, after its result has been applied.
func (t *tracker) noteAnswer(e *Elector, ev event.ScriptResult) {
	p, took := &t.pace, e.now-t.started
	if took > p.patience()/2 { // a script may have a timeout of its own
		p.lastSlow = e.now
	}
	switch wasOverdue := p.overdue; {
	case ev.ExitCode == 0:
		*p = pace{usual: min(took, p.patience()), lastSlow: p.lastSlow}
		if wasOverdue {
			e.evaluate()
		}
	case !ev.Unanswered && !wasOverdue:
		p.awaited = false
	}
}

// overdueTime returns when a passing "primary" script becomes unconfirmed.
func (t *tracker) overdueTime() time.Duration {
	if p := &t.pace; t.script.Primary.V && t.Health() == vrrp.HealthGood && p.awaited && !p.overdue {
		return p.overdueAt
	}
	return never
}

// checkOverdue runs after every event. It also fails a script whose VIPs were lost, because that happens in the middle
// of a step of the instance.
func (t *tracker) checkOverdue(e *Elector) {
	if t.overdueTime() <= e.now {
		e.causes.Timer(e.now)
		t.pace.overdue = true
		e.evaluate()
	}
	if t.pace.lost {
		t.Resume(false, "no answer, and another director may be the primary")
		t.changed(e)
	}
}

// unconfirmedBy returns the overdue "primary" script that the instance follows, or nil.
func (i *instance) unconfirmedBy(e *Elector) *tracker {
	if i.succession.Outranks != 0 && e.now < i.awaitsPredecessor {
		return nil
	}
	for _, t := range e.trackers {
		if t.pace.overdue && i.cfg.Priority.V != vrrp.PriorityOwner && i.followsScript(e, t) {
			return t
		}
	}
	return nil
}

// unconfirmed returns policy.Input.Unconfirmed.
func (i *instance) unconfirmed(e *Elector) string {
	if t := i.unconfirmedBy(e); t != nil {
		return t.script.Name + " gets no answer, so any other primary comes first"
	}
	return ""
}

// loseUnconfirmed makes the instance's overdue script fail.
func (i *instance) loseUnconfirmed(e *Elector) {
	if t := i.unconfirmedBy(e); t != nil {
		t.pace.lost = true
	}
}

// endUnconfirmed runs when the instance leaves MASTER. It returns the transition with the right reason: vrrp takes
// every resignation for an override.
func (i *instance) endUnconfirmed(e *Elector, t vrrp.Transition) vrrp.Transition {
	if t.To != vrrp.Init { // a stop or a reload says nothing about the role
		i.loseUnconfirmed(e)
	}
	drained := i.own.override != nil && i.own.override.Drains()
	if t.Reason == vrrp.ReasonOrder && i.own.unconfirmed != "" && !drained {
		t.Reason, t.Facts.Theirs = vrrp.ReasonHigherPriority, i.m.MasterPriority()
	}
	return t
}
