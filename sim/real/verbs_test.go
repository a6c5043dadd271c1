package real

import (
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"quorate/sim/scenario"
)

// countedWrites is a machine that only counts the writes to each file.
type countedWrites struct {
	machine
	mu     sync.Mutex
	writes map[string]int
}

func (m *countedWrites) Write(path string, _ []byte, _ os.FileMode) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.writes[path]++
	return nil
}

// during returns the writes of the next ten seconds.
func (m *countedWrites) during() map[string]int {
	take := func() (writes map[string]int) {
		m.mu.Lock()
		defer m.mu.Unlock()
		writes, m.writes = m.writes, map[string]int{}
		return writes
	}
	take()
	time.Sleep(10 * time.Second)
	return take()
}

// As in virtual time, a script flaps until it is set again or the scenario recovers.
func TestFlappingScript(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &countedWrites{writes: map[string]int{}}
		s := &session{ctx: t.Context()}
		s.hosts = []*host{{machine: m, s: s, name: "d1", on: true, results: map[string]int{},
			scripts: map[string]string{"a": "a", "b": "b", "c": "c"}}}
		for _, c := range []scenario.Script{{Name: "a", Flap: time.Second}, {Name: "b", Flap: time.Second},
			{Name: "b"}, {Name: "c"}} {
			c.Node, c.Exit = "d1", 1
			if err := s.Script(c); err != nil {
				t.Fatal(err)
			}
		}
		if got := m.during(); len(got) != 1 || got["a"] == 0 {
			t.Errorf("only a should flap: %v", got)
		}
		if err := s.Recover(); err != nil {
			t.Fatal(err)
		}
		if got := m.during(); len(got) != 0 {
			t.Errorf("scripts flap after recover: %v", got)
		}
	})
}

// Whatever the phase of the owner's adverts, a claim is not sent just before or after one.
func TestClaimFallsBetweenAdverts(t *testing.T) {
	for _, interval := range []time.Duration{500 * time.Millisecond, time.Second} {
		for phase := time.Duration(0); phase < interval; phase += 7 * time.Millisecond {
			synctest.Test(t, func(t *testing.T) {
				s := &session{ctx: t.Context(), fabric: &fabric{start: time.Now()}}
				g := &advertGap{interval: interval, active: true}
				s.watch.adverts = map[string]*advertGap{"d1": g}
				next := time.AfterFunc(interval, func() { s.set(func() { g.last = interval }) })
				defer next.Stop()
				time.Sleep(phase)
				if err := s.awaitAdvertGap(); err != nil {
					t.Fatal(err)
				}
				if since := s.fabric.now() % interval; since < interval/10 || since > interval*4/5 {
					t.Errorf("interval %v, phase %v: the claim comes %v after an advert", interval, phase, since)
				}
			})
		}
	}
}
