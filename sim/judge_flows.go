package sim

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/cluster/flows"
	"quorate/ipvs/connsync"
	"quorate/sim/wire"
)

// flowsJudge judges S7, connections that directors share:
//
//	the owner tells       of the connections of an address, and nobody else
//	closed stays closed   a kernel that has seen the end of a connection is never told that it lives,
//	                      unless the address had its next owner before the log had the end
//	equal                 directors that all reach each other have the same table, and in their
//	                      kernels are the connections that the owner's kernel has
type flowsJudge struct{ broken int }

func (j *judge) misshared(format string, args ...any) {
	j.flows.broken++
	j.w.note("", EventViolation, "S7 VIOLATED: "+fmt.Sprintf(format, args...))
}

// told looks whose words the table has taken: the owner's, and nobody else's.
func (j *judge) told(m *flowsMember) {
	t := m.rep.State().(*flows.Table)
	changes, _ := t.Since(m.judged)
	for _, c := range changes {
		if c.From == m.h.Name {
			m.h.logged(c)
		}
		if v := t.VIP(c.VIP); c.VIP.IsValid() && v.Epoch > 0 && c.Rev == t.Rev() && v.Owner != c.From {
			j.misshared("%s synced connections for %v, but the owner of that VIP is %s",
				c.From, c.VIP, v.Owner)
		}
	}
	m.judged = t.Rev()
}

// logged notes of which connections the log has what this host's kernel has told last.
func (h *Host) logged(c flows.Change) {
	m := connsync.Entries(c.Entries, c.Count)
	for e := m.Next(); e != nil; e = m.Next() {
		said := e.Conn()
		if known := h.lvs.conns[connKey{said.Client, said.Virtual}]; known != nil &&
			known.state == said.State {
			known.logged = true
		}
	}
}

// injected looks at what a kernel is told of a connection that it has. An end that was not in the
// log when another director claimed the address counts for nothing any more: the new owner still
// has the connection, and so have all, until it times out. So does one that a second owner has
// seen, who may have reset what he did not know.
func (j *judge) injected(h *Host, old *lvsConn, c connsync.Conn) {
	owner := h.sharing.view().VIP(c.Virtual.Addr()).Owner
	lost := !old.logged && owner != "" && owner != h.Name
	if !old.came && !old.active && c.State == stateEstablished && !lost && !j.hadTwo(c.Virtual.Addr()) {
		j.misshared("%s saw the connection from client %v close, but connection sync restored it",
			h.Name, old.key.client)
	}
}

// shared is the verdict; empty without directors that share connections.
func (j *judge) shared() (lines []string, ok bool) {
	var list []*Host
	for _, h := range j.w.members {
		if f := h.sharing; f != nil && !f.paused() && f.group != nil && f.group.had {
			list = append(list, h)
		}
	}
	if len(list) == 0 && j.flows.broken == 0 {
		return nil, true
	}
	line, ok := tally("S7 connections", j.flows.broken)
	lines = []string{line}
	if len(list) < 2 || !mesh(list) {
		return lines, ok
	}
	if wrong := j.unequal(list); wrong != "" {
		return append(lines, "L1 connections: VIOLATED: "+wrong), false
	}
	var n []string
	for _, h := range list {
		n = append(n, fmt.Sprintf("%s %d", h.Name, len(h.lvs.conns)))
	}
	return append(lines, "L1 connections: ok, "+strings.Join(n, " ")), ok
}

// mesh reports whether all these reach each other without losing anything.
func mesh(list []*Host) bool {
	for _, a := range list {
		for _, b := range list {
			n, m := a.nics[0], b.nics[0]
			if a != b && (!linked(a, b) || n.lan.Lossy(n.port, m.port, wire.ClassRaft) ||
				a.sharing.group.group != b.sharing.group.group) {
				return false
			}
		}
	}
	return true
}

// settled is how long a connection may be on its way to the other kernels.
const settled = time.Second

// unequal says how the connections of directors differ.
func (j *judge) unequal(list []*Host) string {
	first := list[0]
	for _, h := range list[1:] {
		if a, b := first.sharing.view(), h.sharing.view(); a.Rev() == b.Rev() &&
			!slices.Equal(a.VIPs(), b.VIPs()) {
			return fmt.Sprintf("the connection sync tables of %s and %s differ at revision %d",
				first.Name, h.Name, a.Rev())
		}
	}
	for _, vip := range j.vips {
		owner := slices.IndexFunc(list, func(h *Host) bool { return h.answersFor(vip) })
		if held := j.heldNow(vip); owner < 0 || len(held) != 1 || held[0] != list[owner].Name {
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

// lacks compares the kernels of the owner and of another director.
func (j *judge) lacks(owner, h *Host, vip netip.Addr) string {
	now := j.w.now
	// What a director has told while it was another one's turn does not count, unless the
	// connection is in use: then it is told of again.
	since, _ := j.since(vip, func(held []string) bool { return len(held) == 1 && held[0] == owner.Name })
	for _, k := range sortedConns(owner.lvs) {
		c := owner.lvs.conns[k]
		if k.virtual.Addr() != vip || c.toldState != stateEstablished || !c.active ||
			now-c.told < settled || c.told < since {
			continue
		}
		if o := h.lvs.conns[k]; o == nil || o.dest.dest != c.dest.dest {
			return fmt.Sprintf("%s has no IPVS entry for the connection from %v to %v (real server %v)",
				h.Name, k.client,
				k.virtual,
				c.dest.dest)
		}
	}
	for _, k := range sortedConns(h.lvs) {
		c, o := h.lvs.conns[k], owner.lvs.conns[k]
		if k.virtual.Addr() == vip && c.active && o != nil && !o.active &&
			now-o.told >= settled && o.told >= since {
			return fmt.Sprintf("%s still has the connection of client %v to %v, although the owner "+
				"saw it closed", h.Name, k.client,
				k.virtual)
		}
	}
	return ""
}

func sortedConns(l *lvs) []connKey {
	return slices.SortedFunc(maps.Keys(l.conns), func(a, b connKey) int {
		if c := a.client.Compare(b.client); c != 0 {
			return c
		}
		return a.virtual.Compare(b.virtual)
	})
}

// hadTwo says whether an address has had two owners within the last minute, in which connections
// end.
func (j *judge) hadTwo(vip netip.Addr) bool {
	for _, o := range slices.Backward(j.history) {
		if o.vip != vip {
			continue
		}
		if len(o.held) > 1 {
			return true
		}
		if j.w.now-o.at > time.Minute {
			return false
		}
	}
	return false
}
