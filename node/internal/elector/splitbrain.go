package elector

import (
	"fmt"
	"net/netip"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/node/internal/event"
	"quorate/vrrp"
)

const (
	tenureKept      = 10 * time.Minute // long enough for an audit or two after a partition
	minOverlap      = time.Second      // a shorter overlap is part of a takeover
	auditSoon       = time.Second      // after an advert of a second master
	auditEvery      = 30 * time.Second
	splitBrainEvery = 500 * time.Millisecond // audits during a split brain
	splitBrainGone  = 3 * time.Second        // without a reply from the other master
	splitBrainShown = time.Hour              // how long status mentions it afterwards
)

// splitBrain is a period in which another director was master too. Directors answer audits from what their
// kernels hold. The later of the two masters reports it, because it knows why it took over.
type splitBrain struct {
	with         string
	since, ended time.Duration
	told         bool
	seen         time.Duration // the last reply that showed it
	later, cause string        // which director became master second, and why
}

// SplitBrain is a finished period in which this director and another one were both MASTER. Only one
// of the two reports it.
type SplitBrain struct {
	With    string        `json:"with"`
	Lasted  time.Duration `json:"lasted_ns"`
	Ended   time.Time     `json:"ended"` // stamped by the driver from EndedAt
	EndedAt time.Duration `json:"-"`
}

// finished returns the last split brain, if it ended within the last hour. It counts until the other
// director was last known to be MASTER.
func (d *splitBrain) finished(now time.Duration) *SplitBrain {
	if !d.told || d.ended <= 0 || now-d.ended >= splitBrainShown || d.seen-d.since < minOverlap {
		return nil
	}
	return &SplitBrain{With: d.with, Lasted: d.seen - d.since, EndedAt: d.seen}
}

func (d *splitBrain) lasts() bool { return d.with != "" && d.ended == 0 }

// holding answers an audit about the present.
func (i *instance) holding(e *Elector, now time.Duration, a netip.Addr) *event.Holding {
	if !a.IsValid() || i.first() != a {
		return nil
	}
	l := e.links[i.dev(i.cfg.VIPs[0])]
	owner := i.m.State() == vrrp.Master
	if l == nil || owner && i.fence.armed && i.fence.until < now || i.otherIsMaster(e) {
		return nil
	}
	at, has := l.seen[a]
	if !has {
		return nil
	}
	if owner { // it may have had the VIP earlier while it was fenced
		at = max(at, i.last.at)
	}
	return &event.Holding{For: now - at, Owner: owner}
}

// lastTenure answers an audit about the past.
func (i *instance) lastTenure(now time.Duration, a netip.Addr) *event.Tenure {
	r := i.tenure
	told := i.splitBrain.told && i.splitBrain.since < r.Ended && i.splitBrain.ended >= r.Began
	if a.IsValid() && i.first() == a && r.Ended > 0 && now-r.Ended < tenureKept && !told {
		return &event.Tenure{Began: now - r.Began, Ended: now - r.Ended, Why: r.Why}
	}
	return nil
}

// endTenure records a tenure before the transition overwrites its start. The lease fence may have ended it
// earlier.
func (i *instance) endTenure(now time.Duration) {
	i.tenure = event.Tenure{Began: i.last.at, Ended: now, Why: i.last.reason + ": " + i.last.detail}
	if i.fence.armed {
		i.tenure.Ended = min(now, i.fence.until)
	}
}

// reportPastSplitBrain reports a split brain that neither director could see at the time.
func (i *instance) reportPastSplitBrain(e *Elector, with string, r event.Tenure) {
	// The answer may have been delayed, so the end is counted from the question.
	d := splitBrain{with: with, since: max(i.last.at, e.now-r.Began), ended: i.audit.asked - r.Ended, told: true,
		later: "this director", cause: i.last.reason + ": " + i.last.detail}
	if e.now-r.Began > i.last.at {
		d.later, d.cause = with, r.Why
	}
	if d.ended-d.since < minOverlap || i.splitBrain.lasts() || i.splitBrain.told && i.splitBrain.ended >= d.since {
		return
	}
	d.seen = d.ended
	i.splitBrain = d
	i.finishSplitBrain(e, with, d.ended)
	e.report(event.Entry{Instance: i.cfg.Name, Event: event.EventVRRPDouble, Warn: true,
		Detail: fmt.Sprintf(
			"%s while they could not reach each other; the split brain ended %v ago; %s had become "+
				"owner (reason %s)",
			i.splitBrainText(), spell(r.Ended), d.later, d.cause)})
}

// checkSplitBrain evaluates an audit reply. It takes two in a row, because one may be part of an election.
func (i *instance) checkSplitBrain(e *Elector, ev event.PeerReply) {
	d := &i.splitBrain
	ours := e.now - i.last.at
	if h := ev.Holds; h != nil && h.Owner && h.For >= ours {
		if d.with != ev.From || !d.lasts() {
			*d = splitBrain{with: ev.From, since: e.now - ours, later: "this director",
				cause: i.last.reason + ": " + i.last.detail}
			i.audit.due = min(i.audit.due, e.now+splitBrainEvery)
		} else if !d.told {
			d.told = true
			e.report(event.Entry{Instance: i.cfg.Name, Event: event.EventVRRPDouble, Warn: true,
				Detail: fmt.Sprintf("split brain: %s and this director both answer for %v (for %v so far); "+
					"this director became owner (reason %s)",
					d.with, i.first(), spell(ours), d.cause)})
		}
		if d.seen = e.now; d.told { // adverts have not settled it, so the priorities are compared by query
			i.peers.Announce(e.now)
		}
		return
	}
	if d.with == ev.From {
		i.endSplitBrain(e, d.with+" released the VIP")
	}
	if ev.Was != nil {
		i.reportPastSplitBrain(e, ev.From, *ev.Was)
	}
}

func (i *instance) endSplitBrain(e *Elector, why string) {
	d := &i.splitBrain
	if !d.lasts() {
		return
	}
	if i.m.State() == vrrp.Master { // clients may have resolved the VIP to the other master
		i.verifyARP(e)
		i.finishSplitBrain(e, d.with, d.seen)
	}
	if d.ended = e.now; !d.told {
		i.splitBrain = splitBrain{}
		return
	}
	e.report(event.Entry{Instance: i.cfg.Name, Event: event.EventVRRPDouble, To: "over", Detail: i.splitBrainText() + ": " + why})
}

func (i *instance) splitBrainText() string {
	return fmt.Sprintf("%s and this director were both MASTER for %v (split brain for %v)",
		i.splitBrain.with, i.first(),
		spell(i.splitBrain.ended-i.splitBrain.since))
}

// recentSplitBrain is the remark that follows a split brain.
func (i *instance) recentSplitBrain(now time.Duration) (c event.Condition, is bool) {
	d := &i.splitBrain
	if !d.told || d.ended <= 0 || now-d.ended >= splitBrainShown {
		return c, false
	}
	return event.Condition{Kind: event.EventVRRPDouble, Subject: i.cfg.Name, Remark: true, Reported: true,
		SinceAt: d.since,
		Text:    i.splitBrainText() + "; " + d.later + " had become owner (reason " + d.cause + ")",
		Todo:    "clusterctl why " + shellescape.Quote(i.cfg.Name)}, true
}

func spell(d time.Duration) time.Duration { return d.Round(10 * time.Millisecond) }
