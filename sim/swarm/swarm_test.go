package swarm

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"

	"quorate/internal/harness/testenv"
	"quorate/node"
	"quorate/sim"
	"quorate/sim/scenario"
)

var (
	firstSeed = flag.Uint64("seed", 1, "first seed of the random scenarios")
	seeds     = flag.Int("seeds", 0,
		"number of random scenarios (0: 20 of the long ones, 100 of the short ones)")
)

// attempt plays a scenario and returns its error, if any, and what it printed.
func attempt(text string, machine func() sim.Machine) (printed string, err error) {
	sc, err := scenario.Parse("random", text)
	if err != nil {
		return "", err
	}
	s := &sim.Session{NewMachine: machine}
	var b strings.Builder
	_, err = s.Play(sc, func(d scenario.Directive, out string) { fmt.Fprintf(&b, "> %s\n%s", d.Text, out) })
	b.WriteString(s.Fresh())
	return b.String(), err
}

// TestRandomScenarios searches: go test ./sim/swarm -run Random -seeds 100000. A failing seed is shrunk
// and printed as a scenario; fixed, it belongs into corpus. The tests of cmd/clusterlab play more.
func TestRandomScenarios(t *testing.T) {
	testenv.Heavy(t)
	for seed := *firstSeed; seed < *firstSeed+uint64(cmp.Or(*seeds, 20)); seed++ {
		text := Random(seed)
		_, err := attempt(text, nil)
		if err == nil {
			continue
		}
		if !errors.Is(err, scenario.ErrExpect) {
			t.Fatalf("seed %d is no valid scenario: %v\n%s", seed, err, text)
		}
		short := scenario.Shrink(text, func(text string) error { _, err := attempt(text, nil); return err })
		printed, err := attempt(short, nil)
		t.Fatalf("seed %d: %v\n\n%s\n--- it prints\n%s", seed, err, short, printed)
	}
}

// TestRandomLeases searches for two owners of an address that only one may have. scripts/soak runs the
// large search, with clusterctl sim swarm --leases.
func TestRandomLeases(t *testing.T) {
	testenv.Heavy(t)
	for seed := *firstSeed; seed < *firstSeed+uint64(cmp.Or(*seeds, 100)); seed++ {
		if printed, err := attempt(Leases(seed), nil); err != nil {
			t.Fatalf("seed %d: %v\n\n%s\n--- it prints\n%s", seed, err, Leases(seed), printed)
		}
	}
}

// mutant is a machine with one thing wrong.
type mutant struct {
	sim.Machine
	drop func(node.Action) bool
}

func (m *mutant) Ready() []node.Action {
	var out []node.Action
	for _, a := range m.Machine.Ready() {
		if m.drop == nil || !m.drop(a) {
			out = append(out, a)
		}
	}
	return out
}

// The search must bite: each of these mistakes has to be found within a few seeds.
func TestRandomScenariosFindMistakes(t *testing.T) {
	testenv.Heavy(t)
	tests := []struct {
		name string
		m    mutant
	}{
		{"addresses are never removed", mutant{drop: func(a node.Action) bool { c, is := a.(node.Change); return is && c.Remove }}},
		{"addresses are never added", mutant{drop: func(a node.Action) bool { c, is := a.(node.Change); return is && !c.Remove }}},
		{"adverts are never sent", mutant{drop: func(a node.Action) bool { _, is := a.(node.SendAdvert); return is }}},
		{"no announcements", mutant{drop: func(a node.Action) bool { _, is := a.(node.SendARP); return is }}},
		{"the socket is never opened", mutant{drop: func(a node.Action) bool { _, is := a.(node.Listen); return is }}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			for seed := uint64(1); seed <= 60; seed++ {
				_, err := attempt(Random(seed), func() sim.Machine {
					return &mutant{Machine: node.NewElector(), drop: tt.m.drop}
				})
				if errors.Is(err, scenario.ErrExpect) {
					t.Logf("found by seed %d: %v", seed, err)
					return
				}
			}
			t.Error("60 random scenarios found nothing wrong")
		})
	}
}

const oneVIP = `vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 51
    @d1 priority 150
    @d2 priority 100
    virtual_ipaddress {
        10.0.0.100
    }
}`

// scenario.Shrink keeps what is needed and nothing else.
func TestShrink(t *testing.T) {
	text := "world nodes=(d1,d2) client=c1 keepalived=(d1)\n----\n\nconf d1 d2\n" + oneVIP +
		"\n----\n\nrun 5s\n----\n\n" +
		"cut d2>c1\n----\n\nrun 1s\n----\n\nheal\n----\n\nkill d1\n----\n\nrun 10s\n----\n\nshow owners\n----\n\ncheck\n----\n"
	fails := func(text string) error { _, err := attempt(text, nil); return err }
	if !errors.Is(fails(text), scenario.ErrExpect) {
		t.Fatal("a killed keepalived does not break S1")
	}
	short := scenario.Shrink(text, fails)
	if !errors.Is(fails(short), scenario.ErrExpect) {
		t.Errorf("the shrunk scenario does not fail:\n%s", short)
	}
	if n := strings.Count(short, "----"); n > 6 || strings.Contains(short, "cut") ||
		strings.Contains(short, "show") {
		t.Errorf("%d directives left:\n%s", n, short)
	}
}

// A claim keeps the time it waits for: without that it fails whatever happened before.
func TestShrinkKeepsTheWait(t *testing.T) {
	text := "world nodes=(d1,d2)\n----\n\nconf d1 d2\n" + oneVIP + "\n----\n\nrun 5s\n----\n\n" +
		"cut d1>d2\n----\n\nrun 1s\n----\n\nheal\n----\n\ncrash d1\n----\n\ncrash d2\n----\n\nrun 1s\n----\n\nshow owners\n----\n\nrun 9s\n----\n\nexpect owner=d2\n----\n"
	short := scenario.Shrink(text, func(text string) error { _, err := attempt(text, nil); return err })
	for word, want := range map[string]bool{"crash d2": true, "run 1s\n----\n\nrun 9s": true, "cut": false,
		"show": false, "heal": false} {
		if strings.Contains(short, word) != want {
			t.Errorf("%q: %v\n%s", word, !want, short)
		}
	}
}

// Equal seeds give equal runs, to the last octet on a wire, also on a machine that is busy: with
// the store, its disks and real servers.
func TestSeedsAreTheSameUnderLoad(t *testing.T) {
	testenv.Heavy(t)
	trace := func(seed uint64) string {
		sc, err := scenario.Parse("random", Random(seed))
		if err != nil {
			t.Errorf("seed %d: %v", seed, err)
			return ""
		}
		s := new(sim.Session)
		if _, err := s.Play(sc, nil); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
		hash, tasks, frames := s.World().Trace()
		return fmt.Sprintf("%016x after %d tasks, %d frames", hash, tasks, frames)
	}
	alone := map[uint64]string{}
	for _, features := range [][]string{{"push", "\ndisk ", " crash=lost", "\nput "},
		{"virtual_server", "push"},
		{"virtual_server", "\ndisk "}, {"\nput ", "shuffle"}} {
		seed := uint64(1)
		for slices.ContainsFunc(features, func(f string) bool { return !strings.Contains(Random(seed), f) }) {
			seed++
		}
		alone[seed] = trace(seed)
	}
	defer debug.SetGCPercent(debug.SetGCPercent(5))
	var wg sync.WaitGroup
	for seed, want := range alone {
		wg.Go(func() {
			if got := trace(seed); got != want {
				t.Errorf("seed %d: alone %s, under load %s", seed, want, got)
			}
		})
	}
	wg.Wait()
}
