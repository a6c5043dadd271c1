package stored

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"quorate/cluster"
	"quorate/cluster/etcdstore"
	"quorate/cluster/etcdstore/etcdtest"
)

// loadDump writes each key into an empty etcd at its original revision, because members record those
// revisions. It returns the etcd's cluster ID.
func loadDump(t *testing.T, c *clientv3.Client, dump []byte) uint64 {
	t.Helper()
	var kvs []struct {
		Key    string
		Value  []byte
		Rev    int64 `json:"mod_revision,string"`
		Leased bool
	}
	must(t, json.Unmarshal(dump, &kvs))
	lease, err := c.Grant(t.Context(), 3600)
	must(t, err)
	byRev := map[int64][]clientv3.Op{}
	for _, kv := range kvs {
		var options []clientv3.OpOption
		if kv.Leased {
			options = append(options, clientv3.WithLease(lease.ID))
		}
		byRev[kv.Rev] = append(byRev[kv.Rev], clientv3.OpPut(kv.Key, string(kv.Value), options...))
	}
	for rev, last := int64(2), slices.Max(slices.Collect(maps.Keys(byRev))); rev <= last; rev++ {
		_, err := c.Txn(t.Context()).Then(append(byRev[rev], clientv3.OpPut("filler", ""))...).Commit()
		must(t, err)
	}
	return lease.ClusterId
}

// A member reads and writes data that has the key live/layout, and obeys that key.
func TestReleasedEtcdLayout(t *testing.T) {
	EachSchema6(t, func(t *testing.T, a Archive) {
		e := etcdtest.Start(t, etcdtest.Config{})
		id := loadDump(t, e.Client(), a.Read(t, "etcd/dump.json"))
		// Only the etcd's address and ID differ from those in the stored copy.
		local := a.Read(t, "etcd/etcd.state")
		var head struct{ Access etcdstore.Access }
		must(t, json.NewDecoder(bytes.NewReader(local)).Decode(&head))
		local = bytes.Replace(local, []byte(head.Access.Endpoints[0]), []byte(e.Endpoints[0]), 1)
		local = bytes.Replace(local, fmt.Append(nil, head.Access.EtcdID), fmt.Append(nil, id), 1)
		must(t, os.WriteFile(a.Path("d1/raft/etcd.state"), local, 0o600))

		st := openStore(t, a.Path("d1"))
		kvs, rev, err := st.Range(t.Context(), "")
		must(t, err)
		checkListing(t, a.Read(t, "etcd/store.jsonl"), rev, st.Status().Members, kvs)
		is(t, "retention", "{20 30}", value[cluster.Keep](t, st, cluster.KeyKeep))
		if a.Schema7 {
			checkVariables(t, st)
		}
		write := cluster.Txn{Then: []cluster.Op{{Key: cluster.KeyKeep,
			Value: cluster.JSON(cluster.Keep{Generations: 50, Days: 1})}}}
		_, err = st.Txn(t.Context(), write)
		must(t, err)

		raised, err := e.Client().Put(t.Context(), head.Access.Prefix+"live/layout", "99", clientv3.WithPrevKV())
		must(t, err)
		is(t, "stored layout", "1", string(raised.PrevKv.GetValue()))
		if _, err := st.Txn(t.Context(), write); err == nil || !strings.Contains(err.Error(), "layout version 99") {
			t.Errorf("write to a newer layout: %v", err)
		}
	})
}
