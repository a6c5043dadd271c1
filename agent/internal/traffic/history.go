package traffic

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

const (
	window    = time.Hour
	step      = 10 * time.Second
	retention = window + step // a graph begins at a multiple of step
	maxBytes  = 20 << 20
	maxRuns   = 256
	// batchBytes ends a batch. With one more sample and as JSON, it stays below stream.MaxAnswer.
	batchBytes = 256 << 10
)

// Batch is a director's answer to a request for samples.
type Batch struct {
	Samples []Sample `json:"samples,omitempty"`
	More    bool     `json:"more,omitempty"`  // the director has further samples
	Error   string   `json:"error,omitempty"` // why it cannot measure its own traffic
}

// cursor maps each run to the Seq of its latest known sample.
type cursor map[uint64]uint64

// history holds the samples of all directors. The zero value is ready.
type history struct {
	mu    sync.Mutex
	runs  map[uint64][]*Sample // in the order of Seq, and never empty
	bytes int
}

// add stores the samples that are new. It stops at an invalid one.
func (h *history) add(now time.Time, samples ...Sample) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.runs == nil {
		h.runs = map[uint64][]*Sample{}
	}
	for _, s := range samples {
		if err := s.validate(); err != nil {
			return fmt.Errorf("invalid traffic sample: %w", err)
		}
		run := h.runs[s.Run]
		if len(run) > 0 && s.Seq <= run[len(run)-1].Seq {
			continue
		}
		s.end = now.Add(-s.Age)
		s.Services, s.Rates = slices.Clone(s.Services), slices.Clone(s.Rates) // decoding leaves spare capacity
		h.runs[s.Run] = append(run, &s)
		h.bytes += s.size()
		h.trim(now)
	}
	return nil
}

// trim drops the oldest samples until the history is within its limits. The caller holds mu.
func (h *history) trim(now time.Time) {
	for len(h.runs) > 0 {
		var oldest *Sample
		for _, run := range h.runs {
			if oldest == nil || run[0].end.Before(oldest.end) {
				oldest = run[0]
			}
		}
		if h.bytes <= maxBytes && len(h.runs) <= maxRuns && now.Sub(oldest.end) <= retention {
			return
		}
		h.bytes -= oldest.size()
		run := h.runs[oldest.Run]
		run[0] = nil
		if h.runs[oldest.Run] = run[1:]; len(run) == 1 {
			delete(h.runs, oldest.Run)
		}
	}
}

func (h *history) cursor() cursor {
	h.mu.Lock()
	defer h.mu.Unlock()
	c := cursor{}
	for id, run := range h.runs {
		c[id] = run[len(run)-1].Seq
	}
	return c
}

// after returns the next samples for a director that has those up to c.
func (h *history) after(now time.Time, c cursor) (b Batch) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.trim(now)
	bytes := 0
	for id, run := range h.runs {
		first := len(run)
		for first > 0 && run[first-1].Seq > c[id] {
			first--
		}
		for _, s := range run[first:] {
			if b.More = bytes >= batchBytes; b.More {
				return b
			}
			sent := *s
			sent.Age = max(0, now.Sub(s.end))
			b.Samples, bytes = append(b.Samples, sent), bytes+s.size()
		}
	}
	return b
}

// byNode returns each director's samples, oldest first.
func (h *history) byNode() map[string][]*Sample {
	h.mu.Lock()
	defer h.mu.Unlock()
	nodes := map[string][]*Sample{}
	for _, run := range h.runs {
		nodes[run[0].Node] = append(nodes[run[0].Node], run...)
	}
	for _, list := range nodes {
		slices.SortFunc(list, func(a, b *Sample) int { return a.end.Compare(b.end) })
	}
	return nodes
}
