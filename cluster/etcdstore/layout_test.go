package etcdstore

import (
	"fmt"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"quorate/cluster/etcdstore/etcdtest"
	"quorate/internal/harness/poll"
)

// A running member and a restarted one both refuse a newer or invalid layout version. They write
// nothing, keep their local copies, and continue when the version is acceptable again.
func TestLayoutVersion(t *testing.T) {
	t.Parallel()
	l := &lab{t: t, etcd: etcdtest.Start(t, etcdtest.Config{}), cfg: func(c *Config) { c.Poll = time.Hour }}
	l.create(2)
	root, key := l.etcd.Client(), prefix+keyLayout
	if got, err := root.Get(ctxT(t), key); err != nil || len(got.Kvs) != 1 || string(got.Kvs[0].Value) != "1" {
		t.Fatalf("a new cluster's layout version: %v, %v", got, err)
	}
	for _, c := range [][2]string{{"2", "layout version 2, but this release supports only up to version 1"},
		{"one", `contains "one" instead of a layout version`}} {
		l.members[1].stop()
		put, err := root.Put(ctxT(t), key, c[0])
		if err != nil {
			t.Fatal(err)
		}
		l.members[1].start()
		for _, m := range l.members {
			poll.Eventually(l.t, m.self.Name+" refuses "+c[0], func() error {
				if st := m.store.Status(); len(st.Refused) != 1 || !strings.Contains(st.Refused[0].Reason, c[1]) {
					return fmt.Errorf("%+v", st)
				}
				return nil
			})
			if _, err := m.store.Txn(ctxT(t), write("/k", "v")); err == nil || !strings.Contains(err.Error(), c[1]) {
				t.Errorf("write on %s: %v", m.self.Name, err)
			}
			if kvs, _ := m.store.LocalRange("/boot"); len(kvs) != 1 {
				t.Errorf("%s lost its local copy", m.self.Name)
			}
		}
		written, err := root.Get(ctxT(t), prefix+keyLog, clientv3.WithPrefix(),
			clientv3.WithMinModRev(put.Header.Revision))
		if err != nil || len(written.Kvs) > 0 {
			t.Errorf("written under layout version %s: %v, %v", c[0], written, err)
		}
	}
	if _, err := root.Delete(ctxT(t), key); err != nil { // no key means version 1
		t.Fatal(err)
	}
	for _, m := range l.members {
		poll.Eventually(l.t, m.self.Name+" writes again", func() error {
			_, err := m.store.Txn(ctxT(t), write("/k", "v"))
			return err
		})
	}
}
