package netnstests

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	// outageMargin is how much longer than keepalived's an outage may be on a quiet machine. New connections
	// sample each end of an outage only once per requestInterval.
	outageMargin = 3 * requestInterval
	// firstRetransmission is Linux's on a local network. Each further one waits twice as long.
	firstRetransmission = 210 * time.Millisecond
)

// outage is the time in which new connections failed.
func (c clientCost) outage() (d time.Duration) {
	for _, a := range c.attempts {
		if a.director == "" {
			d += requestInterval
		}
	}
	return d
}

// skipped is the time in which the test was too late to make its attempts.
func (c clientCost) skipped() (d time.Duration) {
	for i := 1; i < len(c.attempts); i++ {
		d += max(0, (c.attempts[i].at-c.attempts[i-1].at).Truncate(requestInterval)-requestInterval)
	}
	return d
}

// servedSince counts the attempts from a time on by the director that answered, with "" for none.
func (c clientCost) servedSince(since time.Duration) map[string]int {
	count := map[string]int{}
	for _, a := range c.attempts {
		if a.at >= since {
			count[a.director]++
		}
	}
	return count
}

// worseThan lists the ways in which a client fared worse than keepalived's. noise is the delay of the test
// itself, which never counts against quorate.
func (c clientCost) worseThan(ref clientCost, noise time.Duration) (problems []string) {
	margin := outageMargin + noise
	// Every stall, not only the longest, can make quorate's attempts time out or hide failures of keepalived's.
	stalls := c.skipped() + ref.skipped()
	if c.outage() > ref.outage()+stalls+margin {
		problems = append(problems, fmt.Sprintf("new connections failed for %v, keepalived's for %v (margin %v)",
			c.outage(), ref.outage(), (stalls+margin).Round(time.Millisecond)))
	}
	// While the VIP is away for a time, chance decides whether an idle connection sends at either end of it.
	chance := min(2, failures(ref.idle[:]))
	return slices.Concat(problems,
		worseConns("busy", c.busy[:], ref.busy[:], 0, margin),
		worseConns("idle", c.idle[:], ref.idle[:], chance, margin),
		worseConns("later", c.later[:], ref.later[:], 0, margin))
}

// worseConns compares the failures of two sets of connections, and their waits rank by rank.
func worseConns(kind string, conns, ref []connCost, chance int, margin time.Duration) (problems []string) {
	if failures(conns) > failures(ref)+chance {
		problems = append(problems, fmt.Sprintf("%d %s connections failed, and %d of keepalived's",
			failures(conns), kind, failures(ref)))
	}
	refWaits := sortedWaits(ref)
	for i, wait := range sortedWaits(conns) {
		// An outage that is longer by the margin can make a request wait for its next retransmission.
		// One more connection that meets it by chance moves the others down a rank.
		limit := 2*(refWaits[max(0, i-min(chance, 1))]+margin) + firstRetransmission
		if wait > limit {
			return append(problems, fmt.Sprintf("%s connections waited %v, keepalived's %v",
				kind, sortedWaits(conns), refWaits))
		}
	}
	return problems
}

func failures(conns []connCost) (n int) {
	for _, c := range conns {
		n += c.failed
	}
	return n
}

// sortedWaits starts with the longest.
func sortedWaits(conns []connCost) (waits []time.Duration) {
	for _, c := range conns {
		waits = append(waits, c.longest.Round(10*time.Millisecond))
	}
	slices.Sort(waits)
	slices.Reverse(waits)
	return waits
}

// String gives the failures and the longest wait of each kind of connection, and who served new ones from when.
func (c clientCost) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "new %4.1fs", c.outage().Seconds())
	for i, conns := range [][]connCost{c.busy[:], c.idle[:], c.later[:]} {
		fmt.Fprintf(&b, " | %s %2d %.1fs", []string{"busy", "idle", "later"}[i],
			failures(conns), sortedWaits(conns)[0].Seconds())
	}
	b.WriteString(" |")
	for i, a := range c.attempts {
		if i > 0 && a.director != c.attempts[i-1].director && b.Len() < 200 {
			fmt.Fprintf(&b, " %.1f:%s", a.at.Seconds(), either(a.director == "", "-", a.director))
		}
	}
	return b.String()
}

func TestLayoutJudge(t *testing.T) {
	const ms = time.Millisecond
	// takeover is the cost of a power loss, with the given outage and the given wait of one idle connection.
	takeover := func(outage, wait time.Duration) (c clientCost) {
		for at := time.Duration(0); at < endAfter; at += requestInterval {
			c.attempts = append(c.attempts, attempt{at, either(at < outage, "", "d2")})
		}
		c.idle[3] = connCost{1, wait}
		return c
	}
	ref := takeover(3200*ms, 3350*ms)
	broken := ref
	broken.later[0].failed = 1
	for _, c := range []struct {
		name  string
		cost  clientCost
		noise time.Duration
		worse bool
	}{
		{"the same", ref, 0, false},
		{"one more retransmission", takeover(3400*ms, 6800*ms), 0, false},
		{"a longer outage", takeover(3700*ms, 3350*ms), 0, true},
		{"a longer outage during a stall", takeover(3700*ms, 3350*ms), 300 * ms, false},
		{"a connection that hangs", takeover(3200*ms, hangTimeout), 300 * ms, true},
		{"a later reset", broken, time.Second, true},
	} {
		if problems := c.cost.worseThan(ref, c.noise); (len(problems) > 0) != c.worse {
			t.Errorf("%s: problems %q, want some: %v", c.name, problems, c.worse)
		}
	}
}
