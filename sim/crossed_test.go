package sim

import (
	"fmt"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// After a partition both directors own both addresses of a vrrp_sync_group. When each has the
// better priority for one of them, the group must end up with one owner as fast as with priorities
// that agree: no address is without an owner meanwhile.
func TestCrossedPriorities(t *testing.T) {
	testenv.Heavy(t)
	t.Parallel()
	const seeds = 60
	for _, lans := range []int{1, 2} {
		var worst [2]time.Duration // until there is one owner: priorities that agree, crossed
		for seed := 1; seed <= seeds; seed++ {
			for k, second := range []int{102, 100} {
				without, settled := heal(t, lans, seed, second)
				if without > 0 {
					t.Errorf("lans=%d seed=%d, %d and %d against 101: %v without an owner after the partition", lans,
						seed, 102, second, without)
				}
				worst[k] = max(worst[k], settled)
			}
		}
		t.Logf("lans=%d: one owner after %v, with crossed priorities after %v", lans, worst[0], worst[1])
		if worst[1] > worst[0]+10*time.Millisecond {
			t.Errorf("lans=%d: one owner after %v, with crossed priorities after %v", lans, worst[0], worst[1])
		}
	}
}

// heal ends a partition of two directors with 102 and second against 101 twice. It returns how long
// one of the addresses had no owner after that, and when there was one owner of both for good.
func heal(t *testing.T, lans, seed, second int) (without, settled time.Duration) {
	t.Helper()
	s, _ := newSession()
	dev := fmt.Sprintf("eth%d", lans-1)
	conf := fmt.Sprintf(`vrrp_sync_group G {
 group {
  A
  B
 }
}
vrrp_instance A {
 interface eth0
 virtual_router_id 51
 @d1 priority 102
 @d2 priority 101
 virtual_ipaddress {
  10.0.0.100
 }
}
vrrp_instance B {
 interface %s
 virtual_router_id 52
 @d1 priority %d
 @d2 priority 101
 virtual_ipaddress {
  10.0.%d.101
 }
}
`, dev, second, lans-1)
	for _, d := range [][2]string{
		{fmt.Sprintf("world nodes=(d1,d2) client=c1 seed=%d shuffle lans=%d delay=50us..2ms", seed, lans)},
		{"conf d1 d2", conf}, {"run 10s"}, {"cut d1>d2 d2>d1"}, {fmt.Sprintf("run %dms", 8000+137*seed)}, {"heal"},
	} {
		if _, err := s.Exec(d[0], d[1]); err != nil {
			t.Fatalf("%s: %v", d[0], err)
		}
	}
	w := s.World()
	const step = time.Millisecond
	healed := w.Now()
	for w.Now() < healed+30*time.Second {
		w.Run(w.Now() + step)
		var one []string
		for _, v := range w.check.VIPs() {
			switch on := w.check.Owners(v); len(on) {
			case 0:
				without += step
			case 1:
				one = append(one, on[0])
			}
		}
		if len(one) != 2 || one[0] != one[1] {
			settled = w.Now() - healed
		}
	}
	return without, settled
}
