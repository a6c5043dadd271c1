package connsync

import (
	"cmp"
	"fmt"

	"quorate/api"
	"quorate/node"
)

// fullChecks is for how many checks a full table is still reported after it last displaced a connection.
const fullChecks = 12

// unsynced reports a director's own connections that do not reach the others.
type unsynced struct {
	displacedAt uint64 // the counter before the table became full
	fullFor     int    // checks
	stated      uint64 // the count in the last text
}

// check returns the condition, given the last two states. A loss that is repaired between them is left out.
func (u *unsynced) check(last, now api.Flows) node.Condition {
	c := node.Condition{Kind: node.EventFlowsUnsynced, Todo: "clusterctl sync status"}
	u.fullFor = max(0, u.fullFor-1)
	if now.Displaced > last.Displaced {
		if u.fullFor == 0 {
			u.displacedAt = last.Displaced
		}
		u.fullFor = fullChecks
	}
	switch scan := now.Scan; {
	case u.fullFor > 0 && now.Displaced > u.displacedAt:
		c.Text = fmt.Sprintf("the shared table is full, so at least %d established connections "+
			"would be missing on a director that reboots", u.state(now.Displaced-u.displacedAt))
		c.Todo = "shorten lvs_timeouts or persistence_timeout, so that abandoned entries expire sooner"
	case now.Stalled && last.Stalled:
		now.AtRisk = int(u.state(uint64(now.AtRisk)))
		c.Text = "the kernel has stopped reporting connections, so a failover would break " + atRisk(now)
		c.Todo = "check that \"ipvsadm -L --daemon\" lists two daemons, that the firewall accepts all traffic on lo, " +
			"and that no other program has changed net.ipv4.vs.sync_*"
	case now.Paused != "" && (now.Joined || now.AtRisk > 0): // otherwise flows.behind says as much
		now.AtRisk = int(u.state(uint64(now.AtRisk)))
		c.Text = "connection sync is paused, so a failover would break " + atRisk(now) + ": " + now.Paused
		c.Todo = cmp.Or(now.PausedTodo, c.Todo)
	case scan == nil || last.Scan == nil || !now.Joined:
		u.stated = 0
	case scan.Repair:
		c.Text = "connection sync was overloaded and lost updates, so a failover would break some " +
			"connections; clusterd is reading the IPVS table to repair that"
	case scan.Missing*100 > scan.Read: // on a busy host, a few are always new
		c.Text = fmt.Sprintf("at least %d connections were not synced, and a failover would break others like "+
			"them; clusterd is still reading the IPVS table", u.state(uint64(scan.Missing)))
	default:
		c.Text, c.Remark = "clusterd is reading the IPVS table to find connections that are not synced", true
	}
	return c
}

// state returns a lower bound of n that rarely changes, because each new text is logged.
func (u *unsynced) state(n uint64) uint64 {
	if n < u.stated || n > 10*u.stated {
		u.stated = n
	}
	return u.stated
}
