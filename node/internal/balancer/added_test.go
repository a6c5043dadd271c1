package balancer

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"quorate/checker"
	"quorate/ipvs"
)

// A reload adds a live and a dead server, and removes some of the others. The dead one gets clients only if
// nothing else is left, and the service is never without a server.
func TestAddedServerWaitsForItsCheck(t *testing.T) {
	weightServices(t, func(t *testing.T, head, lines string, r *rand.Rand) {
		for removed := range 4 {
			h := newWeightSite(t, head, lines)
			h.run(time.Duration(r.IntN(20)) * 100 * time.Millisecond)
			for _, k := range r.Perm(3)[:removed] {
				delete(h.weights, k+1)
			}
			h.weights[4], h.weights[5], h.results[5] = 10, 10, checker.Result{}
			waitsAnyway := h.s.services[0].checks[0].cfg.Alpha.V
			h.watch = func(h *weightSite) {
				serves := slices.ContainsFunc(h.table()[0].Destinations, func(d ipvs.Destination) bool { return d.Weight > 0 })
				if h.weight(5) > 0 && removed < 3 || !serves && !waitsAnyway {
					t.Fatalf("without %d servers:\n%v", removed, h.table())
				}
			}
			h.configure(false)
			if h.run(time.Second); h.weight(4) <= 0 || h.weight(5) > 0 {
				t.Fatalf("without %d servers, after a second:\n%v", removed, h.table())
			}
		}
	})
}

func TestSorryServerStaysWhileAddedServerIsChecked(t *testing.T) {
	h := newWeightSite(t, "10.1.0.1 80", "quorum 25\nsorry_server 10.2.0.9 80")
	h.results[1], h.results[4], h.weights[4] = checker.Result{}, checker.Result{}, 10
	h.run(5 * time.Second)
	h.watch = func(h *weightSite) { t.Errorf("the table has changed:\n%v", h.table()) }
	h.configure(false)
	h.run(5 * time.Second)
}
