package sim

import (
	"slices"
	"strings"
)

// Coverage counts what happened in the run that a search wants to see sometimes: every reason for a
// transition, every ground for rejecting an advert, and the situations that plain VRRP is bad at. A
// search in which one of [Sometimes] never happened proves less than it seems to.
func (s *Session) Coverage() map[string]int {
	n := map[string]int{}
	if s.w == nil {
		return n
	}
	mentions := []struct {
		kind        EventKind
		text, state string
	}{
		{EventOwners, "outside S1", "two owners cannot reach each other"},
		{EventStore, "disk full", "a full disk stops a store"},
		{EventClient, "without a gap", "the owner changes and a client notices nothing"},
		{EventClient, "without an answer", "a client is without service"},
		{EventClient, "has no real server", "an owner has no real server left"},
		{EventClient, "connection refused", "a client connects to a dead real server"},
	}
	for _, e := range s.w.Journal() {
		switch e.Kind {
		case EventReport:
			switch {
			case e.Entry.From != "":
				n["transition "+e.Entry.Reason]++
				if e.Entry.From == "INIT" && e.Entry.To == "MASTER" && e.Entry.Reason == "startup" {
					n["a restarted daemon adopts its addresses"]++
				}
			case e.Entry.Event == "vrrp.rejected":
				n["rejected for "+e.Entry.Reason]++
			case slices.Contains([]string{"vrrp", "script", "check"}, e.Entry.Event.Subject()):
				n[string(e.Entry.Event)]++
			}
		case EventViolation:
			if strings.HasPrefix(e.Text, "S1") {
				n["a split brain outlasts the master-down interval"]++
			}
		case EventStore:
			if strings.HasPrefix(e.Text, "leads") && !strings.HasSuffix(e.Text, "term 2") {
				n["the store elects a new leader"]++
			}
		}
		for _, m := range mentions {
			if e.Kind == m.kind && strings.Contains(e.Text, m.text) {
				n[m.state]++
			}
		}
	}
	for _, h := range s.w.check.History() {
		if h.VIP.Is6() && h.At > 0 && len(h.Held) == 1 {
			n["an IPv6 VIP has an owner again"]++
		}
	}
	for _, result := range s.compared {
		n[result]++
	}
	for _, lan := range s.w.net.LANs {
		if lan.Dropped() > 0 {
			n["a rate-limited link drops frames"]++
		}
		if lan.Withheld() > 0 {
			n["IGMP snooping blocks adverts to a host outside the multicast group"]++
		}
	}
	for _, h := range s.w.hosts {
		n["a daemon that restarts after being killed remembers which real servers were down"] += h.d.knew
		if h.d.generation > 1 {
			n["a push reaches a member"]++
		}
	}
	n["a retried push finds its earlier attempt"] += s.w.found
	n["a member is brought up to date by a snapshot"] += s.w.installed
	n["an acknowledged write is read back from another director"] += s.w.reads
	for _, d := range s.w.members {
		n["a store restarts from a partially written log"] += d.disk.Torn
	}
	if s.w.refused > 0 {
		n["a push is refused without a majority"] += s.w.refused
	}
	return n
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
		"a restarted daemon adopts its addresses", "two owners cannot reach each other",
		"a split brain outlasts the master-down interval",
		"the owner changes and a client notices nothing", "a client is without service",
		"a push reaches a member", "a push is refused without a majority",
		"the store elects a new leader", "a full disk stops a store",
		"a store restarts from a partially written log",
		"a member is brought up to date by a snapshot",
		"a retried push finds its earlier attempt",
		"an acknowledged write is read back from another director",
		"an IPv6 VIP has an owner again",
		"a rate-limited link drops frames",
		"IGMP snooping blocks adverts to a host outside the multicast group",
		"check.up", "check.down", "an owner has no real server left",
		"a client connects to a dead real server",
		"a daemon that restarts after being killed remembers which real servers were down",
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
