package agent

import (
	"context"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorate/agent/enroll"
	"quorate/agent/fleet"
	"quorate/agent/identity"
	"quorate/agent/internal/overrides"
	"quorate/agent/rules"
	"quorate/agent/storage"
	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
	"quorate/node"
)

// outlaw is the store of a member whose program has no rules.
type outlaw struct {
	storage.Production
	open chan storage.Store
}

func (o outlaw) Open(c storage.Config) (storage.Store, error) {
	c.Rules = nil
	st, err := o.Production.Open(c)
	if err == nil {
		o.open <- st
	}
	return st, err
}

// TestOutlaw: what a member writes past the API neither enters the store of the others nor adds a
// member, and they say whose it is. What it and others do through the API passes.
func TestOutlaw(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	base := t.TempDir()
	res, err := enroll.Init(enroll.InitOptions{Name: "d1", Address: freeAddress(t),
		StateDir: filepath.Join(base, "d1"),
		Uses:     2,
		Now:      time.Now()})
	if err != nil {
		t.Fatal(err)
	}
	d1 := startMember(t, nil, filepath.Join(base, "d1"), nil)
	join := func(name, token string) string {
		o := enroll.JoinOptions{Token: token, Name: name, Address: freeAddress(t),
			StateDir: filepath.Join(base, name),
			Now:      time.Now, Timeout: waitLimit}
		poll.Eventually(t, name+" joins", func() error { _, err := enroll.Join(t.Context(), o); return err })
		return o.StateDir
	}
	d2 := startMember(t, nil, join("d2", res.Token), nil)
	law := outlaw{open: make(chan storage.Store, 9)}
	d3 := startMember(t, law, join("d3", res.Token), nil)
	st := <-law.open
	poll.Eventually(t, "a push on d3", func() error {
		_, _, err := d3.push(t, request("a", "10.0.0.100"))
		return err
	})
	voters(t, d1, 3)
	settled(t, d1, d2, d3)
	for now := st.Status(); now.Leader == now.Self.ID; now = st.Status() { // after an election under load
		d3.stop() // which hands over
		d3 = startMember(t, law, d3.dir, nil)
		st = <-law.open
		settled(t, d1, d2, d3)
	}
	short := func(f func(context.Context) error) error {
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		return f(ctx)
	}
	for _, op := range []cluster.Op{
		{Key: cluster.KeyActive, Value: []byte("garbage")},
		{Key: cluster.GenerationKey(2), Value: []byte("garbage")},
		{Key: cluster.KeyOrders, Value: []byte("garbage")},
		{Key: identity.KeyTokens + strings.Repeat("0", 64),
			Value: cluster.JSON(api.TokenRecord{By: "root@d1", Left: 1000,
				Expires: time.Now().AddDate(70, 0, 0)})},
	} {
		if err := short(func(ctx context.Context) error {
			_, err := st.Txn(ctx, cluster.Txn{Then: []cluster.Op{op}})
			return err
		}); err == nil {
			t.Errorf("%s was written", op.Key)
		}
	}
	back := cluster.Member{ID: 77, Name: "d5", Address: freeAddress(t), Key: cluster.Key{5}}
	if err := short(func(ctx context.Context) error { return st.AddMember(ctx, back) }); err == nil {
		t.Error("d5 is a member without a token")
	}
	poll.Eventually(t, "the leader says so", func() error {
		s, err := health.Of(t.Context(), d1.Client)
		if err == nil && !strings.Contains(fmt.Sprint(s.Problems), "rejecting messages from d3") {
			return fmt.Errorf("%+v", s.Problems)
		}
		return err
	})
	tok, err := d2.CreateToken(t.Context(), api.TokenRequest{TTL: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	join("d4", tok.Token)
	if last, _, err := d2.push(t, request("b", "10.0.0.101")); err != nil || last.Generation != 2 {
		t.Errorf("%+v %v", last, err)
	}
	settled(t, d1, d2, d3)
	if ms := st.Status().Members; len(ms) != 4 {
		t.Errorf("members %+v", ms)
	}
}

// TestRepair: what an older version let a member write in place of generations, orders and tokens
// is replaced by the next push, order and token, and hides nothing else.
func TestRepair(t *testing.T) {
	t.Parallel()
	with := func(id, vip string) api.PushRequest {
		r := immediate(id, vip)
		r.Files["k.conf"] += "virtual_server 10.0.0.50 80 {\n  lb_kind DR\n  protocol TCP\n  real_server 10.0.0.9 80 {\n  }\n}\n"
		return r
	}
	last := cluster.Generation{Number: math.MaxInt64, ID: "x", Author: "root@d1", Main: "k.conf",
		Files: conf("10.0.0.100")} // no number can follow it
	last.Hash = last.ComputeHash()
	for _, active := range []string{"garbage", `{"number":7,"hash":"x"}`, "",
		string(last.Pointer().Encode())} {
		st, ms := testCluster(t, 1)
		for i, id := range []string{"a", "b"} {
			if _, _, err := ms[0].push(t, with(id, fmt.Sprint("10.0.0.10", i))); err != nil {
				t.Fatal(err)
			}
		}
		ops := []cluster.Op{
			{Key: cluster.KeyActive},
			{Key: cluster.GenerationKey(last.Number), Value: cluster.JSON(last)},
			{Key: identity.KeyTokens + "x", Value: []byte("x")},
			{Key: cluster.KeyOrders, Value: []byte("x")},
		}
		if active != "" {
			ops[0].Value = []byte(active)
		}
		for _, n := range []int64{3, 999} {
			ops = append(ops, cluster.Op{Key: cluster.GenerationKey(n), Value: []byte("garbage")})
		}
		st.set(func() { st.m.Apply(cluster.Txn{Then: ops}) })
		poll.Eventually(t, "d1 says how to repair it", func() error {
			s, err := health.Of(t.Context(), ms[0].Client)
			if err == nil && !strings.Contains(fmt.Sprint(s.Problems), "clusterctl push") {
				return fmt.Errorf("%+v", s.Problems)
			}
			return err
		})
		if list, err := ms[0].Generations(t.Context()); err != nil || len(list) != 2 {
			t.Errorf("history %+v, %v", list, err)
		}
		// The same file as before: it is news all the same.
		if last, _, err := ms[0].push(t, with("c", "10.0.0.101")); err != nil || last.Generation != 3 ||
			last.Result != "active" {
			t.Errorf("active %q: %+v, %v", active, last, err)
		}
		if _, err := ms[0].Tokens(t.Context()); err != nil {
			t.Error(err)
		}
		if _, err := ms[0].CreateToken(t.Context(), api.TokenRequest{TTL: time.Hour}); err != nil {
			t.Error(err)
		}
		if kv, ok := st.get(identity.KeyTokens + "x"); ok {
			t.Errorf("%s is still there", kv.Key)
		}
		if _, err := ms[0].Order(t.Context(), node.ServerOrder{Server: "10.0.0.9",
			Mode: "drain"}); err != nil {
			t.Error(err)
		}
		if list, _, err := overrides.Read[node.ServerOrder](t.Context(), &memReplica{s: st}, cluster.KeyOrders); err != nil || len(list) != 1 {
			t.Errorf("orders: %+v %v", list, err)
		}
		ms[0].stop()
	}
}

// TestRulesBegin: in a cluster that was made by an older version, the members judge what is
// committed by the rules that all of them know, and not while one is silent. A host whose program
// knows less does not join from then on.
func TestRulesBegin(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, was := range [][]byte{nil, []byte("1")} {
		t.Run("version="+string(was), func(t *testing.T) {
			t.Parallel()
			rulesBegin(t, was)
		})
	}
}

func rulesBegin(t *testing.T, was []byte) {
	st, ms := testCluster(t, 2)
	for _, m := range ms {
		m.stop()
	}
	st.set(func() { st.m.Apply(cluster.Txn{Then: []cluster.Op{{Key: rules.KeyVersion, Value: was}}}) })
	begun := func() bool { return rules.Understood(&memReplica{s: st}, rules.Baseline, "") == nil }
	d1 := startMember(t, st, ms[0].dir, nil)
	time.Sleep(2 * fleet.StatusBudget)
	if begun() {
		t.Error("the rules count before d2 has said that it can judge by them")
	}
	startMember(t, st, ms[1].dir, nil)
	poll.Eventually(t, "the rules count", func() error {
		if !begun() {
			return errors.New("not yet")
		}
		return nil
	})
	tok, err := d1.CreateToken(t.Context(), api.TokenRequest{TTL: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	st.set(func() {
		st.m.Apply(cluster.Txn{Then: []cluster.Op{{Key: rules.KeyVersion, Value: []byte("1000")}}})
	})
	_, err = enroll.Join(t.Context(), joinOptions(t, st, tok.Token, "d3"))
	wantCode(t, err, api.CodeConflict, "d3 runs an older version")
}
