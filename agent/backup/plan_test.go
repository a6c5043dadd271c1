package backup

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"quorate/agent/identity"
	"quorate/cluster"
	"quorate/node"
)

// storeKeys finds what looks like a store key in a Go file: a string that begins with a slash, and
// is the value of a constant or variable, a Key field, or the key argument of CompareAndSwap.
func storeKeys(file *ast.File) (keys []string) {
	add := func(e ast.Expr) {
		for sum, ok := e.(*ast.BinaryExpr); ok; sum, ok = e.(*ast.BinaryExpr) {
			e = sum.X
		}
		if lit, ok := e.(*ast.BasicLit); ok && lit.Kind == token.STRING {
			if s, _ := strconv.Unquote(lit.Value); len(s) > 1 && s[0] == '/' {
				keys = append(keys, s)
			}
		}
	}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.ValueSpec:
			for _, v := range n.Values {
				add(v)
			}
		case *ast.KeyValueExpr:
			if name, ok := n.Key.(*ast.Ident); ok && name.Name == "Key" {
				add(n.Value)
			}
		case *ast.CallExpr:
			if f, ok := n.Fun.(*ast.SelectorExpr); ok && f.Sel.Name == "CompareAndSwap" && len(n.Args) == 3 {
				add(n.Args[0])
			}
		}
		return true
	})
	return keys
}

// TestEveryKeyHasACategory fails when the code gets a new store key. Decide and document what
// a restore does with that key.
func TestEveryKeyHasACategory(t *testing.T) {
	notKeys := []string{"/api/", "/etc/", "/proc/", "/run/", "/sys/", "/usr/", "/var/",
		"/pki/ca"} // a key of 506b534, which the conversion of its state drops
	found := map[string]bool{}
	for _, root := range []string{"../../agent", "../../cluster"} { // only these write to the store
		err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.IsDir() && (d.Name() == "testdata" || strings.HasSuffix(d.Name(), "test")) {
				return fs.SkipDir
			}
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			if err != nil {
				return err
			}
			for _, key := range storeKeys(file) {
				found[key] = true
				if !slices.ContainsFunc(categories, func(c category) bool { return c.covers(key) }) &&
					!slices.ContainsFunc(notKeys, func(p string) bool { return strings.HasPrefix(key, p) }) {
					t.Errorf("%s: what does a restore do with the store key %q? Add it to categories in "+
						"plan.go and to docs/reference/api.md. If it is no store key, add it to notKeys", path, key)
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	manual, err := os.ReadFile("../../docs/reference/api.md")
	if err != nil {
		t.Fatal(err)
	}
	kinds := []string{"drain", "failover", "unknown"}
	for _, c := range categories {
		if kinds = append(kinds, c.kind); !found[c.key] {
			t.Errorf("the search missed %s, so it may miss new keys too", c.key)
		}
		if !c.restore && c.note == "" {
			t.Errorf("%s is left out without a reason", c.key)
		}
	}
	for _, item := range hostData {
		kinds = append(kinds, item.Kind)
	}
	for _, kind := range kinds {
		if !strings.Contains(string(manual), "`"+kind+"`") {
			t.Errorf("docs/reference/api.md does not list the kind %s", kind)
		}
	}
}

func lines(items []Item) string {
	var b strings.Builder
	for _, i := range items {
		fmt.Fprintf(&b, "%s|%s|%d|%s\n", i.Kind, i.What, i.Count, i.Note)
	}
	return b.String()
}

func TestPlan(t *testing.T) {
	now := time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
	overrides := []node.VIPOrder{
		{Node: "d1", By: "root@d1", Why: "bad memory", Time: now.Add(-time.Hour)},
		{Node: "d2", Until: now.Add(time.Hour)},
		{Node: "d3", Until: now.Add(-time.Hour)},
		{Node: "d4", Instance: "VI_1", Priority: 151},
	}
	hash := strings.Repeat("a", 64)
	provisional := cluster.Active{Pointer: cluster.Pointer{Number: 2, Hash: hash},
		Trial: &cluster.Trial{Before: cluster.Pointer{Number: 1, Hash: hash}, Seconds: 60, Confirm: true}}
	b := &Backup{KVs: []cluster.KV{
		{Key: cluster.KeyActive, Value: provisional.Encode(), ModRev: 9},
		{Key: "/config/other", Value: []byte("x"), ModRev: 1},
		{Key: cluster.KeyOrders, Value: []byte("[]"), ModRev: 2},
		{Key: identity.KeyTokens + "a", ModRev: 3}, {Key: identity.KeyTokens + "b", ModRev: 4},
		{Key: cluster.KeyVIPOrders, Value: cluster.JSON(overrides), ModRev: 5},
	}}
	p := b.Plan(now)
	if got, want := lines(p.Restored), `active_generation|active generation|1|generation 2 was unconfirmed when the `+
		`backup was taken. The cluster will roll back to generation 1 after clusterd has run for 1m0s; to keep it: clusterctl confirm
drain|drain of d1|1|d1 will be drained again when it joins the new cluster
drain|drain of d2|1|d2 will be drained again when it joins the new cluster, until 2026-01-02 13:00 UTC
`; got != want {
		t.Errorf("restored:\n%swant:\n%s", got, want)
	}
	if got, want := lines(p.LeftOut), `drain|drain of d3|1|it expired at 2026-01-02 11:00 UTC
failover|manual failover of VI_1 to d4|1|a restore resets VIP ownership to the configured priorities; to repeat the failover, run clusterctl failover VI_1 --to d4
join_tokens|join tokens|2|old tokens work only with the old directors' keys
unknown|key "/config/other"|1|this version of quorate does not use this key
`+lines(hostData); got != want {
		t.Errorf("left out:\n%swant:\n%s", got, want)
	}
	var drains []node.VIPOrder
	if len(p.Ops) != 3 || p.Ops[0].Key != cluster.KeyOrders || p.Ops[2].Key != cluster.KeyActive ||
		json.Unmarshal(p.Ops[1].Value, &drains) != nil || !slices.Equal(drains, overrides[:2]) {
		t.Errorf("operations: %+v", p.Ops)
	}

	for _, invalid := range []string{"{", `[{"node":"d1"},{"node":"d2","priority":7}]`} {
		p = (&Backup{KVs: []cluster.KV{{Key: cluster.KeyVIPOrders, Value: []byte(invalid)}}}).Plan(now)
		if len(p.Ops) > 0 || p.LeftOut[0].Note != "the backup's list of drains and failovers is damaged" {
			t.Errorf("%s: %+v", invalid, p)
		}
	}
}

func TestPlanNamesUsersAndOverrides(t *testing.T) {
	p := (&Backup{KVs: []cluster.KV{
		{Key: cluster.KeyOrders, Value: []byte(`[{"server":"10.0.0.11","mode":"maint"},
			{"server":"10.0.0.12:80","service":"WEB","mode":"ready","weight":5},
			{"server":"10.0.0.13:80","mode":"drain","weight":0}]`)},
		{Key: identity.KeyUsers + "alice", Value: []byte(`{"name":"alice","role":"operator"}`)},
		{Key: identity.KeyUsers + "bob", Value: []byte("{")},
	}}).Plan(time.Now())
	want := [][]string{{"10.0.0.11 (maint)", "10.0.0.12:80 in WEB (weight 5)", "10.0.0.13:80 (drain, weight 0)"},
		{"alice (operator)", "bob"}}
	if !slices.EqualFunc(p.Restored, want, func(i Item, names []string) bool {
		return slices.Equal(i.Names, names) && i.Count == len(names)
	}) {
		t.Errorf("restored: %+v", p.Restored)
	}
}
