package sharedfault

import (
	"fmt"
	"slices"
	"strings"

	"quorate/config"
)

// remedy lists the edits after which a failure of l still moves the VIPs to a healthy director, but leaves them
// an owner if there is none. all has the instance on each director.
func remedy(l line, group *config.SyncGroup, all []election) string {
	anywhere := func(has func(*config.Instance) bool) bool {
		return slices.ContainsFunc(all, func(e election) bool { return slices.ContainsFunc(e.members, has) })
	}
	steps := []string{fmt.Sprintf(`write "%s %s" here`, l.Name, weightFor(l))}
	if group != nil && !l.inGroup { // a group moves only if all its members lose their election
		steps = append(steps,
			fmt.Sprintf("move the line to a %s block in vrrp_sync_group %s", l.keyword, group.Name))
	}
	if group != nil && !group.TrackingWeights.V {
		steps = append(steps, "add sync_group_tracking_weight to vrrp_sync_group "+group.Name)
	}
	if l.keyword == "track_file" { // the weight is multiplied by the file's value
		steps = append(steps, "write only 0 or 1 to the file")
	}
	if anywhere(func(i *config.Instance) bool { return i.Priority.V < 2 || i.Priority.V > highest(l) }) {
		steps = append(steps, fmt.Sprintf("use priorities from 2 to %d", highest(l)))
	}
	var delays []string
	if anywhere(func(i *config.Instance) bool { return i.NoPreempt.V }) {
		delays = append(delays, "nopreempt")
	}
	if anywhere(func(i *config.Instance) bool { return i.PreemptDelay.V > 0 }) {
		delays = append(delays, "preempt_delay")
	}
	if l.rewards() && anywhere(func(i *config.Instance) bool { return i.PreemptBelow.V > 0 }) {
		delays = append(delays, "preempt_below") // a failed owner keeps its configured priority
	}
	if len(delays) > 0 {
		steps = append(steps, "delete "+strings.Join(delays, " and ")+", because a weight acts by preemption",
			"to prevent a failback, give all directors the same priority and state BACKUP")
	}
	return "unless the VIPs must leave a failed director in any case, as for a database: " +
		strings.Join(steps, "; ")
}

// weightFor returns a weight that outweighs any gap between priorities, because a file often has only those of
// one host. Failed directors all get priority 1, so none of them preempts another.
func weightFor(l line) string {
	switch {
	case l.rewards():
		return "weight 253 noreverse"
	case l.reversed:
		return "weight 253 reverse"
	}
	return "weight -253"
}

// rewards reports whether the line fails while its file has 0. No weight can subtract anything for that value.
func (l line) rewards() bool { return l.reversed && l.keyword == "track_file" }

// highest is the highest priority that the weight of weightFor changes.
func highest(l line) int {
	if l.rewards() {
		return 253
	}
	return 254
}
