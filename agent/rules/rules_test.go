package rules

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"quorate/agent/identity"
	"quorate/api"
	"quorate/cluster"
	"quorate/cluster/flows"
	"quorate/node"
)

// What TestRules and FuzzRules write into.
var (
	rulesNow     = time.Date(2026, 12, 19, 12, 0, 0, 0, time.UTC)
	rulesMembers = []cluster.Member{{ID: 1, Name: "d1", Key: cluster.Key{1}},
		{ID: 2, Name: "d2", Key: cluster.Key{2}},
		{ID: 3, Name: "d3", Key: cluster.Key{3}}}
	rulesJoined = cluster.Member{ID: 4, Name: "d4", Address: "10.0.0.4:8377", Key: cluster.Key{4},
		Learner: true}
	rulesHash = strings.Repeat("ab", 32)
)

func rulesGeneration(n int64, author string) cluster.Generation {
	g := cluster.Generation{Number: n, ID: "x", Author: author, Time: rulesNow, Main: "k.conf",
		Files: map[string]string{"k.conf": fmt.Sprint("# ", n)}}
	g.Hash = g.ComputeHash()
	return g
}

func rulesState(ruled bool) *cluster.Machine {
	m := cluster.NewMachine()
	for n := int64(1); n < 3; n++ {
		active, _ := m.Get(cluster.KeyActive)
		m.Apply(cluster.PushTxn(active, rulesGeneration(n, "root@d1")))
	}
	m.Apply(cluster.Txn{Then: []cluster.Op{
		{Key: cluster.KeyOrders, Value: cluster.JSON([]node.ServerOrder{{Server: "10.0.0.9", Mode: "drain", By: "root@d1", Time: rulesNow}})},
		{Key: identity.KeyTokens + rulesHash,
			Value: cluster.JSON(api.TokenRecord{Created: rulesNow, Expires: rulesNow.Add(time.Hour),
				By:   "root@d1",
				Left: 1})},
		{Key: KeyJoins + "d4", Value: cluster.JSON(rulesJoined)},
	}})
	if ruled {
		m.Apply(cluster.Txn{Then: []cluster.Op{{Key: KeyVersion, Value: []byte(strconv.Itoa(Version))}}})
	}
	return m
}

// FuzzRules: what comes from the network is judged without a panic, which would end the store.
// And what is allowed leaves a store that the API can read.
func FuzzRules(f *testing.F) {
	for key, value := range map[string]string{
		cluster.KeyActive:              `{"number":3,"hash":"x"}`,
		cluster.KeyOrders:              `[{"server":"10.0.0.8","mode":"maint","by":"root@d3","time":"9999-12-31T23:59:59-23:59"}]`,
		identity.KeyTokens + rulesHash: `{"created":"0000-01-01T00:00:00+23:59","expires":"9999-12-20T12:00:00Z","by":"root@d3","left":2}`,
		KeyJoins + "d5":                `{"id":"5","name":"d5","address":"10.0.0.5:8377","learner":true}`,
		identity.KeyRemoved + "d2":     `{"id":"2","name":"d2"}`,
		cluster.GenerationKey(3):       string(cluster.JSON(rulesGeneration(3, "root@d3"))),
		flows.KeyGroup:                 `{"group":"5","lives":{"d3":{"id":"7","in":"5"}}}`,
	} {
		f.Add(key, []byte(value), cluster.KeyActive, []byte(nil), true)
	}
	f.Fuzz(func(t *testing.T, key string, value []byte, second string, more []byte, compared bool) {
		for _, by := range []*cluster.Member{nil, &rulesMembers[2]} {
			p := cluster.Proposal{By: by, State: rulesState(true), Members: rulesMembers}
			txn := cluster.Txn{Then: []cluster.Op{{Key: key, Value: value}, {Key: second, Value: more}}}
			for _, op := range txn.Then {
				if kv, _ := p.State.Get(op.Key); compared {
					txn.If = append(txn.If, cluster.Compare{Key: op.Key, ModRev: kv.ModRev})
				}
			}
			if (Judge{Now: func() time.Time { return rulesNow }}).Txn(p, txn) != nil {
				continue
			}
			p.State.Apply(txn)
			active, _ := p.State.Get(cluster.KeyActive)
			all := cluster.Generations(p.State.Range(cluster.PrefixGenerations))
			if _, intact := all.Newest(active); !intact {
				t.Errorf("%q leads nowhere", active.Value)
			}
			var fm flows.Formation
			if kv, exists := p.State.Get(flows.KeyGroup); exists && (json.Unmarshal(kv.Value, &fm) != nil ||
				fm.Check() != nil) {
				t.Errorf("group of connections: %q", kv.Value)
			}
			var list []node.ServerOrder
			if kv, _ := p.State.Get(cluster.KeyOrders); json.Unmarshal(kv.Value, &list) != nil ||
				slices.ContainsFunc(list, func(o node.ServerOrder) bool { return o.Check() != nil }) {
				t.Errorf("orders: %q", kv.Value)
			}
		}
	})
}

// TestRules has d3, or with "apply" the log, write into a store with two generations, an order
// and a join token. A line of a case is
//
//	if KEY [REV]                 a compare, with the present revision if none is given
//	put KEY VALUE, del KEY       a write
//	lease ID                     of the key written last
//	revoke ID                    instead of a transaction: a lease ends
//	gen N AUTHOR, active N       a generation, and the pointer to it
//	trial N BEFORE               the pointer to one that d1 tries, while the others run BEFORE
//	join NAME ID                 instead of a transaction: NAME becomes a member; d4 has spent a token
//	rename ID NAME               and this: a member gets another name
func TestRules(t *testing.T) {
	datadriven.RunTest(t, "testdata/rules.txt", func(t *testing.T, d *datadriven.TestData) string {
		p, txn := cluster.Proposal{By: &rulesMembers[2], State: rulesState(!d.HasArg("unruled")),
			Members: rulesMembers}, cluster.Txn{}
		if d.Cmd == "apply" {
			p.By = nil
		}
		judge := func() error { return Judge{Now: func() time.Time { return rulesNow }}.Txn(p, txn) }
		for line := range strings.Lines(strings.NewReplacer("HASH", rulesHash, "KEY",
			cluster.Key{4}.String()).Replace(d.Input)) {
			words := strings.SplitN(strings.TrimSpace(line), " ", 3)
			put := func(value []byte) { txn.Then = append(txn.Then, cluster.Op{Key: words[1], Value: value}) }
			n, _ := strconv.ParseInt(words[1], 10, 64)
			switch words[0] {
			case "if":
				kv, _ := p.State.Get(words[1])
				if len(words) > 2 {
					kv.ModRev, _ = strconv.ParseInt(words[2], 10, 64)
				}
				txn.If = append(txn.If, cluster.Compare{Key: words[1], ModRev: kv.ModRev})
			case "put":
				text, err := strconv.Unquote("`" + words[2] + "`")
				if err != nil {
					d.Fatalf(t, "%v", err)
				}
				put([]byte(text))
			case "del":
				put(nil)
			case "lease":
				txn.Then[len(txn.Then)-1].Lease = cluster.LeaseID(n)
			case "gen":
				g := rulesGeneration(n, words[2])
				words[1] = cluster.GenerationKey(n)
				put(cluster.JSON(g))
			case "active":
				g := rulesGeneration(n, "")
				words[1] = cluster.KeyActive
				put(g.Pointer().Encode())
			case "trial":
				before, _ := strconv.ParseInt(words[2], 10, 64)
				g, was := rulesGeneration(n, ""), rulesGeneration(before, "")
				words[1] = cluster.KeyActive
				put(cluster.Active{Pointer: g.Pointer(), Trial: &cluster.Trial{Before: was.Pointer(),
					Only: []string{"d1"}, Seconds: 9}}.Encode())
			case "revoke":
				judge = func() error {
					l := cluster.LeaseChange{Kind: cluster.LeaseRevoke, ID: cluster.LeaseID(n)}
					return Judge{}.Lease(p, l)
				}
			case "join":
				id, _ := strconv.ParseUint(words[2], 10, 64)
				m := rulesJoined
				m.Name, m.ID = words[1], id
				judge = func() error { return Judge{}.Member(p, m, true) }
			case "rename":
				m := cluster.Member{ID: uint64(n), Name: words[2], Address: "10.0.0.3:8377"}
				judge = func() error { return Judge{}.Member(p, m, false) }
			default:
				d.Fatalf(t, "unknown word %s", words[0])
			}
		}
		if err := judge(); err != nil {
			return "refused: " + err.Error() + "\n"
		}
		return "ok\n"
	})
}
