package released

import (
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"time"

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

// Entry adds the facts to a journal entry that has none.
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
