package fitness

import (
	"cmp"
	"slices"
)

// Verdict is the short form of an Answer.
type Verdict string

// Verdicts. Unknown never counts as Fit.
const (
	Fit     Verdict = "fit"
	Unfit   Verdict = "unfit"
	Unknown Verdict = "unknown"
)

// Reason is why a director is not known to be fit.
type Reason string

// Reasons, the gravest first.
const (
	HostFault        Reason = "host"
	NoService        Reason = "service"
	NoListener       Reason = "listener"
	LacksConnections Reason = "connections"
	NoScript         Reason = "script"
	CheckFails       Reason = "check"
	LacksOthers      Reason = "other-connections"
	LacksServer      Reason = "server"
	SyncUnconfirmed  Reason = "sync"
	Unreported       Reason = "unreported" // the director runs an older release
)

// Answer says whether a director would serve an instance as well as its owner.
type Answer struct {
	Verdict Verdict `json:"verdict"`
	Reason  Reason  `json:"reason,omitempty"`
	Subject string  `json:"subject,omitempty"` // the check, script, virtual server or real server, if it is known
}

// Judge compares a candidate with the owner. Either is nil if its facts are not known.
func Judge(candidate, owner *Facts) Answer {
	if candidate == nil {
		return Answer{Unknown, Unreported, ""}
	}
	contrast, theirs := Unfit, owner
	if owner == nil { // it may have the same fault
		contrast, theirs = Unknown, &Facts{}
	}
	if name, found := candidate.Host.beyond(theirs.Host); found {
		return Answer{contrast, HostFault, name}
	}
	if name, found := candidate.Services.beyond(theirs.Services); found {
		return Answer{contrast, NoService, name}
	}
	if name, found := candidate.Ports.beyond(theirs.Ports); found {
		return Answer{contrast, NoListener, name}
	}
	script, lacksScript := candidate.Scripts.beyond(theirs.Scripts)
	server, lacksServer := candidate.Servers.beyond(theirs.Servers)
	switch {
	case candidate.Sync == Missing:
		return Answer{Unfit, LacksConnections, ""}
	case lacksScript:
		return Answer{contrast, NoScript, script}
	case candidate.Check != "" && theirs.Check == "":
		return Answer{contrast, CheckFails, candidate.Check}
	case candidate.Sync == Incomplete:
		return Answer{Unfit, LacksOthers, ""}
	case lacksServer && candidate.Servers.Len() >= theirs.Servers.Len():
		return Answer{contrast, LacksServer, server}
	case candidate.Sync == Unconfirmed:
		return Answer{Unknown, SyncUnconfirmed, ""}
	}
	return Answer{Verdict: Fit}
}

// OwnerFails reports whether the owner has a fault that the candidate lacks, and that is a reason to move a VIP or
// costs clients. Such an owner is never protected, whatever the candidate's own faults are.
func OwnerFails(owner, candidate *Facts) bool {
	_, tracker := owner.Trackers.beyond(candidate.Trackers)
	_, host := owner.Host.beyond(candidate.Host)
	_, service := owner.Services.beyond(candidate.Services)
	_, port := owner.Ports.beyond(candidate.Ports)
	_, script := owner.Scripts.beyond(candidate.Scripts) // it may be the check that would have moved the VIP
	costsClients := host || service || port
	return tracker || script || costsClients
}

// FailsClients reports whether the director is known to fail clients that the owner serves. A failed check is not
// enough, because it may be a preference, and neither is one real server, which the owner may not have checked yet.
// A script that cannot run may only write a log.
func (a Answer) FailsClients() bool {
	return a.Verdict == Unfit && slices.Contains([]Reason{HostFault, NoService, NoListener, LacksConnections}, a.Reason)
}

// AboutConnections reports whether the reason is connection sync.
func (a Answer) AboutConnections() bool {
	return a.Reason == LacksConnections || a.Reason == LacksOthers || a.Reason == SyncUnconfirmed
}

// Protects reports whether an owner keeps its VIP from a candidate for as long as their facts stay the same.
func Protects(owner, candidate *Facts) bool {
	return Judge(candidate, owner).Verdict == Unfit && !OwnerFails(owner, candidate)
}

// Fitter reports whether a is the better successor of two backups: b would not preempt it.
func Fitter(a, b *Facts) bool {
	theirs := Judge(b, a)
	return theirs.Verdict != Fit && Judge(a, b).Reason != theirs.Reason && !OwnerFails(a, b) &&
		(theirs.Verdict == Unfit || Judge(a, b).Verdict == Fit)
}

// hostFaults describes some names in Facts.Host.
var hostFaults = map[string]string{
	NoIPVS:      "has no IPVS in its kernel",
	Clients:     "fails its clients",
	Hung:        "has a program that does not accept connections",
	Refusal:     "has a firewall that refuses the owner's clients",
	AllowList:   "has a firewall that admits only some addresses to a service",
	Certificate: "presents a certificate that has expired or is not valid yet",
}

// String is a phrase that follows the director's name: "has no real server for tcp 192.0.2.1:80".
func (a Answer) String() string {
	switch a.Reason {
	case HostFault:
		if phrase, known := hostFaults[a.Subject]; known {
			return phrase
		} else if OfLink(a.Subject) {
			return "has a fault on the path to its gateway"
		}
		return "would drop client traffic (doctor's check " + cmp.Or(a.Subject, "of the host") + " fails)"
	case NoService:
		return "has too few real servers for " + cmp.Or(a.Subject, "a virtual server")
	case NoListener:
		return "has no program that listens on " + cmp.Or(a.Subject, "a probed port")
	case LacksConnections:
		return "lacks some of the owner's connections"
	case NoScript:
		return "cannot run " + cmp.Or(a.Subject, "some scripts")
	case CheckFails:
		return "fails its check " + a.Subject
	case LacksOthers:
		return "lacks some connections of other VIPs"
	case LacksServer:
		return "cannot reach " + cmp.Or(a.Subject, "some real servers")
	case SyncUnconfirmed:
		return "has not finished its initial connection sync"
	case Unreported:
		return "runs a release that does not report its fitness"
	}
	return "is fit"
}
