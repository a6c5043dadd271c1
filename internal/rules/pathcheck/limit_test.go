package pathcheck

import (
	"math/rand/v2"
	"testing"
	"time"
)

// limiter is a gateway that misses all pings for a moment, and from then on limits them as iptables' hashlimit does.
type limiter struct {
	pause, limit time.Duration // when each begins
	rate, tokens float64
	filled       time.Duration
	// stall returns for how long the host is held up before a ping. It may be nil.
	stall func() time.Duration
	sent  time.Duration // the last ping
}

func (l *limiter) answers(at time.Duration) bool {
	const burst = 5
	if at = max(at, l.sent); l.stall != nil {
		at += l.stall()
	}
	l.sent = at
	if at < l.limit {
		l.tokens, l.filled = burst, at
		return at < l.pause
	}
	l.tokens, l.filled = min(l.tokens+l.rate*(at-l.filled).Seconds(), burst), at
	if l.tokens < 1 {
		return false
	}
	l.tokens--
	return true
}

// observe sends the pings of a plan as the driver does, 50 ms apart. ARP always passes.
func (l *limiter) observe(now time.Duration, p Plan) Observation {
	const apart = 50 * time.Millisecond
	o := Observation{Route: uplink, Pings: p.Pings, LostFirst: true}
	if p.Large {
		o.Size, o.LargePassed, now = 1500, l.answers(now), now+apart
	}
	for k := range p.Pings {
		if l.answers(now + time.Duration(k)*apart) {
			o.Replies, o.LostFirst = o.Replies+1, o.LostFirst && k > 0
		}
	}
	if p.Resolve {
		o.Neighbour = Present
	}
	return o
}

// watch observes the gateway for two minutes, or until there is a fault.
func (l *limiter) watch() (g Gateway) {
	for now := time.Duration(0); now < 2*time.Minute && g.fault() == ""; {
		p := g.Next()
		now = max(now+p.Pause, l.sent)
		g.record(now, sighting{Observation: l.observe(now, p), began: now, usable: true})
	}
	return g
}

// A busy host sends some pings late. They take the replies that the limit would have left for the next sample's first.
func TestStallsUnderLimitAreNoLoss(t *testing.T) {
	for _, rate := range []float64{0.5, 1, 1.5, 2, 3, 4} {
		faults := 0
		for seed := range uint64(5000) {
			rnd := rand.New(rand.NewPCG(seed, 0))
			upTo := func(d time.Duration) time.Duration { return time.Duration(rnd.Int64N(int64(d))) }
			l := limiter{pause: time.Minute + upTo(largeEvery*Round), rate: rate, stall: func() time.Duration {
				if rnd.IntN(10) > 0 {
					return 0
				}
				return upTo(700 * time.Millisecond)
			}}
			l.limit = l.pause + upTo(3*time.Second)
			if g := l.watch(); g.fault() != "" {
				faults++
			}
		}
		if faults > 0 {
			t.Errorf("%v a second: %d of 5,000 hosts found a fault", rate, faults)
		}
	}
}

// A pause may begin and end anywhere, also between two pings of a sample.
func TestPauseBeforeLimitIsNoLoss(t *testing.T) {
	for _, rate := range []float64{0.5, 1, 1.5, 2, 3, 4} {
		for lasts := time.Duration(0); lasts <= 3*time.Second; lasts += 130 * time.Millisecond {
			for phase := time.Duration(0); phase < largeEvery*Round; phase += 45 * time.Millisecond {
				l := limiter{pause: time.Minute + phase, limit: time.Minute + phase + lasts, rate: rate}
				if g := l.watch(); g.fault() != "" {
					t.Fatalf("a pause of %v at %v, then %v a second: %s after %+v", lasts, l.pause, rate, g.fault(), g.loss)
				}
			}
		}
	}
}
