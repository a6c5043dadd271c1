package heal

import (
	"testing"

	"quorate/internal/rules/fitness"
	"quorate/node"
)

func TestLossExcusesUnconfirmedSync(t *testing.T) {
	director := func(sync fitness.Sync, findings ...string) (h Heard) {
		facts := &fitness.Facts{Sync: sync}
		facts.Host.Add(findings...)
		h.Instances = []node.InstanceStatus{{Name: "VI_1", State: "BACKUP", Fitness: facts}}
		return h
	}
	for _, c := range []struct {
		finding         string
		sync            fitness.Sync
		wasSynced, want bool
	}{
		{fitness.Loss, fitness.Unconfirmed, true, true},
		{fitness.Loss, fitness.Unconfirmed, false, false},
		{fitness.Loss, fitness.Missing, true, false},
		{fitness.NoRoute, fitness.Unconfirmed, true, false},
		{fitness.NoRoute, fitness.Confirmed, true, true},
	} {
		if got := isSuccessor(director(c.sync), director(fitness.Confirmed, c.finding), "VI_1", c.wasSynced); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}
