package resets

import (
	"maps"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestRulesOutlastEveryAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type times = map[netip.Addr]time.Duration
		var mu sync.Mutex
		kernel := times{netip.MustParseAddr("10.0.0.9"): time.Second} // of a previous worker
		set := func(to times) error {
			mu.Lock()
			defer mu.Unlock()
			kernel = to
			return nil
		}
		expect := func(after time.Duration, want times) {
			t.Helper()
			time.Sleep(after)
			mu.Lock()
			defer mu.Unlock()
			if !maps.Equal(kernel, want) {
				t.Errorf("the kernel was last given %v, want %v", kernel, want)
			}
		}
		s := New(Rules{Set: set, Remove: func() error { return set(nil) }})
		go s.Run(t.Context(), time.Second)
		expect(time.Second+1, nil)

		a, b := netip.MustParseAddr("10.0.0.100"), netip.MustParseAddr("2001:db8::100")
		<-s.Add([]netip.Addr{a}, 5*time.Second)
		expect(time.Second, times{a: 5 * time.Second})
		<-s.Add([]netip.Addr{a, b}, 2*time.Second) // which must not shorten the time of a
		expect(4*time.Second-1, times{a: 4 * time.Second, b: 2 * time.Second})
		expect(2, nil)
	})
}
