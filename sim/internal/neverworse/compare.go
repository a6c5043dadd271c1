package neverworse

import (
	"errors"
	"maps"
	"math"
	"slices"
	"time"

	"quorate/sim/scenario"
)

const (
	// settleTime is how much longer both worlds run before a difference counts. It covers a move that
	// the baseline makes later, and the time that a held connection needs to recover or fail.
	settleTime = ConnTimeout + 5*time.Second
	// Differences that may be chance are examined in at least minVariants and at most maxVariants
	// variants.
	minVariants, maxVariants = 8, 64
)

// comparison is a run and its baseline.
type comparison struct {
	ours, plain         *Run
	ourCosts, baseCosts costs
}

func compare(ours, plain *Run) comparison {
	c := comparison{ours, plain, ours.costs(), plain.costs()}
	// A client that plain VRRP leaves without service for good keeps no connection.
	maps.DeleteFunc(c.ourCosts, func(k cost, _ int64) bool {
		return (k.kind == costMove || k.kind == costConnection) &&
			slices.ContainsFunc(plain.Loads,
				func(l *Load) bool { return l.Client == k.host && l.VIP == k.vip && l.Overdue >= ConnTimeout })
	})
	return c
}

// Replay plays the scenario again, with its own programs and with keepalived, and lets both runs
// continue for settle. A variant other than 0 has another seed and slightly shifted faults.
type Replay func(variant int, settle time.Duration) (ours, plain *Run, err error)

// Result is the outcome of a comparison that passed.
type Result struct {
	Better bool
	// Excused names the exceptions that explain why the run was worse, if it was.
	Excused []string
}

// Compare compares a run that has faults with its baseline. If the run is worse for no documented
// reason, the error is a scenario.Failed.
func Compare(ours, plain *Run, replay Replay) (Result, error) {
	c := compare(ours, plain)
	if !c.sameAdverts(0, anyPhase) && !ours.Faults[0].metAdvert() && !plain.Faults[0].metAdvert() {
		return Result{}, errors.New(`cannot compare this run with the plain VRRP run: their owners ` +
			`already differ before the first fault. Lengthen the "run" step before that ` +
			`fault so that both runs can settle`)
	}
	var excused []string
	if len(c.ourCosts.above(c.baseCosts)) > 0 || c.stillDown() {
		ours, plain, err := replay(0, settleTime)
		if err != nil {
			return Result{}, err
		}
		c = compare(ours, plain)
		var worse []cost
		worse, excused = c.unexplained()
		if len(worse) > 0 && c.diverged() {
			if worse = c.beyondChance(replay, worse); len(worse) == 0 {
				excused = append(excused, "random differences in timing or packet loss")
			}
		}
		if len(worse) > 0 {
			k := worse[0]
			return Result{}, scenario.Failed("worse than plain VRRP: %s", k.describe(c.ourCosts[k], c.baseCosts[k]))
		}
	}
	return Result{Better: len(c.baseCosts.above(c.ourCosts)) > 0, Excused: excused}, nil
}

// stillDown reports whether one of our clients is in an outage that the baseline's is not in. Its
// length is not known yet.
func (c comparison) stillDown() bool {
	for k := range c.ourCosts {
		if k.kind == costOutage && c.ours.loadOf(k).Overdue > c.plain.loadOf(k).Overdue+outageTolerance {
			return true
		}
	}
	return false
}

// Tolerances for sameAdverts. A preemption that waits for connection sync shifts the phase permanently.
const (
	samePhase = time.Millisecond
	anyPhase  = time.Duration(math.MaxInt64)
)

// sameAdverts reports whether both worlds had the same masters at a fault, with advert phases within a tolerance.
func (c comparison) sameAdverts(fault int, tolerance time.Duration) bool {
	ours, plain := c.ours.Faults[fault].Adverts, c.plain.Faults[fault].Adverts
	return len(ours) == len(plain) && !slices.ContainsFunc(ours, func(a Advert) bool {
		return !slices.ContainsFunc(plain, func(b Advert) bool {
			return a.Host == b.Host && a.VRID == b.VRID && a.IPv6 == b.IPv6 &&
				(a.At-b.At).Abs() < tolerance
		})
	})
}

// diverged reports whether luck can have decided the comparison: a fault met the two worlds in
// different states, or frames were lost at random.
func (c comparison) diverged() bool {
	for i, f := range c.ours.Faults {
		if _, random := f.Args.(scenario.Chance); random || !c.sameAdverts(i, samePhase) {
			return true
		}
	}
	return false
}

// beyondChance returns the differences that luck does not explain. A difference is luck if variants
// of the scenario show both that plain VRRP sometimes does as badly as our run did, and that we are
// not worse on average.
func (c comparison) beyondChance(replay Replay, worse []cost) []cost {
	var played, lost int64 // variants, and those in which we were worse
	excess, worst := costs{}, costs{}
	left := worse
	for variant := 1; variant <= maxVariants; variant++ {
		ours, plain, err := replay(variant, settleTime)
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
