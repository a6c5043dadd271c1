package stranded

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func (d *director) total() (sum Report) {
	for _, r := range d.reports {
		sum.Released, sum.Unanswered = sum.Released+r.Released, sum.Unanswered+r.Unanswered
	}
	return sum
}

// Whatever loses, filters or answers the packets, no client counts as released while it waits, and none goes
// unreported. Every connection ends, unless its router has forgotten it.
func TestReleaseRestsOnEvidence(t *testing.T) {
	const clients = 40
	for seed := range uint64(300) {
		b := newBench(t, seed, testSite)
		coin := func() bool { return b.rnd.IntN(2) == 0 }
		conns := append(testConns(vip4, 0, clients/2), testConns(vip6, 0, clients/2)...)
		for _, c := range conns {
			p := b.pathOf(c)
			p.masquerades, p.strict, p.forgets = coin(), coin(), b.rnd.IntN(4) == 0
			p.dropsSYNACK = !p.strict && coin()
		}
		b.connect(b.d1, conns)
		b.run(time.Second)
		b.muted, b.loss = coin(), 1
		b.losePower()
		b.run(time.Duration(b.rnd.IntN(3000)) * time.Millisecond)
		b.loss = []float64{0, 0.05, 0.1}[seed%3]
		for range 120 {
			b.run(beat)
			if n := b.d2.total().Released; n > clients-len(b.open) {
				t.Fatalf("seed %d: %d count as released, but %d still wait", seed, n, len(b.open))
			}
		}
		forgotten := 0
		for _, c := range conns {
			if b.paths[c].forgotten {
				forgotten++
			} else if b.open[c] {
				t.Errorf("seed %d: %v still waits behind %+v", seed, c.Client(), b.paths[c])
			}
		}
		if first := b.d2.reports[0]; first.Released+first.Unanswered != clients {
			t.Errorf("seed %d: the first report is %+v", seed, first)
		}
		if n := b.d2.total().Released; n != clients-forgotten {
			t.Errorf("seed %d: %d are confirmed, want %d", seed, n, clients-forgotten)
		}
	}
}

// A pool behind a strict firewall can answer only with challenge ACKs. It ends at the rate that its kernel
// allows.
func TestPoolWithLimitedChallenges(t *testing.T) {
	const pool = 20 * challengeLimit
	b := newBench(t, 1, testSite)
	conns := testConns(vip4, 0, pool)
	for _, c := range conns {
		b.pathOf(c).strict = true
	}
	b.connect(b.d1, conns)
	b.run(time.Second)
	b.muted, b.challenges = true, map[time.Duration]int{}
	b.losePower()
	if b.run(25 * time.Second); len(b.open) > 0 {
		t.Errorf("%d clients still wait", len(b.open))
	}
	b.reported(Report{Released: pool})
}

// The owner is cut off, and its successor resets two thirds of the clients. Half of those connect again from
// the same port. The owner returns, and has heard no notice of the successor by the time that it has the VIP
// alone.
func TestReturningOwnerClosesWhatWasReset(t *testing.T) {
	for seed := range uint64(40) {
		b := newBench(t, seed, testSite)
		conns := testConns(vip4, 0, 9)
		kept, renewed := conns[:3], conns[6:]
		b.connect(b.d1, conns)
		b.run(time.Second)
		b.loss = 1
		b.become(b.d2, Serving)
		b.run(time.Minute)
		for _, c := range conns[3:] {
			delete(b.open, c)
			b.pathOf(c).renewed = slices.Contains(renewed, c)
		}
		b.connect(b.d2, renewed)
		if stepsDown := seed%2 == 0; stepsDown {
			b.become(b.d1, Standby)
			b.run(3 * time.Second)
			b.become(b.d1, Serving)
		}
		b.become(b.d2, Standby)
		b.run(time.Duration(b.rnd.IntN(8)) * time.Second)
		b.loss, b.muted = 0, seed%4 < 2
		b.run(10 * time.Second)
		onlyKept := slices.Equal(b.d1.sockets, kept) && len(b.open) == len(kept)
		if !onlyKept || b.d1.total().Released != len(renewed) {
			t.Errorf("seed %d: %d sockets and %d clients are left, after %+v", seed, len(b.d1.sockets),
				len(b.open), b.d1.reports)
		}
		before := b.d1.prompts
		if b.run(time.Minute); b.d1.prompts != before {
			t.Errorf("seed %d: the review does not end", seed)
		}
	}
}

// Data in flight does not make the ends of one connection look like those of two.
func TestApart(t *testing.T) {
	for _, c := range []struct {
		seq    uint32
		window uint16
		want   bool
	}{{10, 502, false}, {1<<32 - 5000, 0, false}, {200 << 20, 20_000, false}, {200 << 20, 502, true},
		{1 << 31, 0xffff, true}} {
		if got := apart(Numbers{Seq: c.seq}, Numbers{Expects: 10, Window: c.window}); got != c.want {
			t.Errorf("%+v: %t", c, got)
		}
	}
}

func TestReportWithoutConfirmation(t *testing.T) {
	text := Report{Unanswered: 2}.Entry().Detail
	if strings.Contains(text, "can reconnect") || !strings.Contains(text, "2 connections unconfirmed") {
		t.Error(text)
	}
}
