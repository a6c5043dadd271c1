package reconcile

import (
	"net/netip"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/ipvs"
	"quorate/node/internal/event"
)

type discard struct{}

func (discard) Emit(event.Action)  {}
func (discard) Report(event.Entry) {}

// A kernel that lacks the scheduler of ten thousand services must not hold up health checks. Work
// that is quadratic in the number of rejections takes half a minute.
func TestManyRejected(t *testing.T) {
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
	s := New(discard{}, &DownChecks{})
	start := testenv.CPUTime(t)
	for range 3 {
		s.Rejected(0, refused)
		if left := s.withoutRejected(0, ops); len(left) != 0 {
			t.Fatalf("%d operations are tried again at once", len(left))
		}
	}
	if n := len(s.Rejections()); n != len(want) {
		t.Errorf("%d services are named, want %d", n, len(want))
	}
	if took := testenv.CPUTime(t) - start; took > 5*time.Second {
		t.Errorf("it took %v", took)
	}
	if left := s.withoutRejected(maxBackoff, ops); len(left) != len(ops) {
		t.Errorf("later %d of %d operations are tried", len(left), len(ops))
	}
}
