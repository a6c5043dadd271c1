package agent

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"quorate/api"
	"quorate/api/health"
	"quorate/internal/harness/poll"
	"quorate/internal/rules/problem"
	"quorate/node"
)

// A director is "the only one since the recovery" until another has joined, whichever of the two is removed later.
func TestAloneSinceRecovery(t *testing.T) {
	t.Parallel()
	for _, stays := range []int{0, 1} {
		t.Run(fmt.Sprint("stays=", stays), func(t *testing.T) {
			t.Parallel()
			ms := realCluster(t, 2)
			says := func(m *member, want bool) {
				t.Helper()
				what := fmt.Sprintf("%s is alone since the recovery: %t", m.name, want)
				isAlone := func(p health.Problem) bool { return p.Code == problem.Alone }
				poll.Eventually(t, what, func() error {
					n, err := m.Node(t.Context())
					if err != nil || len(n.Store.Members) != 1 {
						return fmt.Errorf("%+v, %w", n, err)
					}
					n.Instances = []node.InstanceStatus{{Name: "VI_1", State: "MASTER",
						VIPs: []string{"10.0.0.100"}}}
					st := health.Merge(m.name, []health.Report{{Member: n.Store.Self, Status: n}}, time.Now())
					if slices.ContainsFunc(st.Problems, isAlone) != want {
						return fmt.Errorf("%+v", st.Problems)
					}
					return nil
				})
			}
			ms[1].stop()
			losesQuorum(t, ms[0])
			if _, err := ms[0].Recover(t.Context(), []string{"d2"}, true); err != nil {
				t.Fatal(err)
			}
			says(ms[0], true)
			token, err := ms[0].CreateToken(t.Context(), api.TokenRequest{TTL: time.Hour})
			if err != nil {
				t.Fatal(err)
			}
			ms[1] = joinReal(t, token.Token, "d2")
			voters(t, ms[0], 2)
			settled(t, ms...)
			if _, err := ms[stays].RemoveMember(t.Context(), ms[1-stays].name); err != nil {
				t.Fatal(err)
			}
			says(ms[stays], false)
		})
	}
}
