package balancer

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"quorate/config"
	"quorate/node/internal/event"
)

// TestIncrementalConfigure compares reloads that reuse unchanged services with reloads that replace all.
func TestIncrementalConfigure(t *testing.T) {
	for seed := range uint64(20) {
		rng, port := rand.New(rand.NewPCG(seed, 1)), 0
		block := func() string {
			port++
			return fmt.Sprintf("virtual_server 10.0.0.1 %d {\n warmup 3\n delay_loop %d\n real_server 10.1.0.1 {\n"+
				" TCP_CHECK { }\n }\n real_server 10.1.0.2 {\n TCP_CHECK { }\n }\n}\n", port, 1+rng.IntN(3))
		}
		blocks, memo := []string{block()}, &config.Memo{}
		machines := [2]*Services{NewServices(), NewServices()}
		for step := range 40 {
			switch i, k := rng.IntN(len(blocks)), rng.IntN(len(blocks)); rng.IntN(6) {
			case 0:
				blocks[i] = strings.Replace(blocks[i], "\n", "\n\n", 1)
			case 1:
				blocks[i] = block()
			case 2:
				blocks[i], blocks[k] = blocks[k], blocks[i]
			case 3:
				blocks = append(slices.Delete(blocks, i, i+1), block())
			default:
				blocks = slices.Insert(blocks, i, block())
			}
			var state [2][]string
			for m, s := range machines {
				cfg, _ := config.Parse("k", config.Files{"k": strings.Join(blocks, "")},
					config.Options{Memo: []*config.Memo{memo, nil}[m]})
				s.configure(event.Configure{Config: cfg})
				for i, x := range s.checks.timers {
					if int(x.check.timer) != i || s.checks.timers.Less(i, (i-1)/2) ||
						s.services[x.check.service.index] != x.check.service {
						t.Fatalf("seed %d, step %d: timer %d is misplaced", seed, step, i)
					}
					state[m] = append(state[m], fmt.Sprint(x.at, x.check.service.index, x.check.target(),
						x.check.service.frontends))
				}
				slices.Sort(state[m])
			}
			if len(state[0]) == 0 || !slices.Equal(state[0], state[1]) {
				t.Fatalf("seed %d, step %d: timers\n%q, want\n%q", seed, step, state[0], state[1])
			}
		}
	}
}
