package balancer

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"quorate/ipvs"
	"quorate/node/internal/event"
)

// Through failures, drains, weights and restarts, the kernel never moves the sticky clients of a working server of
// weight 0. It moves those of a failed or draining server whenever that affects no others and they have a server to go to.
func TestStickyClients(t *testing.T) {
	for seed := range uint64(40) {
		r := rand.New(rand.NewPCG(seed, 0))
		h := newDoubtSite(t, "", "10.1.0.1 80", "persistence_timeout 300\ninhibit_on_failure")
		h.templates = [5]uint32{1: 1, 2: 1, 3: uint32(seed % 2)}
		orders := make([]event.ServerOrder, 3)
		for k := range orders {
			orders[k] = event.ServerOrder{Server: serverAddr(k + 1).String(), Mode: "ready"}
		}
		// atZero counts the servers with sticky clients that have weight 0, and those among them that should lose them.
		atZero := func(failed func(k int) bool) (all, leaving int) {
			table, _ := h.kernel.Table()
			for _, d := range table[0].Destinations {
				if k := int(d.Addr.As4()[3]); d.Weight == 0 && h.templates[k] > 0 {
					if all++; failed(k) || orders[k-1].Mode == "drain" {
						leaving++
					}
				}
			}
			return all, leaving
		}
		for step := range 30 {
			k, before := r.IntN(3), h.replies
			wasAtZero, wasLeaving := atZero(func(k int) bool { return before[k] != accepts })
			switch r.IntN(5) {
			case 0:
				h.startWorker()
			case 1, 2:
				h.replies[k+1] = reply(r.IntN(4) % 3)
			default:
				orders[k].Mode, orders[k].Weight = []string{"ready", "ready", "drain"}[r.IntN(3)], nil
				if orders[k].Time = time.Unix(int64(step), 0); orders[k].Mode == "ready" && r.IntN(2) == 0 {
					orders[k].Weight = new(0)
				}
			}
			h.onAction = func() {
				all, leaving := atZero(func(k int) bool { return before[k] != accepts || h.replies[k] != accepts })
				endsLeaving := all == wasAtZero && leaving < wasLeaving // the weight stays 0, for another reason
				if h.moves && leaving < all && !endsLeaving {
					t.Fatalf("seed %d, step %d: the clients of a working server move", seed, step)
				}
			}
			h.step(event.ServerOrders{List: slices.Clone(orders)})
			h.run(10 * time.Second)
			table, _ := h.kernel.Table()
			hasTarget := slices.ContainsFunc(table[0].Destinations, func(d ipvs.Destination) bool { return d.Weight > 0 })
			all, leaving := atZero(func(k int) bool { return h.replies[k] != accepts })
			if want := hasTarget && all > 0 && leaving == all; h.moves != want {
				t.Fatalf("seed %d, step %d: expire_quiescent_template is %v with\n%v", seed, step, h.moves, table)
			}
		}
	}
}
