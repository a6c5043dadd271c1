package neverworse

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"quorate/sim/internal/journal"
	"quorate/sim/internal/sched"
)

// costKind is one of the ways in which a run can be worse than another.
type costKind uint8

const (
	// costOutage is the total time, in nanoseconds, for which a client got no answer from a VIP.
	costOutage costKind = iota
	// costMove counts changes of the director that answers a client for a VIP without virtual servers.
	// Each breaks the client's connections to a program on the director.
	costMove
	// costConnection is 1 if one of a client's held connections broke. The connection that replaces it
	// has no counterpart in the other run.
	costConnection
	// costNotify counts the runs of one notify script on one director.
	costNotify
)

// cost identifies one measure of a run.
type cost struct {
	kind costKind
	host string     // the client, or the director that runs the script
	vip  netip.Addr // of a client's cost
	slot int        // which held connection
	// name and state are the instance or group and the state that a script is called for.
	name, state string
}

// costs are all measures of a run. A missing one is zero.
type costs map[cost]int64

// outageTolerance is how much more outage than the baseline's counts as equal.
const outageTolerance = 100 * time.Millisecond

func (c cost) tolerance() int64 {
	if c.kind == costOutage {
		return int64(outageTolerance)
	}
	return 0
}

// describe words the difference between two runs.
func (c cost) describe(ours, plain int64) string {
	switch c.kind {
	case costOutage:
		return fmt.Sprintf("%s had no answer from %v for %s, compared to %s with plain VRRP",
			c.host, c.vip,
			sched.Seconds(time.Duration(ours)), sched.Seconds(time.Duration(plain)))
	case costMove:
		return fmt.Sprintf("%s saw %v move %d times, compared to %d with plain VRRP",
			c.host, c.vip, ours, plain)
	case costConnection:
		return fmt.Sprintf("connection %d from %s to %v broke, but it survived the same scenario with plain VRRP",
			c.slot+1, c.host, c.vip)
	default:
		return fmt.Sprintf("%[1]s ran the %[2]s notify script %[4]d times for %[3]s, compared to %[5]d "+
			"with plain VRRP",
			c.host, c.state, c.name, ours, plain)
	}
}

// above lists the costs that exceed those of another run, in a fixed order.
func (c costs) above(other costs) []cost {
	list := slices.DeleteFunc(slices.Collect(maps.Keys(c)),
		func(k cost) bool { return c[k] <= other[k]+k.tolerance() })
	slices.SortFunc(list, func(a, b cost) int {
		return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.host, b.host), a.vip.Compare(b.vip),
			cmp.Compare(a.slot, b.slot), cmp.Compare(a.name, b.name), cmp.Compare(a.state, b.state))
	})
	return list
}

// costs measures the run so far.
func (w *Run) costs() costs {
	c := costs{}
	for _, l := range w.Loads {
		key := cost{host: l.Client, vip: l.VIP}
		for _, b := range l.Broken {
			c[cost{kind: costConnection, host: l.Client, vip: l.VIP, slot: b.Slot}] = 1
		}
		if l.LongLived {
			continue // their pauses are TCP's backoff; another load measures the outage
		}
		c[key] += int64(l.Unserved + l.Overdue)
		if key.kind = costMove; l.Ping && !w.balances(l.VIP) {
			c[key] += int64(l.Moves)
		}
	}
	for i, e := range w.Journal {
		if e.Kind == journal.Notify && !w.endsDualOwnership(i) {
			c[cost{kind: costNotify, host: e.Host, name: e.Entry.Instance, state: e.Entry.To}]++
		}
	}
	return c
}

// endsDualOwnership reports whether a journal entry is a notify_master_rx_lower_pri that is required:
// another director has been master of the instance at some time since this one became master.
func (w *Run) endsDualOwnership(entry int) bool {
	n := w.Journal[entry]
	if n.Entry.To != "MASTER_RX_LOWER_PRI" {
		return false
	}
	masters, dual := map[string]bool{}, false
	lives := w.Conditions
	for _, e := range w.Journal[:entry] {
		if e.Kind != journal.Report || e.Entry.From == "" || e.Entry.Instance != n.Entry.Instance {
			continue
		}
		for ; len(lives) > 0 && lives[0].At <= e.At; lives = lives[1:] {
			if lives[0].What == "crashed" {
				delete(masters, lives[0].Host)
			}
		}
		if e.Entry.To != "MASTER" {
			delete(masters, e.Host)
			continue
		}
		masters[e.Host] = true
		dual = masters[n.Host] && len(masters) > 1
	}
	return dual
}
