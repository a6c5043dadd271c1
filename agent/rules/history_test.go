package rules

import (
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/cluster"
)

// The history ends with a push, and only where it has been said: a member cannot have more of it
// deleted.
func TestRulesHistory(t *testing.T) {
	m := rulesState(true)
	m.Apply(cluster.Txn{Then: []cluster.Op{{Key: cluster.KeyKeep,
		Value: []byte(`{"generations":10,"days":2}`)}}})
	next := func(at time.Time) (cluster.Txn, cluster.Generations) {
		active, _ := m.Get(cluster.KeyActive)
		keep, _ := m.Get(cluster.KeyKeep)
		p, _ := cluster.DecodePointer(active.Value)
		g := rulesGeneration(p.Number+1, "root@d3")
		g.Time = at
		all := cluster.Generations(m.Range(cluster.PrefixGenerations))
		txn, err := all.With(nil).Push(active, g, nil, keep)
		if err != nil {
			t.Fatal(err)
		}
		return txn, all
	}
	judge := func(by *cluster.Member, txn cluster.Txn) error {
		return Judge{Now: func() time.Time { return rulesNow }}.Txn(cluster.Proposal{By: by, State: m,
			Members: rulesMembers}, txn)
	}
	for range 20 {
		txn, _ := next(rulesNow.AddDate(0, 0, -10))
		for _, by := range []*cluster.Member{nil, &rulesMembers[2]} {
			if err := judge(by, txn); err != nil {
				t.Fatal(err)
			}
		}
		m.Apply(txn)
	}
	good, all := next(rulesNow)
	if len(good.Then) != 13 {
		t.Fatalf("%d generations, and a push that deletes %d", len(all), len(good.Then)-2)
	}
	for name, c := range map[string]struct {
		change func(*cluster.Txn)
		want   string
	}{
		"nothing": {func(*cluster.Txn) {}, ""},
		"the last ones": {func(t *cluster.Txn) {
			t.Then = append(t.Then, cluster.Op{Key: all[len(all)-3].Key})
		}, "may not be deleted"},
		"a change": {func(t *cluster.Txn) { t.Then[1].Value = []byte("{}") },
			"may not modify or delete a stored generation"},
		"without the rule": {func(t *cluster.Txn) {
			t.If = slices.DeleteFunc(t.If, func(c cluster.Compare) bool { return c.Key == cluster.KeyKeep })
		}, "may not modify or delete a stored generation"},
		"alone": {func(t *cluster.Txn) { t.Then = t.Then[1 : len(t.Then)-1] },
			"could overwrite a concurrent push"},
	} {
		bad := cluster.Txn{If: slices.Clone(good.If), Then: slices.Clone(good.Then)}
		c.change(&bad)
		for _, by := range []*cluster.Member{nil, &rulesMembers[2]} {
			if err := judge(by, bad); c.want == "" && err != nil || c.want != "" && (err == nil ||
				!strings.Contains(err.Error(), c.want)) {
				t.Errorf("%s: %v, want %q", name, err, c.want)
			}
		}
	}
	future, _ := next(rulesNow.AddDate(1, 0, 0))
	if err := judge(&rulesMembers[2], future); err == nil ||
		!strings.Contains(err.Error(), "more than a day in the future") {
		t.Errorf("a push from the future: %v", err)
	}
}
