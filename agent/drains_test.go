package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/agent/backup"
	"quorate/agent/enroll"
	"quorate/agent/internal/local"
	"quorate/agent/internal/overrides"
	"quorate/agent/storage"
	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/cluster/etcdstore/etcdtest"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
	"quorate/node"
	"quorate/node/host/generations"
)

// awaitDrains waits until the file that a member's vrrp worker reads has exactly these drains.
func awaitDrains(t *testing.T, m *member, names ...string) {
	t.Helper()
	gens := &generations.Dir{Path: local.GenerationsDir(m.dir)}
	poll.Eventually(t, fmt.Sprintf("%s has the drains %v", m.name, names), func() error {
		list, err := gens.VIPOrders()
		if !slices.EqualFunc(list, names, func(o node.VIPOrder, name string) bool { return o.Drains() && o.Node == name }) {
			return errors.Join(err, fmt.Errorf("it has %+v", list))
		}
		return nil
	})
}

// setDrain drains or undrains a director. Each change also makes the leader review all overrides.
func setDrain(t *testing.T, m *member, name string, drained bool) {
	t.Helper()
	poll.Eventually(t, "change the drain of "+name, func() error {
		_, err := m.Move(t.Context(), api.MoveRequest{Node: name, Undo: !drained})
		return err
	})
}

func joinThrough(t *testing.T, m *member, name string) *member {
	t.Helper()
	token, err := m.CreateToken(t.Context(), api.TokenRequest{TTL: time.Hour, Uses: 1})
	if err != nil {
		t.Fatal(err)
	}
	return joinReal(t, token.Token, name)
}

// restoreStored restores the c5548a8c backup two hours after it was taken, when the one-hour drain
// of d1 has expired, and starts d1.
func restoreStored(t *testing.T) *member {
	t.Helper()
	b := storedBackup(t)
	b.Members = nil // so that the restore does not try to reach the old addresses
	dir := filepath.Join(t.TempDir(), "d1")
	if _, err := enroll.Init(enroll.InitOptions{Name: "d1", Address: freeAddress(t), StateDir: dir, Backup: b,
		Now: b.Time.Add(2 * time.Hour)}); err != nil {
		t.Fatal(err)
	}
	return startMember(t, nil, dir, nil)
}

// A drain from a c5548a8c backup waits for its director to join, and ends when that director is
// removed.
func TestRestoreKeepsDrains(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	d1 := restoreStored(t)
	awaitDrains(t, d1, "d3")
	poll.Eventually(t, "status shows the drain", func() error {
		const want = "d3: drained by root@d1 (reason: bad memory)"
		st, err := health.Of(t.Context(), d1.Client)
		if err == nil && !slices.ContainsFunc(st.Problems, func(p health.Problem) bool { return strings.HasPrefix(p.Text, want) }) {
			err = fmt.Errorf("it shows %+v", st.Problems)
		}
		return err
	})
	if gens, err := d1.Generations(t.Context()); err != nil || len(gens) != 2 {
		t.Errorf("history: %+v, %v", gens, err)
	}
	awaitDrains(t, joinThrough(t, d1, "d3"), "d3")
	poll.Eventually(t, "remove d3", func() error { _, err := d1.RemoveMember(t.Context(), "d3"); return err })
	awaitDrains(t, d1)
}

// The drain of a lost director survives "recover", even if an earlier member of that name was
// removed, and it can be cleared without the director.
func TestRecoverKeepsDrains(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	ms := storedCluster(t, 2, nil)
	d1 := ms[0]
	poll.Eventually(t, "remove d2", func() error { _, err := d1.RemoveMember(t.Context(), "d2"); return err })
	ms[1].stop()
	d2 := joinThrough(t, d1, "d2")
	voters(t, d1, 2)
	setDrain(t, d1, "d2", true)
	awaitDrains(t, d1, "d2")
	d2.stop()
	poll.Eventually(t, "recover", func() error { _, err := d1.Recover(t.Context(), []string{"d2"}, true); return err })
	setDrain(t, d1, "d1", true)
	awaitDrains(t, d1, "d2", "d1")
	setDrain(t, d1, "d2", false)
	awaitDrains(t, d1, "d1")
	if _, err := d1.Move(t.Context(), api.MoveRequest{Node: "d2", Undo: true}); err == nil ||
		!strings.Contains(err.Error(), "d2 is not a director") {
		t.Errorf("second undrain: %v", err)
	}
}

func TestDrainOfUnreachableDirector(t *testing.T) {
	t.Parallel()
	_, ms := testCluster(t, 3)
	ms[2].stop()
	for _, tc := range []struct {
		req  api.MoveRequest
		warn bool
	}{
		{api.MoveRequest{Node: "d1"}, false},
		{api.MoveRequest{Node: "d3"}, true},
		{api.MoveRequest{Node: "d3", Undo: true}, false},
	} {
		var answer api.MoveAnswer
		poll.Eventually(t, tc.req.String(), func() (err error) {
			answer, err = ms[0].Move(t.Context(), tc.req)
			return err
		})
		if (answer.Unreached != "") != tc.warn {
			t.Errorf("%s: the warning is %q", tc.req, answer.Unreached)
		}
	}
}

// The drain that precedes a removal does not pass to the replacement. Other drains stay.
func TestReplacementIsNotDrained(t *testing.T) {
	t.Parallel()
	st, ms := testCluster(t, 3)
	d1 := ms[0]
	setDrain(t, d1, "d2", true)
	// The fake workers hold no election, so this stands in for the drain that Evacuate sets.
	if _, err := d1.Move(t.Context(), api.MoveRequest{Node: "d3", Why: overrides.Evacuating, For: time.Hour}); err != nil {
		t.Fatal(err)
	}
	awaitDrains(t, d1, "d2", "d3")
	token, err := d1.CreateToken(t.Context(), api.TokenRequest{TTL: time.Hour, Replaces: "d3"})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := enroll.Join(t.Context(), enroll.JoinOptions{Token: token.Token, Name: "d3", Address: freeAddress(t),
		StateDir: filepath.Join(t.TempDir(), "d3"), Storage: st, Now: time.Now, Timeout: waitLimit}); err != nil {
		t.Fatal(err)
	}
	list, _, err := overrides.Read[node.VIPOrder](t.Context(), &memReplica{s: st}, cluster.KeyVIPOrders)
	if err != nil || len(list) != 1 || list[0].Node != "d2" {
		t.Errorf("overrides: %+v, %v", list, err)
	}
	poll.Eventually(t, "the journal names no unknown author", func() error {
		ev, err := d1.Events(t.Context(), time.Time{})
		if err == nil && !slices.ContainsFunc(ev.Entries, func(e node.Entry) bool {
			return e.Event == node.EventMemberRemoved && !strings.Contains(e.Detail, "unknown")
		}) {
			err = fmt.Errorf("it has %+v", ev.Entries)
		}
		return err
	})
}

// A migration to etcd and back changes no key other than the record of the migration.
func TestMigrateKeepsEveryKey(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	e := etcdtest.Start(t, etcdtest.Config{Version: etcdtest.RootStatus, Auth: true, ByCert: true, Prefix: "/quorate/"})
	d1 := restoreStored(t)
	awaitDrains(t, d1, "d3")
	content := func() map[string]string {
		lines, err := d1.Snapshot(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer lines.Close()
		dec, kvs := json.NewDecoder(lines), map[string]string{}
		if err := dec.Decode(&backup.Head{}); err != nil {
			t.Fatal(err)
		}
		for kv := (cluster.KV{}); dec.Decode(&kv) == nil; kv = (cluster.KV{}) {
			kvs[kv.Key] = string(kv.Value)
		}
		return kvs
	}
	before := content()
	for _, to := range []*storage.EtcdAccess{onEtcd(e), nil} {
		if _, err := migrate(t, d1, to); err != nil {
			t.Fatal(err)
		}
		after := content()
		for key, value := range before {
			if after[key] != value {
				t.Errorf("to etcd=%t: %s is %q, was %q", to != nil, key, after[key], value)
			}
		}
	}
	if before[cluster.KeyVIPOrders] == "" || before[cluster.KeyOrders] == "" {
		t.Errorf("no overrides were compared: %v", before)
	}
}

// A leader leaves its own evacuation to its successor. Two waits for a VIP that does not move would use up
// nearly all the time that a removal has.
func TestLeaderIsEvacuatedOnce(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	st, ms := testCluster(t, 2)
	for i, state := range []string{"MASTER", "BACKUP"} {
		ms[i].vrrp.set(func() {
			ms[i].vrrp.insts = []node.InstanceStatus{{Name: "VI_1", State: state, Priority: 100 - i, Base: 100 - i,
				VIPs: []string{"10.0.0.100/32"}}}
		})
	}
	if _, _, err := ms[0].push(t, request("a", "10.0.0.100")); err != nil {
		t.Fatal(err)
	}
	poll.Eventually(t, "d1 owns a VIP that d2 can take", func() error {
		answer, err := ms[1].Move(t.Context(), api.MoveRequest{Node: "d1", DryRun: true})
		if err == nil && len(answer.Moves) == 0 {
			err = errors.New("a drain would move nothing")
		}
		return err
	})
	changes := (&memReplica{s: st}).Watch(cluster.KeyVIPOrders, st.rev()+1)
	if _, err := ms[0].RemoveMember(t.Context(), "d1"); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), waitLimit)
	defer cancel()
	events, err := changes.Next(ctx)
	if err != nil {
		t.Fatal(err)
	}
	var first []node.VIPOrder
	if err := json.Unmarshal(events[0].KV.Value, &first); err != nil {
		t.Fatal(err)
	}
	if len(first) != 1 || first[0].Node != "d1" || !strings.HasSuffix(first[0].By, "@d2") {
		t.Errorf("the first drain is %+v, want one of d1 that d2 has set", first)
	}
}
