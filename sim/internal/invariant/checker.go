package invariant

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"quorate/sim/internal/journal"
)

// Checker checks all invariants of one run. The simulator reports events to it as they happen.
type Checker struct {
	world World
	hosts []*Host

	vips    []netip.Addr // of all current and earlier configurations
	pairs   []pair
	history History
	store   storeState

	routes routeState
	conns  connState

	violations [finished + 1]int // by the number of the invariant
	waits      int               // violations of L4
	apart      int               // times that two hosts held a VIP without hearing each other
}

// New returns a checker for a world's hosts.
func New(world World, hosts []*Host) *Checker {
	return &Checker{world: world, hosts: hosts, routes: routeState{spells: map[condition]spell{}},
		conns: connState{byKey: map[[2]netip.AddrPort]*conn{}, coverage: map[string]int{}}}
}

// The safety invariants, S1 to S13.
const (
	exclusive = iota + 1
	leased
	consistent
	validAdverts
	balanced
	ordered
	synced
	served
	sticky
	needed
	spared
	returned
	finished
)

func (j *Checker) violate(invariant int, format string, args ...any) {
	j.violations[invariant]++
	j.world.Note("", journal.Violation, fmt.Sprintf("S%d VIOLATED: ", invariant)+fmt.Sprintf(format, args...))
}

// NeedlessFailover reports a violation of S10.
func (j *Checker) NeedlessFailover(instance, from string) {
	j.violate(needed, "an automatic failover has taken %s from %s, whose clients were served", instance, from)
}

// NeedlessRelease reports a violation of S11.
func (j *Checker) NeedlessRelease(by string, vip netip.Addr, owner string) {
	j.violate(spared, "%s has ended a connection to %v that %s could still serve", by, vip, owner)
}

// HarmfulDrain reports a violation of S13.
func (j *Checker) HarmfulDrain(format string, args ...any) { j.violate(finished, format, args...) }

// StillWaits reports a violation of L4.
func (j *Checker) StillWaits(client string, vip netip.Addr, server string) {
	j.waits++
	j.world.Note("", journal.Violation, fmt.Sprintf(
		"L4 VIOLATED: %s still waits on a connection to %v that %s no longer serves", client, vip, server))
}

// OwnerCoverage counts the split brains so far.
func (j *Checker) OwnerCoverage() map[string]int {
	n := map[string]int{"split brain between owners that cannot reach each other": j.apart,
		"split brain longer than the master-down interval": j.violations[exclusive]}
	maps.DeleteFunc(n, func(_ string, count int) bool { return count == 0 })
	return n
}

// Report is the result of some checks.
type Report struct {
	Lines  []string
	Failed bool
}

func (r *Report) add(line string, ok bool) {
	r.Lines, r.Failed = append(r.Lines, line), r.Failed || !ok
}

func (j *Checker) tally(r *Report, invariant int, name string) {
	if n := j.violations[invariant]; n > 0 {
		r.add(fmt.Sprintf("S%d %s: VIOLATED %d times", invariant, name, n), false)
	} else {
		r.add(fmt.Sprintf("S%d %s: ok", invariant, name), true)
	}
}

// Check summarizes the run so far, optionally without S1 or without the liveness of VIPs and the
// store. storeSafe is the result of S3, which does not count for r.Failed because no scenario may
// expect it to be violated. lastElection is when the store's leader last changed.
func (j *Checker) Check(withS1, withLiveness bool, lastElection time.Duration) (r Report, storeSafe bool) {
	if withS1 {
		j.tally(&r, exclusive, "exclusive")
	}
	if slices.ContainsFunc(j.hosts, func(h *Host) bool { wanted, _ := h.Leases(); return wanted }) {
		j.tally(&r, leased, "by lease")
	}
	j.tally(&r, validAdverts, "adverts")
	j.checkServices(&r)
	if j.violations[ordered] > 0 ||
		slices.ContainsFunc(j.hosts, func(h *Host) bool { return h.Config() != nil && len(h.Config().SyncGroups) > 0 }) {
		j.tally(&r, ordered, "sync groups")
	}
	j.checkFlows(&r)
	j.checkRoutes(&r)
	if j.violations[needed] > 0 {
		j.tally(&r, needed, "automatic failover")
	}
	if j.violations[spared] > 0 {
		j.tally(&r, spared, "released clients")
	}
	if j.violations[returned] > 0 {
		j.tally(&r, returned, "returning members")
	}
	if j.violations[finished] > 0 {
		j.tally(&r, finished, "drained connections")
	}
	if withLiveness {
		j.checkLiveness(&r)
	}
	if withLiveness && j.waits > 0 {
		r.add(fmt.Sprintf("L4 waiting clients: VIOLATED %d times", j.waits), false)
	}
	if j.store.members == nil {
		return r, true
	}
	var s3 Report
	j.tally(&s3, consistent, "store")
	r.Lines = append(r.Lines, s3.Lines...)
	if withLiveness {
		r.add(j.converged(lastElection))
	}
	return r, !s3.Failed
}
