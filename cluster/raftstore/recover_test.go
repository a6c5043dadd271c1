package raftstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"quorate/cluster"
	"quorate/internal/harness/poll"
)

// TestRecover: the last member goes on alone with all that it has on disk, and those that were
// given up are none of its members when they come back after all.
func TestRecover(t *testing.T) {
	waits(t)
	l := newLab(t)
	ms := l.members(3)
	if _, err := ms[0].store.Txn(ctxT(t), put("/a", "kept")); err != nil {
		t.Fatal(err)
	}
	for _, m := range ms {
		m.stop()
	}
	kept, err := Recover(ms[0].dir, ms[0].self, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(kept, storeSubdir, walSubdir)); err != nil {
		t.Errorf("the store as it was: %v", err)
	}
	s := ms[0].start().store
	if kv, err := s.Get(ctxT(t), "/a"); err != nil || string(kv.Value) != "kept" {
		t.Fatalf("/a = %q, %v", kv.Value, err)
	}
	if _, err := s.Txn(ctxT(t), put("/a", "new")); err != nil {
		t.Fatal(err)
	}
	// The others have a majority of the old cluster, and go on with it.
	for _, m := range ms[1:] {
		m.start()
	}
	poll.Eventually(l.t, "the others have a leader", func() error {
		if !ms[1].get().Status().HasQuorum {
			return errors.New("none")
		}
		return nil
	})
	if _, err := ms[1].store.Txn(ctxT(t), put("/a", "old")); err != nil {
		t.Fatal(err)
	}
	if st := s.Status(); len(st.Members) != 1 || st.Leader != ms[0].self.ID || st.Failed != "" {
		t.Errorf("the one that goes on: %+v", st)
	}
	if kv, err := s.Get(ctxT(t), "/a"); err != nil || string(kv.Value) != "new" {
		t.Errorf("/a = %q, %v, want what was written after the others were given up", kv.Value, err)
	}
	// A new host makes it two again.
	fourth := l.member(4)
	if err := InitMember(fourth.dir, fourth.self); err != nil {
		t.Fatal(err)
	}
	fourth.start()
	if err := s.AddMember(ctxT(t), fourth.self); err != nil {
		t.Fatal(err)
	}
	poll.Eventually(l.t, "the new one has the data", func() error {
		if kvs, _ := fourth.get().LocalRange("/a"); len(kvs) != 1 || string(kvs[0].Value) != "new" {
			return fmt.Errorf("%v", kvs)
		}
		return nil
	})
}

// TestRecoverAnother: the store of another member, or one in use, is left as it is.
func TestRecoverAnother(t *testing.T) {
	l := newLab(t)
	m := l.members(1)[0]
	if _, err := Recover(m.dir, m.self, nil, nil); err == nil {
		t.Error("a store in use was replaced")
	}
	m.stop()
	if _, err := Recover(m.dir, cluster.Member{ID: 9, Name: "lb9", Address: "x:1"}, nil, nil); err == nil {
		t.Error("the store of another member was replaced")
	}
	m.start()
}
