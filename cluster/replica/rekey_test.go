package replica

import (
	"errors"
	"testing"
	"time"

	"quorate/cluster"
)

// keysLater allows no new key before /k1 exists.
type keysLater struct{ labRules }

func (keysLater) Member(p cluster.Proposal, _ cluster.Member, _ bool) error {
	if _, ok := p.State.Get("/k1"); !ok {
		return errors.New("keys cannot be replaced yet")
	}
	return nil
}

// A member with a new key proposes it only once the rules allow that, so nobody reports a refusal.
func TestNewKeyWaitsForTheRules(t *testing.T) {
	l := newLab(t, 1)
	for _, r := range l.m {
		r.state = cluster.NewKeyspace(cluster.HistoryLimit{}, keysLater{})
		for i := range r.roster.Members {
			r.roster.Members[i].Key = cluster.Key{byte(i + 1)}
		}
		r.cfg.Self.Key = cluster.Key{byte(r.cfg.Self.ID), 1}
	}
	l.run(6 * time.Second)
	lead := l.m[l.leader()-1]
	if refused := lead.Status().Refused; len(refused) > 0 {
		t.Errorf("the leader reports %+v", refused)
	}
	l.put(l.leader(), 1)
	l.run(6 * time.Second)
	for _, m := range lead.Roster().Members {
		if m.Key != l.m[m.ID-1].cfg.Self.Key {
			t.Errorf("%s still has its old key", m.Name)
		}
	}
}
