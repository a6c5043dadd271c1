package syncpipe

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"quorate/ipvs/kernel"
)

func TestResetRulesOutlastTheLastArrival(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := &fakeConns{}
		p := newPipe(nil, k)
		go func() { _ = p.suppressResets(t.Context()) }()
		for range 3 {
			p.arrived([]netip.Addr{netip.MustParseAddr("10.0.0.100")})
			if time.Sleep(kernel.ArrivedFor - time.Millisecond); !k.suppresses.Load() {
				t.Error("the rules are gone too early")
			}
		}
		if time.Sleep(2 * time.Millisecond); k.suppresses.Load() {
			t.Error("the rules stay")
		}
	})
}
