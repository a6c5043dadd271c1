package elector

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/node/internal/event"
	"quorate/vrrp"
)

// observed is a condition that is known only from received packets. It ends when none has confirmed it for
// a while.
type observed struct {
	event.Condition
	last time.Duration
	keep time.Duration // how long it lasts without confirmation
	// how long it must last to count, since elections cause it briefly
	ripe time.Duration
}

const (
	evidenceRows = 256 // bounds what other hosts can make this one store
	evidenceKeep = 35 * time.Second
	// evidenceRipe is for conditions that an election can cause. Two masters that hear each other become
	// one within an advert interval, so the loser does not answer a probe a second later.
	evidenceRipe = time.Second
	// The driver probes a claimed VIP every four seconds.
	claimKeep = 6 * time.Second
	// The limit for long advert intervals.
	claimRipe    = 5 * time.Second
	repairsLeast = 20 * time.Second // the shortest time without a repair that ends the condition
	// repairsBeside is how long a VRRP daemon may run on this host before it is noticed.
	repairsBeside = 15 * time.Second
)

// recordCondition records a sign of a condition, and reports whether it has lasted long enough to count.
func (e *Elector) recordCondition(c event.Condition, keep, ripe time.Duration) bool {
	c.Reported = true
	e.conditions = slices.DeleteFunc(e.conditions, func(v observed) bool { return e.now-v.last > v.keep })
	for k := range e.conditions {
		if v := &e.conditions[k]; v.Kind == c.Kind && v.Subject == c.Subject {
			c.SinceAt = v.SinceAt
			keep = max(keep, v.last+v.keep-e.now) // another kind of sign may be less frequent
			v.Condition, v.last, v.keep = c, e.now, keep
			return v.last-v.SinceAt >= v.ripe
		}
	}
	if len(e.conditions) < evidenceRows {
		c.SinceAt = e.now
		e.conditions = append(e.conditions, observed{Condition: c, last: e.now, keep: keep, ripe: ripe})
	}
	return false
}

// clearConditions ends observed conditions of an instance.
func (e *Elector) clearConditions(i *instance, is func(event.Condition) bool) {
	e.conditions = slices.DeleteFunc(e.conditions,
		func(v observed) bool { return v.Subject == i.cfg.Name && is(v.Condition) })
}

// clearStale ends the conditions that were due only to the instance's previous configuration. next is nil
// if the instance was removed. same says that the protocol settings have not changed.
func (e *Elector) clearStale(i *instance, next *config.Instance, same bool) {
	gone := next == nil || next.Name != i.cfg.Name
	e.clearConditions(i, func(c event.Condition) bool {
		return gone || (c.Kind == event.EventVRRPConflict || c.Kind == event.EventVRRPOtherList) && !same ||
			c.Kind == event.EventVRRPClaimed && !next.Has(c.Addr)
	})
	e.forgetRepairs(func(r repaired) bool { return r.instance == i.cfg.Name && (gone || !next.Has(r.addr)) })
	if same {
		return
	}
	for _, r := range e.routers.rows {
		if r.vridKey == i.key() {
			r.reject = 0
		}
	}
	i.rx.refused = 0
}

// accepted ends the conflict with a sender whose adverts are accepted again. One of the two was briefly a
// generation behind.
func (e *Elector) accepted(i *instance, src netip.Addr) {
	e.clearConditions(i, func(c event.Condition) bool { return c.Kind == event.EventVRRPConflict && c.Peer == src.String() })
	for _, r := range e.routers.rows {
		if r.sender == (sender{i.key(), src}) {
			r.reject = 0
		}
	}
}

// Conditions lists the current problems, sorted by kind and subject.
func (e *Elector) Conditions(now time.Duration) []event.Condition {
	now = max(now, e.now)
	out := e.badTrackers()
	for _, v := range e.conditions {
		if now-v.last <= v.keep && v.last-v.SinceAt >= v.ripe {
			v.LastAt = v.last
			if v.Kind == event.EventVRRPFiltered && slices.ContainsFunc(e.instances,
				func(i *instance) bool { return i.cfg.Name == v.Subject && i.m.State() == vrrp.Master }) {
				// A backup is not at risk, because its peers confirm the master.
				v.Critical, v.Text = true, v.Text+"; split brain is possible"
			}
			out = append(out, v.Condition)
		}
	}
	add := func(c event.Condition, is bool) {
		if is {
			out = append(out, c)
		}
	}
	for _, i := range e.instances {
		add(i.strayCondition(e, now))
		add(i.advertsFail())
		add(i.segmentSilent(now))
		add(i.advertsMissing())
		add(i.reachesNobody(e))
		add(i.forcedTakeover(e))
		add(i.unresolvable())
		add(i.recentSplitBrain(now))
		add(i.waits(e))
		add(i.waitsForLease(e, now))
		add(i.unenforcedLease(e))
		add(i.strictDrops())
	}
	out = append(out, e.lossyPaths()...)
	if e.otherDaemon.name != "" && (e.idle || len(e.instances) > 0) {
		out = append(out, e.coexistence())
	}
	if e.crashLoop.on {
		out = append(out, event.Condition{Kind: event.EventVRRPProbation, Reported: true, SinceAt: e.crashLoop.since,
			Text: "the vrrp worker crashed repeatedly, so preemption is temporarily disabled on this director",
			Todo: "journalctl -u clusterd"})
	}
	for _, r := range e.repairs {
		if r.recurs(now) {
			out = append(out, event.Condition{Kind: event.EventVRRPRepair, Subject: r.instance, Reported: true,
				SinceAt: r.first,
				Text:    fmt.Sprintf("another program keeps removing %s", r.addr),
				Todo: "find the program (NetworkManager, systemd-networkd, a script) and configure it " +
					"to leave the VIPs alone"})
		}
	}
	slices.SortStableFunc(out, func(a, b event.Condition) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Subject, b.Subject))
	})
	return out
}

// repaired counts the repairs of one address.
type repaired struct {
	instance    string
	addr        netip.Addr
	first, last time.Duration
	n           int
}

// recurs reports whether another repair is to be expected: the pause is at most twice the usual one.
func (r repaired) recurs(now time.Duration) bool {
	if r.n < event.RepairsMany {
		return false
	}
	usual := (r.last - r.first) / time.Duration(r.n-1)
	return now-r.last < min(max(2*usual, repairsLeast), event.RepairsSpan)
}

// countRepair records a repair. What another VRRP daemon removes as it starts and stops has its own
// condition.
func (e *Elector) countRepair(instance string, a netip.Addr) {
	e.forgetRepairs(func(r repaired) bool { return e.now-r.last >= event.RepairsSpan })
	if e.otherDaemon.name != "" {
		return
	}
	at := slices.IndexFunc(e.repairs, func(r repaired) bool { return r.instance == instance && r.addr == a })
	if at < 0 {
		at = len(e.repairs)
		e.repairs = append(e.repairs, repaired{instance: instance, addr: a, first: e.now})
	}
	e.repairs[at].last = e.now
	e.repairs[at].n++
}

func (e *Elector) forgetRepairs(which func(repaired) bool) {
	e.repairs = slices.DeleteFunc(e.repairs, which)
}

// subject is what a report is about. Forged packets can have any number of senders.
type subject struct {
	kind  string
	where string // interface or instance
	vrid  uint8
	note  vrrp.NoteKind
	why   vrrp.RejectReason
	src   netip.Addr
	mac   [6]byte
}

// withoutSender returns the part of a subject that no sender can choose.
func (s subject) withoutSender() subject {
	s.src, s.mac = netip.Addr{}, [6]byte{}
	return s
}

const (
	reportEvery   = time.Minute // for the same subject
	reportSenders = 8           // in that time, for subjects that differ only in their sender
	reportRows    = 256         // in total
)

// rateLimit keeps repeated reports and forged packets from filling the log. Its callers also keep
// counters.
type rateLimit struct{ rows []limitedReport }

type limitedReport struct {
	subject
	at    time.Duration
	quiet int // suppressed since then
}

// allows reports whether to log now. more is a suffix for the message.
func (t *rateLimit) allows(now time.Duration, s subject) (more string, ok bool) {
	for k := range t.rows {
		r := &t.rows[k]
		if r.subject != s {
			continue
		}
		if now-r.at < reportEvery {
			r.quiet++
			return "", false
		}
		if r.quiet > 0 {
			more = fmt.Sprintf(" (and %d more in the last %v)", r.quiet, (now - r.at).Round(time.Second))
		}
		r.quiet, r.at = 0, now
		return more, true
	}
	n := 0
	for _, r := range t.rows {
		if r.withoutSender() == s.withoutSender() && now-r.at < reportEvery {
			n++
		}
	}
	if n >= reportSenders {
		return "", false
	}
	if n == reportSenders-1 && s != s.withoutSender() {
		more = " (similar packets from other senders will not be logged for a minute)"
	}
	if len(t.rows) >= reportRows {
		t.rows = slices.DeleteFunc(t.rows, func(r limitedReport) bool { return now-r.at > reportEvery })
	}
	if len(t.rows) >= reportRows {
		return "", false
	}
	t.rows = append(t.rows, limitedReport{subject: s, at: now})
	return more, true
}
