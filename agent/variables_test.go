package agent

import (
	"strconv"
	"sync"
	"testing"

	"quorate/api"
	"quorate/internal/harness/poll"
)

func TestVariables(t *testing.T) {
	t.Parallel()
	st, ms := testCluster(t, 3)
	set := func(m *member, value, expected string) error {
		_, err := m.SetVariable(t.Context(), api.VariableRequest{Name: "n", Value: value, If: &expected})
		return err
	}
	ms[2].stop()
	wantCode(t, set(ms[0], "0", ""), api.CodeConflict, "variables, but these members are down or too old: d3")
	ms[2] = startMember(t, st, ms[2].dir, nil)
	poll.Eventually(t, "d3 is back", func() error { return set(ms[0], "0", "") })
	wantCode(t, set(ms[1], "1", ""), api.CodeConflict, `variable n is "0", not ""`)
	wantCode(t, set(ms[1], "a\nb", "0"), api.CodeUsage, `invalid value "a\nb"`)

	// Of the members that race for each step of a counter, exactly one succeeds.
	for n := range 20 {
		var wg sync.WaitGroup
		won := make(chan struct{}, len(ms))
		for _, m := range ms {
			wg.Go(func() {
				if err := set(m, strconv.Itoa(n+1), strconv.Itoa(n)); err == nil {
					won <- struct{}{}
				} else if api.AsError(err).Code != api.CodeConflict {
					t.Error(err)
				}
			})
		}
		if wg.Wait(); len(won) != 1 {
			t.Fatalf("step %d succeeded on %d members", n, len(won))
		}
	}
	if err := set(ms[2], "", "20"); err != nil {
		t.Fatal(err)
	}
	if all, err := ms[0].Variables(t.Context()); err != nil || len(all) > 0 {
		t.Errorf("after the deletion: %v, %v", all, err)
	}
}
