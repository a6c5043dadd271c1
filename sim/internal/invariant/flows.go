package invariant

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/cluster/flows"
	"quorate/config"
	"quorate/ipvs"
	"quorate/sim/internal/kernel"
	"quorate/sim/wire"
)

// S7 covers connection sync:
//
//   - Only the owner of a VIP syncs its connections.
//   - A connection that a kernel saw close is never restored, unless the VIP moved before the close
//     was in the log.
//   - Directors that all reach each other have equal tables, and their kernels have the connections
//     of the owner's kernel, for at least as long.

// FlowChange checks that a change which a director has applied came from the VIP's owner.
func (j *Checker) FlowChange(t FlowTable, c flows.Change) {
	if v := t.VIP(c.VIP); c.VIP.IsValid() && v.Epoch > 0 && c.Rev == t.Rev() && v.Owner != c.From {
		j.violate(synced, "%s sent connection sync updates for VIP %v, but only the owner (%s) "+
			"may send them", c.From, c.VIP, v.Owner)
	}
}

// Overwriting checks an update that connection sync applies to an existing connection. A close that
// was not in the log when another director took the VIP is lost: all directors keep the connection
// until it times out. The same goes for a close that a second owner saw, because that owner may have
// reset a connection that it did not know. For active-active VIPs, see checkSynced.
func (j *Checker) Overwriting(h *Host, old kernel.Flow, established bool) {
	if old.Injected || old.Active || !established || h.shares(old.Virtual.Addr()) {
		return
	}
	table, _ := h.ConnSync()
	vip := old.Virtual.Addr()
	another := func(name string) bool { return name != "" && name != h.Name() }
	moved := another(table.VIP(vip).Owner) || slices.ContainsFunc(j.Owners(vip), another) // the claim follows the move
	if lost := !old.Replicated && moved; !lost && !j.hadTwo(vip) {
		j.violate(synced, "on %s, connection sync reopened the closed connection from client %v",
			h.Name(), old.Client)
	}
}

// checkFlows adds nothing if no director syncs connections.
func (j *Checker) checkFlows(r *Report) {
	list := slices.DeleteFunc(slices.Clone(j.store.members), func(h *Host) bool {
		_, group := h.ConnSync()
		return group == 0 || !h.Active()
	})
	if len(list) == 0 && j.violations[synced] == 0 {
		return
	}
	j.tally(r, synced, "connections")
	if len(list) < 2 || !mesh(list) {
		return
	}
	if wrong := j.unequal(list); wrong != "" {
		r.add("L1 connections: VIOLATED: "+wrong, false)
		return
	}
	var counts []string
	for _, h := range list {
		counts = append(counts, fmt.Sprintf("%s has %d", h.Name(), len(h.Flows())))
	}
	r.add("L1 connections: ok, "+strings.Join(counts, ", "), true)
}

// mesh reports whether the directors are in one sync group and all reach each other without loss.
func mesh(list []*Host) bool {
	_, first := list[0].ConnSync()
	for _, a := range list {
		if _, group := a.ConnSync(); group != first ||
			slices.ContainsFunc(list, func(b *Host) bool { return !reliablyLinked(a, b) }) {
			return false
		}
	}
	return true
}

func reliablyLinked(a, b *Host) bool {
	return a == b || a.Linked(b.View) && !lossy(a, b, 0, wire.ClassRaft)
}

// settled is how long a connection may take to reach the other kernels.
const settled = time.Second

// rediscovered is how long that takes if its report was lost: net.ipv4.vs.sync_refresh_period.
const rediscovered = 10*time.Second + settled

// unrepaired is how much earlier a copy may expire if its refresh was lost with a worker. The scan that follows
// leaves such a copy alone, because the table's clock is not more accurate than that (maxLag in cluster/flows).
const unrepaired = 8 * time.Second

// unequal describes a difference between the directors' connections, or returns "".
func (j *Checker) unequal(list []*Host) string {
	first := list[0]
	for _, h := range list[1:] {
		a, _ := first.ConnSync()
		b, _ := h.ConnSync()
		if a.Rev() == b.Rev() &&
			!slices.Equal(a.VIPs(), b.VIPs()) {
			return fmt.Sprintf("the connection sync tables of %s and %s differ at revision %d",
				first.Name(), h.Name(), a.Rev())
		}
	}
	for _, vip := range j.vips {
		owner := slices.IndexFunc(list, func(h *Host) bool { return h.AnswersFor(vip) })
		if held := j.Owners(vip); owner < 0 || len(held) != 1 || held[0] != list[owner].Name() {
			continue
		}
		for _, h := range list {
			if h != list[owner] {
				if wrong := j.lacks(list[owner], h, vip); wrong != "" {
					return wrong
				}
			}
		}
	}
	return ""
}

// lacks compares the connections of a VIP in the owner's kernel and in another director's.
func (j *Checker) lacks(owner, h *Host, vip netip.Addr) string {
	if j.world.Now()-max(owner.routed.decidingSince, h.routed.decidingSince) < settled {
		return ""
	}
	due := func(c kernel.Flow) bool {
		return c.Virtual.Addr() == vip && j.world.Now()-c.Synced >= settled &&
			owner.configures(c.Server.Addr()) && h.configures(c.Server.Addr())
	}
	// A close from before the owner took over may be one that no other director has seen.
	since, _ := j.history.Since(vip, func(held []string) bool { return len(held) == 1 && held[0] == owner.Name() })
	// A connection that was opened without a daemon counts as lost at the takeover. If it outlasts the successor, the
	// audit of the counters or the kernel's next report finds it.
	restart := owner.routed.decidingSince
	regained := restart < since && j.world.Now()-since < rediscovered
	for _, c := range owner.Flows() {
		switch o, ok := h.Flow(c.Client, c.Virtual); {
		case !ok && regained && !c.Injected && c.Synced <= restart:
		case !due(c) || !c.SyncedEstablished || !c.Active:
		case !h.balancesTo(c): // expire_nodest_conn has dropped it, and the director is unfit
		case !ok || o.Server != c.Server:
			return fmt.Sprintf("%s has no IPVS entry for the connection from %v to %v (real server %v)",
				h.Name(), c.Client, c.Virtual, c.Server)
		case c.Synced <= restart && c.Until-o.Until <= unrepaired:
		case o.Until < c.Until && !c.Injected && c.Synced >= since:
			return fmt.Sprintf("on %s, the connection from %v to %v expires %v earlier than on the VIP's owner",
				h.Name(), c.Client, c.Virtual, (c.Until - o.Until).Round(time.Second))
		}
	}
	for _, c := range h.Flows() {
		if o, ok := owner.Flow(c.Client, c.Virtual); c.Active && ok && !o.Active && due(o) && o.Synced >= since {
			return fmt.Sprintf("%s still lists the connection from %v to %v as established, although it is "+
				"closed on the VIP's owner",
				h.Name(), c.Client, c.Virtual)
		}
	}
	return ""
}

// configures reports whether a real server is in the configuration. Only those have their connections synced.
func (h *Host) configures(server netip.Addr) bool {
	return slices.ContainsFunc(h.Config().VirtualServers, func(v *config.VirtualServer) bool {
		return slices.ContainsFunc(v.Servers(), func(a netip.AddrPort) bool { return a.Addr() == server })
	})
}

// balancesTo reports whether a connection's real server is in the director's table.
func (h *Host) balancesTo(f kernel.Flow) bool {
	table, _ := h.IPVSTable()
	e, _ := table.Get(ipvs.Key{Protocol: ipvs.TCP, Addr: f.Virtual.Addr(), Port: f.Virtual.Port()})
	return slices.ContainsFunc(e.Destinations, func(d ipvs.Destination) bool { return d.AddrPort() == f.Server })
}

// hadTwo reports whether a VIP had two owners in the last minute, which is how long connections
// take to end.
func (j *Checker) hadTwo(vip netip.Addr) bool {
	for _, o := range slices.Backward(j.history) {
		if o.VIP != vip {
			continue
		}
		if len(o.Held) > 1 {
			return true
		}
		if j.world.Now()-o.At > time.Minute {
			return false
		}
	}
	return false
}
