package traffic

import (
	"iter"
	"time"

	"quorate/api"
)

const (
	points = int(window / step)
	// overdue is how late a director's next sample may be before the graphs go on without it.
	overdue = 2 * step
	// jitter allows for the error in the time of a copied sample.
	jitter = step / 100
)

// grid divides the last hour into intervals of one step. The directors' samples need not be aligned
// with it: each adds to an interval in proportion to their overlap.
type grid struct {
	start time.Time
	nodes map[string][]*Sample
	// measured is the largest share of each interval that one director has measured.
	measured [points]float64
}

// merge adds up the samples of all directors.
func (h *history) merge(now time.Time, services []string) api.TrafficHistory {
	// Truncate would drop the monotonic reading.
	g := grid{start: now.Add(-window - time.Duration(now.UnixNano())%step), nodes: h.byNode()}
	complete := now
	for _, samples := range g.nodes {
		var measured [points]float64
		for _, s := range samples {
			for i, share := range g.overlap(s.start(), s.end) {
				measured[i] += share
				g.measured[i] = max(g.measured[i], min(measured[i], 1))
			}
		}
		last := samples[len(samples)-1]
		if now.Sub(last.end) < last.Length+overdue && last.end.Before(complete) {
			complete = last.end
		}
	}
	// Without the samples that are still to come, every graph would end in a drop.
	for i := range g.overlap(complete.Add(jitter), now) {
		g.measured[i] = 0
	}
	out := api.TrafficHistory{Start: g.start.UTC(), Step: step, Services: map[string]api.TrafficSeries{}}
	for _, name := range services {
		out.Services[name] = g.series(serviceID(name))
	}
	return out
}

// overlap yields the intervals that a period touches, and the share of each that it covers.
func (g *grid) overlap(from, to time.Time) iter.Seq2[int, float64] {
	return func(yield func(int, float64) bool) {
		for at, end := max(0, from.Sub(g.start)), min(window, to.Sub(g.start)); at < end; {
			next := min(end, at.Truncate(step)+step)
			if !yield(int(at/step), float64(next-at)/float64(step)) {
				return
			}
			at = next
		}
	}
}

func (g *grid) series(id uint64) api.TrafficSeries {
	var sums [points]Rates
	// Where an owner's samples are missing, the backups' zeros must not look like an outage. These are
	// shares of each interval:
	var (
		busy    [points]float64 // has samples with traffic
		lost    [points]float64 // a director stopped in it, and its last traffic was never sampled or copied
		skipped [points]float64 // a director took no samples, but had traffic before and after
	)
	mark := func(shares *[points]float64, from, to time.Time) {
		for i, share := range g.overlap(from, to) {
			shares[i] += share
		}
	}
	for _, samples := range g.nodes {
		for n, s := range samples {
			rates := s.find(id)
			if rates == nil {
				continue
			}
			for i, share := range g.overlap(s.start(), s.end) {
				busy[i] += share
				for k, r := range rates {
					sums[i][k] += r * float32(share)
				}
			}
			unsampled := s.Length + step/2
			if n+1 < len(samples) {
				next := samples[n+1]
				unsampled = min(unsampled, next.start().Sub(s.end))
				if next.find(id) != nil {
					mark(&skipped, s.end, next.start())
				}
			}
			mark(&lost, s.end, s.end.Add(unsampled))
		}
	}
	column := func(k int) []*float32 {
		values := make([]*float32, points)
		for i := range values {
			if g.measured[i] >= 0.5 && lost[i] < 0.1 && (skipped[i] < 0.1 || busy[i] > 0.9) {
				sums[i][k] /= float32(g.measured[i])
				values[i] = &sums[i][k]
			}
		}
		return values
	}
	return api.TrafficSeries{Conns: column(0), PacketsIn: column(1), PacketsOut: column(2),
		BytesIn: column(3), BytesOut: column(4)}
}
