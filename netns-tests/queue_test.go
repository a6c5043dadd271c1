package netnstests

import (
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// rooms bounds the labs of a kind that run at the same time. The longest begin first, so that none
// of them is left for the end.
type rooms struct {
	mu      sync.Mutex
	free    int
	waiting []booking // the longest first
}

type booking struct {
	takes time.Duration
	admit chan struct{}
}

// Labs wait most of the time. Not so in a guest, where system calls are slow: three directors keep
// its CPU busy, and with half a CPU their real-time workers starve all others.
var (
	namespaces = &rooms{free: 8}
	guests     = &rooms{free: max(1, runtime.NumCPU()/2)}
)

// arrivals is how long rooms wait for longer labs before the first one begins: all parallel tests
// arrive together.
const arrivals = 200 * time.Millisecond

// calm is held for reading by tests that measure takeovers to a fifth of a second or less. All other
// labs begin after them.
var calm sync.RWMutex

// measures are these tests.
var measures = []string{"TestThreeDirectors", "TestStandalone", "TestKeepalivedTakesOver", "TestKeepalivedIsKilled",
	"TestDeafBackup", "TestUnheardOwner", "TestTransitionTimes", "TestOracle"}

// occupy waits for a room and keeps it until the test has ended. It takes about so long.
func occupy(t testing.TB, r *rooms, takes time.Duration) {
	t.Helper()
	if name, _, _ := strings.Cut(t.Name(), "/"); slices.Contains(measures, name) {
		calm.RLock()
		t.Cleanup(calm.RUnlock)
		return
	}
	time.Sleep(arrivals)
	b := booking{takes, make(chan struct{})}
	calm.Lock()
	r.mu.Lock()
	at := slices.IndexFunc(r.waiting, func(o booking) bool { return o.takes < takes })
	if at < 0 {
		at = len(r.waiting)
	}
	r.waiting = slices.Insert(r.waiting, at, b)
	r.mu.Unlock()
	calm.Unlock()
	time.AfterFunc(arrivals, func() { r.add(0) })
	<-b.admit
	began := time.Now()
	t.Cleanup(func() {
		t.Logf("had a room for %v, was thought to take %v", time.Since(began).Round(time.Second), takes)
		r.add(1)
	})
}

// add frees rooms and admits who fits.
func (r *rooms) add(n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.free += n; r.free > 0 && len(r.waiting) > 0; r.free-- {
		close(r.waiting[0].admit)
		r.waiting = r.waiting[1:]
	}
}

// The longest of those that wait is the next.
func TestRooms(t *testing.T) {
	r := &rooms{free: 1}
	var mu sync.Mutex
	var order []int
	t.Run("labs", func(t *testing.T) {
		for _, s := range []int{2, 5, 1, 4, 3} {
			t.Run("", func(t *testing.T) {
				t.Parallel()
				occupy(t, r, time.Duration(s)*time.Second)
				mu.Lock()
				defer mu.Unlock()
				order = append(order, s)
			})
		}
	})
	if !slices.Equal(order, []int{5, 4, 3, 2, 1}) || r.free != 1 {
		t.Errorf("%v, %d free", order, r.free)
	}
}
