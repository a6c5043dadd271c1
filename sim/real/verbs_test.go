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
