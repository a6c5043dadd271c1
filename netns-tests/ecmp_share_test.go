package netnstests

import (
	"math"
	"runtime"
	"strconv"
	"testing"

	"quorate/internal/harness/testenv"
	"quorate/sim/demo"
)

// By its own IPVS counters, each director carries its share of 10,000 connections within 15 %.
func TestECMPShares(t *testing.T) {
	t.Parallel()
	const flows = 10_000
	routers := map[int]string{2: "bird"}
	if testenv.Soak() {
		routers[4], routers[8] = "bird", "frr"
	}
	for n, router := range routers {
		ecmpCase{strconv.Itoa(n), router, n, []demo.Service{ecmpDR}}.run(t, func(l *ecmpLab) {
			l.start("")
			var conns demo.Conns // kept open, so that no client port is used twice
			for len(conns) < flows {
				conns = append(conns, l.open()...)
			}
			counters, err := l.Counters(l.Context())
			l.must(err)
			for _, d := range l.Directors() {
				deviation := 100 * (float64(counters[d].Conns)*float64(n)/flows - 1)
				l.note("%s: %d connections, %+.1f %%", d, counters[d].Conns, deviation)
				if math.Abs(deviation) > 15 {
					l.Errorf("%s is more than 15 %% off its share", d)
				}
			}
			runtime.KeepAlive(conns)
		})
	}
}
