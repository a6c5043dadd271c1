package overview

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"quorate/api/why"
	"quorate/node"
)

// Event is what has happened, on one director or on several at once.
type Event struct {
	Time    time.Time
	On      []Name
	Subject string
	Text    string
	Warn    bool

	kind node.EventKind
}

// togetherSpan is how far apart directors may tell of the same thing.
const togetherSpan = 5 * time.Second

// events are the last ones that anybody wants to know, the newest first.
func (p *Page) events(in Input, all names) {
	if in.Events == nil {
		return
	}
	for _, e := range slices.Backward(in.Events.Entries) {
		if isDetail(e) || in.Match != "" && !strings.Contains(e.Instance+" "+e.Detail, in.Match) {
			continue
		}
		x := Event{Time: e.Time, On: []Name{all.name(e.Node)}, Subject: subject(e), Text: text(e),
			Warn: e.Warn,
			kind: e.Event}
		if k := slices.IndexFunc(p.Events, x.isSame); k >= 0 {
			if on := &p.Events[k].On; !slices.Contains(*on, x.On[0]) { // else two workers say it
				*on = append(*on, x.On...)
			}
			continue
		}
		if len(p.Events) == MaxEvents {
			return
		}
		p.Events = append(p.Events, x)
	}
	for k := range p.Events {
		slices.SortFunc(p.Events[k].On, func(a, b Name) int { return cmp.Compare(a.Name, b.Name) })
	}
}

// isSame says whether somebody else tells of the same thing.
func (e Event) isSame(o Event) bool {
	return e.kind == o.kind && e.Subject == o.Subject && e.Text == o.Text &&
		o.Time.Sub(e.Time) < togetherSpan
}

// isDetail says whether an entry is for who looks into the journal, and not for the screen.
func isDetail(e node.Entry) bool {
	switch e.Event {
	case node.EventCheckFailed, node.EventNotifyDone, node.EventVRRPRejected, node.EventVRRPUnknownVRID,
		node.EventVRRPLowerPriority, node.EventAuditChange:
		return true
	}
	return e.First && !e.Warn || e.From == "INIT" && e.To == "BACKUP"
}

// subject is the name before an event's text. It is empty if the text has that name.
func subject(e node.Entry) string {
	switch e.Event {
	case node.EventScriptDown, node.EventScriptUp, node.EventProcessDown, node.EventProcessUp, node.EventBFDDown,
		node.EventBFDUp, node.EventServiceDown, node.EventServiceUp, node.EventFileValue, node.EventWorkerDied:
		return ""
	}
	return e.Instance
}

// text is what happened, in one line after the name of what it happened to.
func text(e node.Entry) string {
	because := func(s string) string {
		if why := cmp.Or(e.Detail, e.Reason); why != "" {
			return s + ": " + why
		}
		return s
	}
	switch {
	case e.Event.Subject() == "route", e.Event.Subject() == "bgp":
		return e.Detail
	case e.To == "MASTER":
		return because("became MASTER")
	case e.From == "MASTER":
		return because("left MASTER")
	case e.To == "FAULT" && e.Facts.Case == node.CasePrimary:
		return because("stands by")
	case e.To == "FAULT":
		return because("entered FAULT")
	case e.From == "FAULT":
		return "left FAULT: " + why.Sentence(e)
	}
	switch e.Event {
	case node.EventCheckDown:
		return because("lost a real server")
	case node.EventCheckUp:
		return because("regained a real server")
	case node.EventQuorumLost:
		return because("lost service quorum")
	case node.EventQuorumGained:
		return because("regained service quorum")
	}
	return why.Sentence(e)
}
