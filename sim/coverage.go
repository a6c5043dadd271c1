package sim

import (
	"slices"

	"quorate/node"
)

// Coverage counts what happened in the run that a search wants to see sometimes: every reason for a
// transition, every ground for rejecting an advert, and the situations that plain VRRP is bad at. A
// search in which one of [Sometimes] never happened proves less than it seems to.
func (s *Session) Coverage() map[string]int {
	n := map[string]int{}
	if s.w == nil {
		return n
	}
	AddCoverage(n, s.w.seen)
	AddCoverage(n, s.w.check.OwnerCoverage())
	for _, e := range s.w.Journal() {
		if e.Kind == EventReport {
			switch {
			case e.Entry.Event.Subject() == node.EventRouteAnnounced.Subject():
				n[string(e.Entry.Event)+" "+e.Entry.To]++
			case e.Entry.From != "":
				n["transition "+e.Entry.Reason]++
				if e.Entry.From == "INIT" && e.Entry.To == "MASTER" && e.Entry.Reason == "startup" {
					n["daemon restart that keeps the VIPs"]++
				}
			case e.Entry.Event == "vrrp.rejected":
				n["rejected for "+e.Entry.Reason]++
			case slices.Contains([]string{"vrrp", "script", "check"}, e.Entry.Event.Subject()):
				n[string(e.Entry.Event)]++
			}
		}
	}
	for _, h := range s.w.check.History() {
		if h.VIP.Is6() && h.At > 0 && len(h.Held) == 1 {
			n["takeover of an IPv6 VIP"]++
		}
	}
	AddCoverage(n, s.w.check.ConnCoverage())
	for _, result := range s.compared {
		n[result]++
	}
	for _, lan := range s.w.net.LANs {
		if lan.Dropped() > 0 {
			n["frame loss on a rate-limited link"]++
		}
		if lan.Withheld() > 0 {
			n["adverts blocked by IGMP snooping"]++
		}
	}
	for _, h := range s.w.hosts {
		n["health check results restored after a daemon crash"] += h.d.knew
		if h.d.generation > 1 {
			n["push applied on a member"]++
		}
	}
	n["push retried after it was committed"] += s.w.found
	n["read of an acknowledged write from another director"] += s.w.reads
	for _, d := range s.w.members {
		n["store restart from a partially written log"] += d.disk.Torn
	}
	if s.w.refused > 0 {
		n["push refused for lack of a majority"] += s.w.refused
	}
	return n
}

// saw counts a situation for Coverage.
func (w *World) saw(situation string) {
	if w.seen == nil {
		w.seen = map[string]int{}
	}
	w.seen[situation]++
}

// Sometimes are the counts of Coverage that must not be zero after a large search.
func Sometimes() []string {
	return []string{
		"transition startup", "transition master-down", "transition priority-zero", "transition preempt",
		"transition order",
		"transition higher-priority",
		"transition higher-address", "transition interface-down", "transition track-failed",
		"transition fault-cleared",
		"transition shutdown", "transition stall", "transition owner", "transition sync-group",
		"rejected for ttl", "rejected for auth", "rejected for addr_list", "rejected for checksum",
		"rejected for interval", "rejected for version",
		"vrrp.priority-zero", "vrrp.lower-priority", "vrrp.interval", "script.up", "script.down",
		"vrrp.priority",
		"daemon restart that keeps the VIPs", "split brain between owners that cannot reach each other",
		"split brain longer than the master-down interval",
		"owner change without a client outage", "client outage",
		"push applied on a member", "push refused for lack of a majority",
		"change of store leader", "store failure on a full disk",
		"store restart from a partially written log",
		"member catch-up from a snapshot",
		"push retried after it was committed",
		"read of an acknowledged write from another director",
		"takeover of an IPv6 VIP",
		"frame loss on a rate-limited link",
		"adverts blocked by IGMP snooping",
		"check.up", "check.down", "owner with no real servers left",
		"connection to a dead real server",
		"health check results restored after a daemon crash",
		"automatic failover",
	}
}

// Never lists which of Sometimes a search has not seen.
func Never(total map[string]int) []string {
	return slices.DeleteFunc(Sometimes(), func(what string) bool { return total[what] > 0 })
}

// AddCoverage adds up counts.
func AddCoverage(total, more map[string]int) {
	for k, n := range more {
		total[k] += n
	}
}
