package released

import (
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"time"

	"quorate/internal/rules/problem"
	"quorate/node"
	"quorate/vrrp"
)

var (
	generation = regexp.MustCompile(`^generation (\d+)`)
	// The alternatives are the wording of c5548a8c.
	waited  = regexp.MustCompile(`(?:no higher priority seen|nothing better) for ([0-9][\w.µ]*\w)`)
	stalled = regexp.MustCompile(`(?:stalled|stood still) for (?:at least )?([0-9][\w.µ]*\w)`)
	noPing  = regexp.MustCompile(`stopped answering pings`)
	drained = regexp.MustCompile(`(no longer )?(drained)(?: locally)? by (\S+?),?(?: |$)|(no longer )?moved to (\S+) by (\S+?),?(?: |$)`)
)

// Entry adds the facts to a journal entry.
func Entry(e node.Entry) node.Entry {
	if detail, todo, found := strings.Cut(e.Detail, ". What to do: "); found && e.Todo == "" && e.Warn {
		e.Detail, e.Todo = detail, todo
	}
	f := &e.Facts
	switch {
	case *f != node.Facts{}:
	case e.Event == node.EventConfigApplied:
		if m := generation.FindStringSubmatch(e.Detail); m != nil && e.Generation == 0 {
			e.Generation, _ = strconv.ParseInt(m[1], 10, 64)
		}
		if strings.Contains(e.Detail, " virtual servers, ") {
			f.Case = node.CaseChecker
		}
	case e.Event == node.EventConfigRenamed:
		f.Name, _, _ = strings.Cut(e.Detail, " -> ")
	case e.Event == node.EventHostUncleanStop && strings.HasSuffix(e.Detail, "killed or crashed"):
		f.Case = node.CaseKilled
	case e.Event == node.EventHostUncleanStop && strings.HasSuffix(e.Detail, "lost power"):
		f.Case = node.CaseReboot
	case e.Event.Subject() == "check":
		f.Name, _, _ = strings.Cut(e.Detail, ": ")
	case e.Event == node.EventVRRPPriority && e.Trigger == "administrative override":
		*f = override(e.Detail, e.Node)
	case e.Event == node.EventVRRPLapse, e.Event == node.EventVRRPFiltered, e.Event == node.EventVRRPConflict,
		e.Event.Subject() == "vrrp" && e.From != "":
		*f = transition(e.Reason, e.Detail, e.Node)
	}
	return e
}

func override(detail, director string) node.Facts {
	m := drained.FindStringSubmatch(detail)
	if m != nil && m[2] == "" {
		return node.Facts{Override: node.OverrideFailover, Ended: m[4] != "", Name: m[5], By: m[6]}
	} else if m != nil {
		return node.Facts{Override: node.OverrideDrain, Ended: m[1] != "", Name: director, By: m[3]}
	}
	return node.Facts{Override: node.OverrideDrain, Name: director}
}

func transition(reason, detail, director string) (f node.Facts) {
	if reason == "order" {
		f = override(detail, director)
	}
	for _, w := range strings.FieldsFunc(detail, func(r rune) bool { return r == ' ' || r == ',' }) {
		if a, err := netip.ParseAddr(w); err == nil && !f.Peer.IsValid() {
			f.Peer = a
		}
	}
	for _, re := range []*regexp.Regexp{stalled, waited} {
		if m := re.FindStringSubmatch(detail); m != nil {
			f.Lasted, _ = time.ParseDuration(m[1])
		}
	}
	if noPing.MatchString(detail) {
		f.Case = vrrp.CaseNoPing
	}
	return f
}

// Instance adds the facts to the status of an instance.
func Instance(in node.InstanceStatus) node.InstanceStatus {
	if in.Facts == (node.Facts{}) && in.State != "FAULT" {
		in.Facts = transition(in.Reason, in.Detail, "")
	}
	if in.Failing != nil {
		return in
	}
	if name, _, _ := strings.Cut(in.Detail, ": "); in.Reason == "track-failed" {
		in.Failing = []string{name}
	}
	for part := range strings.SplitSeq(in.Lowered, "), ") {
		if name, _, _ := strings.Cut(part, " "); name != "" {
			in.Failing = append(in.Failing, name)
		}
	}
	return in
}

// Failure classifies the message of a failed request.
func Failure(message string) problem.Failure {
	for _, x := range []struct {
		text string
		is   problem.Failure
	}{
		{" returned more than ", problem.Oversized},
		{"the key of a present member of this cluster is required", problem.NotMember},
		{"still runs release ", problem.NotUpgraded}, // followed by 506b534, or by its number 0.6.0
		{"does not hold the key of", problem.WrongKey},
		{"network is unreachable", problem.NoRouteHere}, {"cannot assign requested address", problem.NoRouteHere},
		{"connection refused", problem.NotListening}, {"no route to host", problem.NoHost},
		{"has not answered in time", problem.TimedOut},
		{"may or may not have been committed", problem.Uncertain}, {"not confirmed", problem.Uncertain},
	} {
		if strings.Contains(message, x.text) {
			return x.is
		}
	}
	return ""
}

// Dropped splits what a member says to a director that clusterctl recover has dropped.
func Dropped(message string) (said, joinAs string) {
	_, said, _ = strings.Cut(message, "the key of a present member of this cluster is required; ")
	for _, separator := range []string{"; it can rejoin as ", "; it can join anew as "} {
		if before, name, found := strings.Cut(said, separator); found {
			return before, name
		}
	}
	return said, ""
}

// IsTrial reports whether a problem without a code says that the active generation is provisional.
func IsTrial(text string) bool {
	return generation.MatchString(text) && (strings.Contains(text, " is provisional") || strings.Contains(text, " is on trial"))
}

// LacksField reports whether a member rejected a request because its release does not know one of the fields.
func LacksField(err error, field string) bool {
	return err != nil && strings.Contains(err.Error(), `unknown field "`+field+`"`)
}
