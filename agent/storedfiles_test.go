package agent

import (
	"bytes"
	"cmp"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"quorate/agent/backup"
	"quorate/agent/identity"
	"quorate/agent/rules"
	"quorate/agent/storage"
	"quorate/api"
	"quorate/cluster"
	"quorate/cluster/etcdstore"
	"quorate/cluster/etcdstore/etcdtest"
	"quorate/cluster/flows"
	"quorate/cluster/holder"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
	"quorate/node"
)

// The files below storedDir were written by the programs of release c5548a8c, which
// scripts/store-fixtures builds from the git history. If a test of them fails, fix the code: users
// have such files. No test here depends on today's date.
const (
	storedDir        = "testdata/stored/c5548a8c"
	storedPassphrase = "correct horse battery staple"
)

func storedFile(t *testing.T, name string) []byte {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(storedDir, name))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// openStoredBackup runs once, because deriving the key takes seconds under the race detector.
var openStoredBackup = sync.OnceValues(func() (*backup.Backup, error) {
	b, err := os.ReadFile(filepath.Join(storedDir, "backup.age"))
	if err != nil {
		return nil, err
	}
	return backup.Open(bytes.NewReader(b), storedPassphrase)
})

// storedBackup returns a shallow copy of the backup.
func storedBackup(t *testing.T) *backup.Backup {
	t.Helper()
	b, err := openStoredBackup()
	if err != nil {
		t.Fatal(err)
	}
	return new(*b)
}

// decodeWhole fails if today's type has no place for a stored field.
func decodeWhole[T any](t *testing.T, value []byte) (v T) {
	t.Helper()
	dec := json.NewDecoder(bytes.NewReader(value))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&v); err != nil {
		t.Fatalf("%T: %v in %s", v, err, value)
	}
	return v
}

// describeStored decodes a key with today's code. The result omits random IDs and absolute times.
func describeStored(t *testing.T, b *backup.Backup, all cluster.Generations, kv cluster.KV) string {
	t.Helper()
	under := func(prefix string) bool { return strings.HasPrefix(kv.Key, prefix) }
	var parts []string
	add := func(format string, args ...any) { parts = append(parts, fmt.Sprintf(format, args...)) }
	must := func(err error) {
		if err != nil {
			t.Fatalf("%s: %v", kv.Key, err)
		}
	}
	switch n, isGeneration := cluster.GenerationNumber(kv.Key); {
	case isGeneration:
		g, err := all.Read(n)
		must(cmp.Or(err, g.Check()))
		add("%q by %s from %s for %d members", g.Message, g.Author, g.Source, len(g.Members))
		for _, name := range slices.Sorted(maps.Keys(g.Files)) {
			add("%s intact=%t", filepath.Base(name), g.Files[name] == string(storedFile(t, "../"+filepath.Base(name))))
		}
	case kv.Key == cluster.KeyActive:
		a := decodeWhole[cluster.Active](t, kv.Value)
		g, err := all.Read(a.Number)
		must(err)
		add("generation %d, hash matches=%t, provisional=%t", a.Number, a.Hash == g.ComputeHash(), a.Trial != nil)
	case kv.Key == identity.KeyCluster:
		c := decodeWhole[api.ClusterInfo](t, kv.Value)
		add("%s, same as header=%t", c.Name, c == b.Cluster && len(c.ID) == 16)
	case kv.Key == cluster.KeyKeep:
		add("%+v", decodeWhole[cluster.Keep](t, kv.Value))
	case kv.Key == flows.KeyGroup:
		f := decodeWhole[flows.Formation](t, kv.Value)
		must(f.Check())
		add("has d1=%t", f.Group != 0 && f.Lives["d1"].ID != 0)
	case under(rules.KeyJoins), under(identity.KeyRemoved):
		m := decodeWhole[cluster.Member](t, kv.Value)
		m.Learner = false
		add("%s at %s, member=%t", m.Name, m.Address, slices.Contains(b.Members, m))
	case kv.Key == identity.KeyLogouts:
		for _, l := range decodeWhole[[]identity.Logout](t, kv.Value) {
			add("complete=%t", l.ID != "" && l.Of != "" && l.Ends > b.Time.Unix())
		}
	case under(holder.Prefix):
		add("%s, leased=%t", decodeWhole[holder.Owner](t, kv.Value).Director, kv.Lease != 0)
	case kv.Key == identity.KeyRecovered:
		r := decodeWhole[api.Recovery](t, kv.Value)
		add("by %s, lost %s, from a backup=%t", r.By, r.Lost[0].Address, !r.Backup.IsZero())
	case kv.Key == rules.KeyVersion:
		add("%d", rules.VersionOf(kv))
	case kv.Key == cluster.KeyOrders:
		for _, o := range decodeWhole[[]node.ServerOrder](t, kv.Value) {
			must(o.Check())
			add("%s of %q: %s", o.Server, o.Service, o.String())
		}
	case kv.Key == rules.KeyHere:
		m := decodeWhole[rules.Migration](t, kv.Value)
		add("migration %d to %v, %d bytes of secret", m.Number, m.Etcd.Endpoints, len(m.Etcd.Secret))
	case under(identity.KeyTokens):
		r := decodeWhole[api.TokenRecord](t, kv.Value)
		return fmt.Sprintf("/tokens/HASH: by %s, %d uses, for %v", r.By, r.Left, r.Expires.Sub(r.Created))
	case under(identity.KeyUsers):
		u := decodeWhole[api.User](t, kv.Value)
		add("%s, %s, by %s, expires=%t", u.Name, u.Role, u.By, !u.Expires.IsZero())
	case kv.Key == cluster.KeyVIPOrders:
		for _, o := range decodeWhole[[]node.VIPOrder](t, kv.Value) {
			must(o.Check())
			add("%s %q priority %d for %v: %s", o.Node, o.Instance, o.Priority, max(o.Until.Sub(o.Time), 0), o)
		}
	case kv.Key == cluster.KeyAdvertKeys:
		k := decodeWhole[node.AdvertKeys](t, kv.Value)
		must(k.Check())
		active := slices.IndexFunc(k.Keys, func(key node.AdvertKey) bool { return key.ID == k.Active })
		add("the active key has %d bytes", len(k.Keys[active].Secret))
	}
	return kv.Key + ": " + strings.Join(parts, "; ")
}

func TestStoredBackup(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	b := storedBackup(t)
	got := fmt.Sprintf("format %d of %s by %s, confirmed=%t\n", b.Format, b.Cluster.Name, b.By, b.Confirmed)
	for _, m := range b.Members {
		got += m.Name + " at " + m.Address + "\n"
	}
	all := cluster.Generations(slices.DeleteFunc(slices.Clone(b.KVs),
		func(kv cluster.KV) bool { return !strings.HasPrefix(kv.Key, cluster.PrefixGenerations) }))
	for _, kv := range b.KVs {
		got += describeStored(t, b, all, kv) + "\n"
	}
	for _, item := range b.Plan(b.Time).LeftOut {
		if item.Kind == "unknown" {
			t.Errorf("a restore does not know %s", item.What)
		}
	}
	const want = `format 1 of lab by d1, confirmed=true
d1 at 192.0.2.1:8377
d2 at 192.0.2.2:8377
d3 at 192.0.2.3:8377
/cluster: lab, same as header=true
/config/active: generation 2, hash matches=true, provisional=false
/config/gen/0000000001: "first push" by root@d1 from d1:/run/lab/first.conf for 1 members; first.conf intact=true; services.conf intact=true
/config/gen/0000000002: "second push" by root@d1 from d1:/run/lab/second.conf for 4 members; second.conf intact=true; services.conf intact=true
/config/keep: {Generations:20 Days:30}
/flows/group: has d1=true
/joins/d2: d2 at 192.0.2.2:8377, member=true
/joins/d3: d3 at 192.0.2.3:8377, member=true
/joins/d4: d4 at 192.0.2.4:8377, member=false
/logouts: complete=true
/owners/VI_1: d2, leased=true
/recovered: by d1, lost 192.0.2.1:8377, from a backup=true
/removed/d4: d4 at 192.0.2.4:8377, member=false
/rules: 5
/servers/orders: 192.0.2.81 of "": drain, by root@d1, disk swap; 192.0.2.82:80 of "tcp 192.0.2.100:80": weight 5, by root@d1
/store/here: migration 1 to [http://192.0.2.254:2379], 32 bytes of secret
/tokens/HASH: by root@d1, 2 uses, for 24h0m0s
/users/alice: alice, admin, by root@d1, expires=false
/users/bob: bob, viewer, by root@d1, expires=false
/vips/orders: d2 "VI_1" priority 151 for 0s: moved to d2 by root@d1 (reason: uplink test); d3 "" priority 0 for 0s: drained by root@d1 (reason: bad memory); d1 "" priority 0 for 1h0m0s: drained by root@d1 (reason: kernel update)
/vrrp/keys: the active key has 32 bytes
`
	if got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

// loadStoredEtcd writes the dumped keys into an empty etcd, each at its original revision, because
// the members record those revisions. It returns the etcd's cluster ID.
func loadStoredEtcd(t *testing.T, c *clientv3.Client) uint64 {
	t.Helper()
	lease, err := c.Grant(t.Context(), 3600)
	if err != nil {
		t.Fatal(err)
	}
	byRev := map[int64][]clientv3.Op{}
	for _, kv := range decodeWhole[[]struct {
		Key    string
		Value  []byte
		Rev    int64 `json:"mod_revision,string"`
		Leased bool
	}](t, storedFile(t, "etcd.json")) {
		var options []clientv3.OpOption
		if kv.Leased {
			options = append(options, clientv3.WithLease(lease.ID))
		}
		byRev[kv.Rev] = append(byRev[kv.Rev], clientv3.OpPut(kv.Key, string(kv.Value), options...))
	}
	for rev, last := int64(2), slices.Max(slices.Collect(maps.Keys(byRev))); rev <= last; rev++ {
		resp, err := c.Txn(t.Context()).Then(append(byRev[rev], clientv3.OpPut("filler", ""))...).Commit()
		if err != nil || resp.Header.Revision != rev {
			t.Fatalf("revision %d: %v, %v", rev, resp, err)
		}
	}
	return lease.ClusterId
}

// TestStoredEtcd opens the data that the backup's cluster left in etcd: with a member's outdated
// local copy, and with no copy. Either way the member replays the log across a change of the cluster
// secret, and must end up with exactly what the backup holds.
func TestStoredEtcd(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	b := storedBackup(t)
	self := b.Members[slices.IndexFunc(b.Members, func(m cluster.Member) bool { return m.Name == "d2" })]
	block, _ := pem.Decode(storedFile(t, "node.key"))
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	for _, from := range []string{"local copy", "snapshot in etcd"} {
		t.Run(from, func(t *testing.T) {
			t.Parallel()
			e, dir := etcdtest.Start(t, etcdtest.Config{}), t.TempDir()
			id := loadStoredEtcd(t, e.Client())
			// Only the etcd's address and ID differ from those in the stored copy.
			local := storedFile(t, "etcd.state")
			var head struct{ Access etcdstore.Access }
			if err := json.NewDecoder(bytes.NewReader(local)).Decode(&head); err != nil {
				t.Fatal(err)
			}
			a := head.Access
			local = bytes.Replace(local, []byte(a.Endpoints[0]), []byte(e.Endpoints[0]), 1)
			local = bytes.Replace(local, fmt.Append(nil, a.EtcdID), fmt.Append(nil, id), 1)
			a.Endpoints, a.EtcdID = e.Endpoints, id
			err := os.WriteFile(filepath.Join(dir, "etcd.state"), local, 0o600)
			if from != "local copy" {
				err = etcdstore.Join(dir, self, a)
			}
			if err != nil {
				t.Fatal(err)
			}
			st, err := storage.Production{}.Open(storage.Config{Dir: dir, Self: self,
				Key: key.(ed25519.PrivateKey), Rules: rules.Judge{}})
			if err != nil {
				t.Fatal(err)
			}
			defer st.Close()
			kvs, rev, err := st.Range(t.Context(), "")
			if err != nil || rev != b.Rev || !reflect.DeepEqual(kvs, b.KVs) {
				t.Fatalf("revision %d, %v:\n%s\nwant revision %d:\n%s", rev, err, cluster.JSON(kvs), b.Rev,
					cluster.JSON(b.KVs))
			}
			if got := st.Status().Members; !slices.Equal(got, b.Members) {
				t.Errorf("members: %+v, want %+v", got, b.Members)
			}
			if res, err := st.Txn(t.Context(), cluster.Txn{Then: []cluster.Op{{Key: cluster.KeyKeep,
				Value: cluster.JSON(cluster.Keep{Generations: 50, Days: 1})}}}); err != nil || !res.Succeeded {
				t.Errorf("write: %+v, %v", res, err)
			}

			// c5548a8c left the snapshot encrypted with the first secret, which a new member does not
			// get. The next leader replaces that snapshot.
			if _, err := e.Client().Delete(t.Context(), a.Prefix+"live/leader"); err != nil {
				t.Fatal(err)
			}
			dir = t.TempDir()
			if err := etcdstore.Join(dir, b.Members[0], *storage.EtcdOf(st)); err != nil {
				t.Fatal(err)
			}
			joined, err := storage.Production{}.Open(storage.Config{Dir: dir, Self: b.Members[0], Rules: rules.Judge{}})
			if err != nil {
				t.Fatal(err)
			}
			defer joined.Close()
			poll.Eventually(t, "a member with only the current secret loads the state", func() error {
				_, err := joined.Get(t.Context(), cluster.KeyActive)
				return err
			})
		})
	}
}
