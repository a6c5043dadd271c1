package why

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"quorate/internal/rules/released"
	"quorate/node"
)

// Sentence says what an entry tells, for people.
func Sentence(e node.Entry) string {
	e = released.Entry(e)
	with := func(text string) string {
		if e.Detail == "" {
			return text
		}
		return text + ": " + e.Detail
	}
	if e.Facts.Case == node.CasePrimary {
		return roleSentence(e)
	}
	switch e.Event {
	case node.EventScriptDown:
		return with("script " + e.Instance + " failed")
	case node.EventScriptUp:
		if e.First {
			return with("script " + e.Instance + " succeeded")
		}
		return with("script " + e.Instance + " recovered")
	case node.EventProcessDown, node.EventProcessUp:
		return with("process " + e.Instance)
	case node.EventBFDDown, node.EventBFDUp:
		return with("BFD session " + e.Instance)
	case node.EventServiceDown, node.EventServiceUp:
		return with("track_service " + e.Instance)
	case node.EventFileValue:
		return with("track_file " + e.Instance)
	case node.EventVRRPPriority:
		return "the priority changed from " + strings.Replace(e.Detail, " -> ", " to ", 1)
	case node.EventConfigApplied:
		if e.First {
			return "clusterd started"
		} else if e.Facts.Case == node.CaseLocal {
			return "a local configuration was applied"
		} else if n := e.Facts.Restores; n > 0 {
			return fmt.Sprintf("%s rolled back to generation %d", generation(e), n)
		}
		return generation(e) + " was applied"
	case node.EventHostUncleanStop:
		if e.Facts.Case == node.CaseReboot {
			return "the host crashed or lost power"
		}
		return "clusterd was killed or crashed"
	case node.EventConfigRenamed:
		return "was renamed from " + e.Facts.Name
	case node.EventWorkerDied:
		return with("the " + e.Instance + " worker died")
	case node.EventHostUpgraded:
		return e.Detail
	case node.EventVRRPDeaf:
		return with("adverts from the owner were not received")
	case node.EventVRRPSilent:
		return cmp.Or(e.Detail, "the owner stopped answering pings") // the detail is a whole sentence
	case node.EventVRRPStop:
		return "clusterd was stopped or killed, or the instance was removed from the configuration"
	}
	switch {
	case isState(e) && e.Reason == "order" && e.Facts.Override == node.OverrideHealing:
		return strings.TrimPrefix(e.Detail, e.Facts.Peer.String()+" took over: ")
	case isState(e) && e.Reason == "order":
		return "administrative override: " + strings.TrimPrefix(e.Detail, e.Facts.Peer.String()+" took over: ")
	case isState(e) && e.Reason == "cut-off":
		return "the owner became unreachable: " + e.Detail
	case isState(e) && e.Reason == "fault-cleared":
		return fmt.Sprintf("its fault cleared (%s)", strings.TrimPrefix(e.Detail, "after: "))
	case isState(e) && e.Reason == "startup":
		return "clusterd started"
	case isState(e) && e.Reason == "preempt":
		return with("it preempted the owner")
	case isState(e) && outranked(e):
		return with("it yielded to another owner")
	case isState(e) && slices.Contains(
		[]string{"mute", "stall", "master-down", "interface-down", "no-lease", "isolated"}, e.Reason):
		return cmp.Or(e.Detail, e.Reason) // the detail explains itself
	case isState(e):
		return with(e.Reason)
	}
	return cmp.Or(e.Detail, string(e.Event))
}

// generation names what config.applied is about.
func generation(e node.Entry) string { return node.Configure{Generation: e.Generation}.String() }
