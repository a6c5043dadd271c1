package stored

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"quorate/agent/backup"
	"quorate/agent/enroll"
	"quorate/agent/identity"
	"quorate/agent/rules"
	"quorate/agent/storage"
	"quorate/api"
	"quorate/cluster"
	"quorate/cluster/holder"
	"quorate/cluster/raftstore"
	"quorate/cluster/replica"
	"quorate/config"
	"quorate/internal/harness/testenv"
	"quorate/node"
)

// openStore opens the store of a state directory, cut off from the other members.
func openStore(t *testing.T, dir string) storage.Store {
	t.Helper()
	id, err := identity.LoadIdentity(dir)
	must(t, err)
	st, err := storage.Production{}.Open(storage.Config{Dir: filepath.Join(dir, "raft"), Self: id.Self(),
		Rules: rules.Judge{},
		Dial:  func(context.Context, uint64, string) (net.Conn, error) { return nil, errors.New("no network") }})
	must(t, err)
	t.Cleanup(func() { st.Close() })
	return st
}

// checkListing compares a store with a store.jsonl.
func checkListing(t *testing.T, listing []byte, rev int64, members []cluster.Member, kvs []cluster.KV) {
	t.Helper()
	lines := slices.Collect(bytes.Lines(listing))
	var head map[string]json.RawMessage
	must(t, json.Unmarshal(lines[0], &head))
	Whole(t, head["revision"], rev)
	Whole(t, head["members"], members)
	Whole(t, fmt.Appendf(nil, "[%s]", bytes.Join(lines[1:], []byte(","))), kvs)
}

// value decodes a key, and checks that T has a place for all of it.
func value[T any](t *testing.T, st cluster.Store, key string) (v T) {
	t.Helper()
	kv, _ := cluster.LocalKey(st, key)
	if err := json.Unmarshal(kv.Value, &v); err != nil {
		t.Fatalf("%s: %v", key, err)
	}
	Whole(t, kv.Value, v)
	return v
}

func checkGeneration(t *testing.T, a Archive, g cluster.Generation, n int64) {
	t.Helper()
	is(t, "file", string(a.Read(t, fmt.Sprint(n, ".conf"))), g.Files[g.Main])
	cfg, found := config.Parse(g.Main, config.Files(g.Files), config.Options{ConfigID: "d1"})
	if found.HasErrors() {
		t.Fatalf("generation %d: %v", n, found)
	}
	if n == 1 {
		return
	}
	is(t, "origin", fmt.Sprintf("%d change %[1]d root@d1 d1:/run/lab/%[1]d.conf 2 false", n),
		g.Number, g.Message, g.Author, g.Source, len(g.Members), g.Time.IsZero())
	if b := cfg.Cluster.BGP; a.Schema6 {
		is(t, "bgp", "65010 192.0.2.254 65000 VI_1", b.LocalAS.V, b.Neighbors[0].Addr, b.Neighbors[0].RemoteAS.V,
			b.Announce[0].V)
	}
}

func checkVariables(t *testing.T, st cluster.Store) {
	t.Helper()
	is(t, "schema version", "7", value[int](t, st, rules.KeyVersion))
	v := value[api.Variables](t, st, rules.KeyVariables)
	is(t, "variables", `map[primary:d1 site:Zürich "4" <a&b>] <nil>`, v, v.Check())
}

// checkSettings checks what the operator has put into the store.
func checkSettings(t *testing.T, a Archive, st cluster.Store) {
	t.Helper()
	for n := int64(1); n <= 3; n++ {
		g, err := cluster.LocalGenerations(st).Read(n)
		must(t, err)
		checkGeneration(t, a, g, n)
	}
	if _, has := cluster.LocalKey(st, rules.KeyVariables); has {
		checkVariables(t, st)
	} else if a.Schema6 {
		is(t, "schema version", "6", value[int](t, st, rules.KeyVersion))
	}
	is(t, "cluster", "lab", value[api.ClusterInfo](t, st, identity.KeyCluster).Name)
	is(t, "active generation", "3", value[cluster.Active](t, st, cluster.KeyActive).Number)
	s := value[[]node.ServerOrder](t, st, cluster.KeyOrders)[0]
	is(t, "rs weight", "tcp 192.0.2.100:80 192.0.2.81:80 5", s.Service, s.Server, *s.Weight)
	d := value[[]node.VIPOrder](t, st, cluster.KeyVIPOrders)[0]
	is(t, "drain", "d2 new kernel 1h0m0s", d.Node, d.Why, d.Until.Sub(d.Time))
}

// Replaying a raft log gives the store that the release had, with the same revisions and leases.
func TestReleasedRaftStore(t *testing.T) {
	Each(t, func(t *testing.T, a Archive) {
		for _, name := range []string{"d1", "d2"} {
			st := openStore(t, a.Path(name))
			kvs, rev := st.LocalRange("")
			checkListing(t, a.Read(t, "store.jsonl"), rev, st.Status().Members, kvs)
			is(t, "skipped entries", "[]", st.Status().Refused)
			checkSettings(t, a, st)
			kv, _ := cluster.LocalKey(st, holder.Prefix+"VI_1")
			is(t, "leased owner", "d1 true", value[holder.Owner](t, st, kv.Key).Director, kv.Lease != 0)
		}
	})
}

// Lease entries and a snapshot with leases encode to the stored bytes again, so decoding loses nothing.
func TestReleasedLeases(t *testing.T) {
	Each(t, func(t *testing.T, a Archive) {
		load := func(name string) raftstore.Loaded {
			disk := raftstore.OpenDisk(a.Path(name+"/raft"), nil)
			defer disk.Close()
			l, err := disk.Load()
			must(t, err)
			return l
		}
		seen := map[cluster.LeaseKind]bool{}
		for _, e := range load("d1").Entries {
			if e.GetType() != raftpb.EntryNormal || len(e.GetData()) == 0 {
				continue
			}
			c, err := cluster.DecodeCommand(e.GetData())
			must(t, err)
			must(t, c.Check())
			if !bytes.Equal(c.Encode(), e.GetData()) {
				t.Errorf("entry %d is %x, but decodes as %+v", e.GetIndex(), e.GetData(), c)
			}
			seen[c.Lease.Kind] = true
		}
		is(t, "the log has a grant, a keep-alive and elapsed time", "true true true",
			seen[cluster.LeaseGrant], seen[cluster.LeaseKeepAlive], seen[cluster.LeaseElapse])

		snapshot, keys := load("d2").Snapshot, cluster.NewKeyspace(cluster.HistoryLimit{}, rules.Judge{})
		_, err := replica.ReadSnapshot(snapshot, keys)
		must(t, err)
		is(t, "the snapshot's version, and whether it is whole", "2 true", keys.Version(),
			bytes.Contains(snapshot.GetData(), keys.Snapshot()))
	})
}

func TestReleasedBackup(t *testing.T) {
	testenv.Heavy(t)
	Each(t, func(t *testing.T, a Archive) {
		b, err := backup.Open(bytes.NewReader(a.Read(t, "backup.age")), strings.TrimSpace(string(a.Read(t, "passphrase"))))
		must(t, err)
		listing := a.Read(t, "store.jsonl")
		checkListing(t, listing, b.Rev, b.Members, b.KVs)
		var listed backup.Head
		must(t, json.NewDecoder(bytes.NewReader(listing)).Decode(&listed))
		head := b.Head
		head.Time = listed.Time // the listing is a moment younger
		Whole(t, listing, head)
		for _, item := range b.Plan(b.Time).LeftOut {
			if item.Kind == "unknown" {
				t.Errorf("a restore does not know %s", item.What)
			}
		}

		// A restore asks whether the backup's members still run, so they get a local address.
		stranger := httptest.NewServer(http.NotFoundHandler())
		defer stranger.Close()
		for i := range b.Members {
			b.Members[i].Address = stranger.Listener.Addr().String()
		}
		_, err = enroll.Init(enroll.InitOptions{Name: "d1", Address: b.Members[0].Address,
			StateDir: a.Path("restored"), Now: b.Time, Backup: b})
		must(t, err)
		restored := openStore(t, a.Path("restored"))
		checkSettings(t, a, restored)
		if _, has := cluster.LocalKey(restored, rules.KeyVariables); has {
			t.Error("the restore has kept the variables, whose values may be outdated")
		}
	})
}

// A host derives from the secret both the key of the stored record and the proof key in it.
func TestReleasedJoinSecret(t *testing.T) {
	EachSchema6(t, func(t *testing.T, a Archive) {
		token, err := identity.SecretToken(string(a.Read(t, "join.secret")))
		must(t, err)
		r := value[api.TokenRecord](t, openStore(t, a.Path("d1")), identity.KeyTokens+token.Hash())
		is(t, "record", "root@d1 2 1h0m0s", r.By, r.Left, r.Expires.Sub(r.Created))
		is(t, "proof key", fmt.Sprint(r.ProofKey), token.ProofKey())
	})
}
