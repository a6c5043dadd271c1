package why

import (
	"slices"
	"time"

	"quorate/api"
	"quorate/node"
)

// rootOf follows a move back to the event that began it; nil: nobody knows.
func (p *past) rootOf(t node.Entry, left *node.Entry, old string) *node.Entry {
	es := p.Entries
	if t.Reason == "order" || t.Reason == "cut-off" {
		return &t
	}
	if left != nil && left.Reason == "sync-group" && beginning(es, *left).Reason == "no-lease" {
		left = beginning(es, *left)
	}
	if upgrade := p.upgradeAt(t, left, old); upgrade != nil {
		return upgrade
	}
	if left != nil && (left.Reason == "no-lease" || left.Reason == "stall") { // both follow from something else
		if found := p.absence(t, old); found != nil {
			return found
		}
	}
	if left != nil && !outranked(*left) {
		if b := beginning(es, *left); !outranked(*b) { // else another instance of its group was
			return b // it gave up by itself
		}
	}
	if left == nil && t.Reason != "preempt" {
		if old == "" && t.Reason == "master-down" {
			return began(es, t)
		}
		found := p.silenced(t, old)
		if t.Reason == "priority-zero" && found != nil && found.Event == node.EventVRRPSilent {
			return nil // it has said that it leaves, and is silent after that anyhow
		}
		return found
	}
	if t.Reason == "master-down" { // and the owner before yielded when the two met again
		if found := p.silenced(t, old); found != nil {
			return found
		}
	}
	// The new owner has the higher priority: either a priority changed, or it has just started.
	var since time.Time // the last change of owner before this one
	for _, r := range p.reigns() {
		if r.at.Before(t.Time) && r.who != t.Node {
			since = r.at
		}
	}
	if at := lastTakeover(p.states, t.Node); GaveWay(t) && at >= 0 && p.states[at].Time.After(since) {
		since = p.states[at].Time // what made it the owner is not what made it yield
	}
	var found *node.Entry
	first := false // found is no change but what the new owner has begun with
	for k, e := range es {
		if e.Instance != t.Instance || e.Time.Before(since) || e.Time.After(t.Time.Add(api.MoveSpan)) {
			continue
		}
		loser := left != nil && e.Node == left.Node
		switch f := e.Facts; {
		case e.Event == node.EventVRRPPriority && !e.First && f.Ours != f.Theirs && (f.Ours > f.Theirs) == loser:
			// This change worked against the move.
		case loser && e.Event == node.EventVRRPPriority &&
			!e.Time.After(left.Time):
			found, first = &es[k], false
		case e.Node != t.Node, e.Time.After(t.Time): // by the same clock
		case e.From == "INIT", e.First && (e.Event == node.EventVRRPPriority || e.Reason == "fault-cleared"):
			found, first = &es[k], true
		case e.Event == node.EventVRRPPriority, e.To == "BACKUP" && (e.Reason == "fault-cleared" ||
			beginning(es, e).Reason == "stall"):
			found, first = &es[k], false
		}
	}
	// A push changes priorities without a vrrp.priority event.
	// Events from before the last advert that outranked the new owner did not cause the preemption.
	const clockError = time.Second
	if until := t.Time.Add(-t.Facts.Lasted - clockError); t.Facts.Lasted > 0 && t.Reason == "preempt" &&
		found != nil && found.Time.Before(until) {
		if push := pushed(es, t, old, until); push != nil {
			return push
		} else if first && p.between(t.Node, until, t.Time, func(e node.Entry) bool { return e.From == "INIT" }) == nil {
			return nil // unless it waited for the rest of its sync group to start
		}
	}
	switch {
	case found == nil:
		return pushed(es, t, old, since)
	case GaveWay(t) && t.Node == found.Node && (first || p.Silent[p.sender(t)] != "" && t.Time.Sub(found.Time) > 2*noticeSpan):
		return nil // it had that all along: what the better owner did is in a journal that is not there
	case resumes(es, *found):
		return found
	case first:
		return configured(es, *found)
	}
	return beginning(es, *found)
}

// resumes reports whether a transition ends the FAULT of a stopped keepalived.
func resumes(es []node.Entry, e node.Entry) bool {
	for _, o := range slices.Backward(es) {
		if o.Node == e.Node && o.Instance == e.Instance && isState(o) && o.Time.Before(e.Time) {
			return e.Reason == "fault-cleared" && o.Reason == "service-stopped"
		}
	}
	return false
}

// outranked says whether an owner stepped down for a better one.
func outranked(e node.Entry) bool {
	return e.Reason == "higher-priority" || e.Reason == "higher-address"
}

// began is what brought the first owner there: an instance that was started, or pushed, a moment
// before.
func began(es []node.Entry, t node.Entry) (found *node.Entry) {
	for _, e := range es {
		if e.Node == t.Node && e.Instance == t.Instance && e.From == "INIT" && !e.Time.After(t.Time) &&
			t.Time.Sub(e.Time) < causeSpan {
			found = configured(es, e)
		}
	}
	return found
}

// pushed is the configuration that has changed who is better.
func pushed(es []node.Entry, t node.Entry, old string, since time.Time) (found *node.Entry) {
	for k, e := range es {
		if e.Event == node.EventConfigApplied && !e.First &&
			(e.Node == t.Node || e.Node == old && (found == nil || found.Node == old)) &&
			e.Time.After(since) && !e.Time.After(t.Time) && t.Time.Sub(e.Time) < causeSpan {
			if at := firstApplied(es, k); !es[at].First && es[at].Time.After(since) {
				found = &es[at]
			}
		}
	}
	return found
}

// firstApplied follows the application of a generation back to the first one. Workers are told
// again of the one that they run, when they start for instance.
func firstApplied(es []node.Entry, k int) int {
	for at := k; at >= 0 && !es[k].First && es[k].Generation > 0; at-- {
		if e := es[at]; e.Node != es[k].Node || e.Event != node.EventConfigApplied {
			continue
		}
		local := es[at].Facts.Case == node.CaseLocal || es[k].Facts.Case == node.CaseLocal // it has no number of its own
		if es[at].Generation != es[k].Generation || local {
			break
		}
		k = at
	}
	return k
}

// configured is the start or the configuration that the first news of what an instance tracks
// belong to: they tell how everything is, and change nothing.
func configured(es []node.Entry, e node.Entry) *node.Entry {
	found := &e
	for k, o := range es {
		if o.Node == e.Node && o.Event == node.EventConfigApplied &&
			(sameCause(o, e) || !o.Time.After(e.Time)) {
			found = &es[firstApplied(es, k)]
		}
	}
	return found
}

// stoppedBy returns the configuration that stopped an instance, or nil. The vrrp worker logs both with
// one cause. Their times prove nothing, because a journal gives all entries of an earlier boot the same time
// if the clock has gone back.
func stoppedBy(es []node.Entry, stop node.Entry) *node.Entry {
	return find(es, func(e node.Entry) bool {
		byVRRPWorker := e.Event == node.EventConfigApplied && e.Facts.Case != node.CaseChecker
		return byVRRPWorker && !e.First && sameCause(e, stop)
	})
}

func find(es []node.Entry, is func(node.Entry) bool) *node.Entry {
	if at := slices.IndexFunc(es, is); at >= 0 {
		return &es[at]
	}
	return nil
}

// beginning is what an entry followed from: of the same cause, that which is no consequence.
func beginning(es []node.Entry, e node.Entry) *node.Entry {
	for k, o := range es {
		if sameCause(o, e) && slices.Contains([]string{"script", "process", "file", "link", "service", "bfd"},
			o.Event.Subject()) {
			return &es[k]
		}
	}
	if e.Reason == "sync-group" {
		for k, o := range es {
			if sameCause(o, e) && isState(o) && o.Reason != "sync-group" {
				return &es[k]
			}
		}
	}
	return &e
}
