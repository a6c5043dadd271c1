package report

import (
	"fmt"

	"quorate/node"
	"quorate/node/host/keepalived"
)

// details returns the lines that keepalived -D logs before and after a state change.
func details(e node.Entry) (before, after []string) {
	if e.From == "MASTER" && e.To != "MASTER" {
		after = append(after, "removing VIPs.")
	}
	switch e.Event {
	case node.EventVRRPMaster:
		switch e.Reason {
		case "master-down", "preempt", "priority-zero":
			before = append(before, "Receive advertisement timeout")
		}
		after = append(after, "setting VIPs.")
	case node.EventVRRPBackup:
	case node.EventVRRPFault, node.EventVRRPStop:
		if e.From == "MASTER" {
			before = append(before, "sent 0 priority")
		}
	default:
		return nil, nil
	}
	return before, after
}

// outranked returns the line that keepalived logs, also without -D, when a better advert ends MASTER.
func outranked(e node.Entry) (line string, is bool) {
	f := e.Facts
	return fmt.Sprintf("(%s) Master received advert from %v with higher priority %d, ours %d", e.Instance, f.Peer,
		f.Theirs, f.Ours), e.Event == node.EventVRRPBackup && e.Reason == "higher-priority" && f.Theirs > f.Ours
}

// message returns the log message of an entry. State changes use keepalived's wording, because
// scripts and alerts match on it.
func message(e node.Entry) string {
	in := "(" + e.Instance + ") "
	switch e.Event {
	case node.EventVRRPMaster, node.EventVRRPFault:
		return in + "Entering " + e.To + " STATE"
	case node.EventVRRPBackup:
		if e.From == "INIT" {
			return in + "Entering BACKUP STATE (init)"
		}
		return in + "Entering BACKUP STATE"
	case node.EventVRRPStop:
		return in + "Entering STOP STATE"
	case node.EventVRRPPriority:
		return in + fmt.Sprintf("Changing effective priority from %d to %d", e.Facts.Theirs, e.Facts.Ours)
	case node.EventVRRPGroup:
		return "VRRP_Group(" + e.Instance + ") Syncing instances to " + e.To + " state"
	case node.EventScriptUp:
		return "VRRP_Script(" + e.Instance + ") succeeded"
	case node.EventScriptDown:
		return "VRRP_Script(" + e.Instance + ") failed (" + e.Detail + ")"
	case node.EventScriptDisabled:
		if e.Warn { // otherwise the script was enabled again
			return "Disabling track script " + e.Instance + " (" + e.Detail + ")"
		}
	case node.EventFileValue:
		return "track_file " + e.Instance + ": " + e.Detail
	case node.EventBFDUp, node.EventBFDDown:
		return "Received BFD event: instance " + e.Instance + " is in state " + map[bool]string{true: "Down",
			false: "Up"}[e.Warn] + " (" + e.Detail + ")"
	case node.EventServiceUp, node.EventServiceDown:
		return "virtual_server " + e.Instance + " " + e.Detail
	case node.EventProcessUp, node.EventProcessDown:
		return "Process " + e.Instance + ": quorum " + map[bool]string{true: "lost",
			false: "gained"}[e.Warn] + " (" + e.Detail + ")"
	case node.EventConfigApplied, node.EventConfigFailed, node.EventHostError, node.EventHostRecovered,
		node.EventMailFailed, node.EventIPVSMissing, node.EventIPVSError:
		return string(e.Event) + ": " + e.Detail
	}
	if words, ok := keepalived.Words(e); ok {
		return in + words
	}
	text := string(e.Event)
	if e.Detail != "" {
		text += ": " + e.Detail
	}
	if e.Instance != "" {
		return in + text
	}
	return text
}
