package fencing

import (
	"testing"
	"time"

	"quorate/node/host/clock"
)

func TestMarginOfLateRenewal(t *testing.T) {
	var f Fencer
	if got := f.Margin(); got != 0 {
		t.Errorf("without a renewal, the margin is %v", got)
	}
	f.lease.used.Add(clock.Instant(), maxLifetime+time.Second)
	if got := f.Margin(); got <= 0 || got > time.Microsecond {
		t.Errorf("after a late renewal, the margin is %v; want it tiny, but distinct from no renewal", got)
	}
}
