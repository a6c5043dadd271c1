package balancer

import (
	"net/netip"
	"testing"
	"time"

	"quorate/ipvs"
)

// TestManyRefused proves that a kernel without the scheduler of ten thousand services does not hold
// up the machine, which has checks to serve: the work grows with the number of refusals, not with
// its square, which is half a minute.
func TestManyRefused(t *testing.T) {
	t.Parallel()
	var want ipvs.Table
	for i := range 10000 {
		e := ipvs.Entry{Service: ipvs.Service{Key: ipvs.Key{Protocol: ipvs.TCP,
			Addr: netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)}), Port: 80}, Scheduler: "mh"}}
		for k := range 4 {
			e.Destinations = append(e.Destinations,
				ipvs.Destination{Addr: netip.AddrFrom4([4]byte{10, 2, 0, byte(k + 1)}), Port: 80, Weight: 1,
					Forward: ipvs.Direct})
		}
		want = append(want, e)
	}
	ops := ipvs.Plan(want, nil, nil)
	var refused ipvs.Refused
	for _, op := range ops {
		if op.Kind == ipvs.AddService {
			refused = append(refused, &ipvs.OpError{Op: op, Err: ipvs.ErrNoScheduler})
		}
	}
	s := NewServices()
	start := time.Now()
	for range 3 {
		s.opsRefused(refused)
		if left := s.tryable(ops); len(left) != 0 {
			t.Fatalf("%d operations are tried again at once", len(left))
		}
	}
	if n := len(s.refusals()); n != len(want) {
		t.Errorf("%d services are named, want %d", n, len(want))
	}
	if took := time.Since(start); took > 20*time.Second { // a busy machine needs up to 12
		t.Errorf("it took %v", took)
	}
	s.now += refusedMost
	if left := s.tryable(ops); len(left) != len(ops) {
		t.Errorf("later %d of %d operations are tried", len(left), len(ops))
	}
}
