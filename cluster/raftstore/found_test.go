package raftstore

import (
	"testing"

	"quorate/cluster"
	"quorate/internal/harness/poll"
)

// TestFound: members who begin a store together have what each of them was given. One that was
// given nothing gets it from them, and votes.
func TestFound(t *testing.T) {
	waits(t)
	l := newLab(t)
	ms := []*labMember{l.member(1), l.member(2), l.member(3)}
	var all []cluster.Member
	for _, m := range ms {
		all = append(all, m.self)
	}
	for i, m := range ms {
		keys := cluster.NewKeyspace(cluster.HistoryLimit{}, nil)
		if i < 2 {
			keys.Machine.Apply(put("/k", "v"))
		}
		if err := Found(m.dir, m.self, 7, all, keys, i < 2); err != nil {
			t.Fatal(err)
		}
		m.start()
	}
	if kv, err := ms[2].store.Get(ctxT(t), "/k"); err != nil || string(kv.Value) != "v" {
		t.Fatalf("%+v, %v", kv, err)
	}
	ms[0].stop()
	poll.Eventually(l.t, "it votes", func() error { _, err := ms[2].store.Txn(ctxT(t), put("/k2", "v")); return err })
}
