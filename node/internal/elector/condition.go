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

// observed is a condition that is known only from what arrives: it is over when nothing has
// confirmed it for a while.
type observed struct {
	event.Condition
	last time.Duration
	keep time.Duration // without news
	// from the first to the last news before it counts: elections cause moments of the same
	ripe time.Duration
}

const (
	evidenceRows = 256 // what others send must not grow it
	evidenceKeep = 35 * time.Second
	// evidenceRipe is for what may be over at once: two owners that hear each other are one within
	// an advert interval, and who asks the segment again a second later gets no answer of the
	// loser. What no election causes counts at once.
	evidenceRipe = time.Second
	// the driver asks who answers for an address every four seconds while somebody does
	claimKeep = 6 * time.Second
	// at most: two owners that hear each other are one within an advert interval
	claimRipe    = 5 * time.Second
	repairsLeast = 20 * time.Second // without a repair, before that may be over
	// repairsBeside is how long a VRRP daemon may run on this host before it is noticed.
	repairsBeside = 15 * time.Second
)

// recordCondition takes news of a condition, and says whether it counts by now.
func (e *Elector) recordCondition(c event.Condition, keep, ripe time.Duration) bool {
	c.Reported = true
	e.conditions = slices.DeleteFunc(e.conditions, func(v observed) bool { return e.now-v.last > v.keep })
	for k := range e.conditions {
		if v := &e.conditions[k]; v.Key() == c.Key() {
			c.SinceAt = v.SinceAt
			keep = max(keep, v.last+v.keep-e.now) // another kind of news may come less often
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

// clearConditions ends conditions of an instance that are known from what arrived.
func (e *Elector) clearConditions(i *instance, is func(event.Condition) bool) {
	e.conditions = slices.DeleteFunc(e.conditions,
		func(v observed) bool { return v.Subject == i.cfg.Name && is(v.Condition) })
}

// reconsider ends what others were accused of only because of the configuration that an instance
// had until now. next is nil if it has left; same says that the protocol does not notice the
// change.
func (e *Elector) reconsider(i *instance, next *config.Instance, same bool) {
	gone := next == nil || next.Name != i.cfg.Name
	e.clearConditions(i, func(c event.Condition) bool {
		ours := func(v config.Address) bool { return v.Prefix.Addr() == c.Addr }
		return gone || (c.Kind == event.EventVRRPConflict || c.Kind == event.EventVRRPOtherList) && !same ||
			c.Kind == event.EventVRRPClaimed && !slices.ContainsFunc(next.VIPs, ours) &&
				!slices.ContainsFunc(next.ExcludedVIPs, ours)
	})
	e.forgetRepairs(func(r repaired) bool {
		same := func(v config.Address) bool { return v.Prefix.Addr().String() == r.what }
		return r.instance == i.cfg.Name && (gone || !slices.ContainsFunc(next.VIPs, same) &&
			!slices.ContainsFunc(next.ExcludedVIPs, same))
	})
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

// accepted ends the conflict with a sender whose adverts the instance takes again: one of the two
// ran the generation before the other's for a moment.
func (e *Elector) accepted(i *instance, src netip.Addr) {
	e.clearConditions(i, func(c event.Condition) bool { return c.Kind == event.EventVRRPConflict && c.Peer == src.String() })
	for _, r := range e.routers.rows {
		if r.sender == (sender{i.key(), src}) {
			r.reject = 0
		}
	}
}

// Conditions lists what is wrong at an instant, by kind and subject.
func (e *Elector) Conditions(now time.Duration) []event.Condition {
	now = max(now, e.now)
	out := e.badTrackers()
	for _, v := range e.conditions {
		if now-v.last <= v.keep && v.last-v.SinceAt >= v.ripe {
			v.LastAt = v.last
			if v.Kind == event.EventVRRPFiltered && slices.ContainsFunc(e.instances,
				func(i *instance) bool { return i.cfg.Name == v.Subject && i.m.State() == vrrp.Master }) {
				// a backup that others help is only deaf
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
		add(i.strayed(e, now))
		add(i.advertsFail())
		add(i.unheard(now))
		add(i.advertsMissing())
		add(i.forcedTakeover(e))
		add(i.unfound())
		add(i.hadTwo(now))
		add(i.waits())
		add(i.waitsForLease(e))
	}
	out = append(out, e.lossyPaths()...)
	if e.otherDaemon.name != "" {
		out = append(out, e.beside())
	}
	if e.crashLoop.on {
		out = append(out, event.Condition{Kind: event.EventVRRPProbation, Reported: true, SinceAt: e.crashLoop.since,
			Text: "the vrrp worker crashed repeatedly, so this director temporarily does not preempt " +
				"other owners",
			Todo: "journalctl -u clusterd"})
	}
	for _, r := range e.repairs {
		if r.goesOn(now) {
			out = append(out, event.Condition{Kind: event.EventVRRPRepair, Subject: r.instance, Reported: true,
				SinceAt: r.first,
				Text:    fmt.Sprintf("another program keeps removing %s", r.what),
				Todo: "find the program (NetworkManager, systemd-networkd, a script) and configure it " +
					"to leave the VIPs alone"})
		}
	}
	slices.SortStableFunc(out, func(a, b event.Condition) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Subject, b.Subject))
	})
	return out
}

// repaired counts how often the same had to be put back.
type repaired struct {
	instance, what string
	first, last    time.Duration
	n              int
}

// goesOn says whether it is to be expected again: the pause is no longer than twice the usual one.
func (r repaired) goesOn(now time.Duration) bool {
	if r.n < event.RepairsMany {
		return false
	}
	usual := (r.last - r.first) / time.Duration(r.n-1)
	return now-r.last < min(max(2*usual, repairsLeast), event.RepairsSpan)
}

// countRepair notes a repair. Of what another VRRP daemon of this host removes as it starts and
// stops, another condition tells.
func (e *Elector) countRepair(instance, what string) {
	e.forgetRepairs(func(r repaired) bool { return e.now-r.last >= event.RepairsSpan })
	if e.otherDaemon.name != "" {
		return
	}
	at := slices.IndexFunc(e.repairs, func(r repaired) bool {
		return r.instance == instance && r.what == what
	})
	if at < 0 {
		at = len(e.repairs)
		e.repairs = append(e.repairs, repaired{instance: instance, what: what, first: e.now})
	}
	e.repairs[at].last = e.now
	e.repairs[at].n++
}

func (e *Elector) forgetRepairs(which func(repaired) bool) {
	e.repairs = slices.DeleteFunc(e.repairs, which)
}
