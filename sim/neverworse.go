package sim

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"quorate/sim/scenario"
)

const (
	// settleTime is how much longer both worlds run before a difference counts. It covers a move that
	// the baseline makes later, and the time that a held connection needs to recover or fail.
	settleTime = heldPatience + 5*time.Second
	// Differences that may be chance are examined in at least minVariants and at most maxVariants
	// variants.
	minVariants, maxVariants = 8, 64
)

// comparison is a run and its baseline.
type comparison struct {
	ours, plain         *World
	ourCosts, baseCosts costs
}

func compare(ours, plain *World) comparison {
	c := comparison{ours, plain, ours.costs(), plain.costs()}
	// A client that plain VRRP leaves without service for good keeps no connection.
	maps.DeleteFunc(c.ourCosts, func(k cost, _ int64) bool {
		return (k.kind == costMove || k.kind == costConnection) &&
			slices.ContainsFunc(plain.Host(k.host).loads,
				func(l *load) bool { return l.vip == k.vip && l.overdue() >= heldPatience })
	})
	return c
}

// ExpectNeverWorse compares the run so far with its baseline.
func (b backend) ExpectNeverWorse(scenario.NeverWorse) (string, error) {
	if len(b.w.faults) == 0 {
		return "", errors.New("nothing to compare: the scenario needs a \"load\" line followed by a fault")
	}
	r := replay{steps: b.steps}
	plain, err := r.baseline(b.w)
	if err != nil {
		return "", err
	}
	c := compare(b.w, plain)
	if !c.samePhase(0) && !c.ours.faults[0].metAdvert() && !plain.faults[0].metAdvert() {
		return "", errors.New("cannot compare the runs: at the first fault, " +
			"plain VRRP has different owners or different advert timing; " +
			"let the scenario run longer before that fault")
	}
	if len(c.ourCosts.above(c.baseCosts)) == 0 && !c.stillDown() {
		return b.notWorse(c, nil), nil
	}
	r.settle = settleTime
	ours, plain, err := r.pair(b.Session)
	if err != nil {
		return "", err
	}
	c = compare(ours, plain)
	worse, reasons := c.unexplained()
	if len(worse) > 0 && c.diverged() {
		if worse = b.beyondChance(r, c, worse); len(worse) == 0 {
			reasons = append(reasons, "chance after the histories diverged")
		}
	}
	if len(worse) > 0 {
		k := worse[0]
		return "", scenario.Failed("worse than plain VRRP: %s", k.describe(c.ourCosts[k], c.baseCosts[k]))
	}
	return b.notWorse(c, reasons), nil
}

// notWorse counts the result for Coverage and returns the claim's output.
func (b backend) notWorse(c comparison, reasons []string) string {
	result := "same as plain VRRP"
	switch {
	case len(reasons) > 0:
		for _, r := range reasons {
			b.compared = append(b.compared, "worse than plain VRRP, "+r)
		}
		return "ok: worse than plain VRRP, " + strings.Join(reasons, ", ") + "\n"
	case len(c.baseCosts.above(c.ourCosts)) > 0:
		result = "better than plain VRRP"
	}
	b.compared = append(b.compared, result)
	return "ok: " + result + "\n"
}

// stillDown reports whether one of our clients is in an outage that the baseline's is not in. Its
// length is not known yet.
func (c comparison) stillDown() bool {
	for k := range c.ourCosts {
		if k.kind == costOutage && c.ours.loadOf(k).overdue() > c.plain.loadOf(k).overdue()+outageTolerance {
			return true
		}
	}
	return false
}

// samePhase reports whether both worlds had the same masters with the same advert phases at a fault.
func (c comparison) samePhase(fault int) bool {
	ours, plain := c.ours.faults[fault].adverts, c.plain.faults[fault].adverts
	return len(ours) == len(plain) && !slices.ContainsFunc(ours, func(a lastAdvert) bool {
		return !slices.ContainsFunc(plain, func(b lastAdvert) bool {
			return a.host == b.host && a.vrid == b.vrid && a.ipv6 == b.ipv6 &&
				(a.at-b.at).Abs() < time.Millisecond
		})
	})
}

// diverged reports whether luck can have decided the comparison: a fault met the two worlds in
// different states, or frames were lost at random.
func (c comparison) diverged() bool {
	for i, f := range c.ours.faults {
		if _, random := f.Args.(scenario.Chance); random || !c.samePhase(i) {
			return true
		}
	}
	return false
}

// beyondChance returns the differences that luck does not explain. A difference is luck if variants
// of the scenario show both that plain VRRP sometimes does as badly as our run did, and that we are
// not worse on average.
func (b backend) beyondChance(r replay, c comparison, worse []cost) []cost {
	var played, lost int64 // variants, and those in which we were worse
	excess, worst := costs{}, costs{}
	left := worse
	for r.variant = 1; r.variant <= maxVariants; r.variant++ {
		ours, plain, err := r.pair(b.Session)
		if err != nil {
			continue // the moved fault is not possible, such as a kill during a host pause
		}
		v := compare(ours, plain)
		played++
		if still, _ := v.unexplained(); len(still) > 0 {
			lost++
		}
		for _, k := range worse {
			excess[k] += v.ourCosts[k] - v.baseCosts[k]
			worst[k] = max(worst[k], v.baseCosts[k])
		}
		left = slices.DeleteFunc(slices.Clone(worse), func(k cost) bool {
			return played >= minVariants && c.ourCosts[k] <= worst[k]+k.tolerance() &&
				excess[k] <= played*k.tolerance()
		})
		if systematic := played >= minVariants && 4*lost > 3*played; systematic || len(left) == 0 {
			break
		}
	}
	return left
}
