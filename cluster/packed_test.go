package cluster

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

// pushes is a store after n pushes of a file with this many lines, one line changed each time.
func pushes(t testing.TB, n, lines int) *Machine {
	t.Helper()
	m := NewMachine()
	text := make([]string, lines)
	for i := range text {
		text[i] = fmt.Sprintf("    real_server 10.%d.%d.1 80 {", i/250, i%250)
	}
	for k := range n {
		text[(k*7919)%lines] = fmt.Sprintf("    weight %d", k)
		pushFile(t, m, strings.Join(text, "\n"), testDay.AddDate(0, 0, k))
	}
	return m
}

var testDay = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func pushFile(t testing.TB, m *Machine, text string, at time.Time) {
	t.Helper()
	active, _ := m.Get(KeyActive)
	g := Generation{ID: "id", Author: "ann", Time: at, Main: "k.conf",
		Files: map[string]string{"k.conf": text, "other.conf": "! the same\n"}}
	if err := g.Prepare(active); err != nil {
		t.Fatal(err)
	}
	all := Generations(m.Range(PrefixGenerations))
	keep, _ := m.Get(KeyKeep)
	txn, err := all.With(nil).Push(active, g, nil, keep)
	if err != nil {
		t.Fatal(err)
	}
	var deleted []string
	for _, op := range txn.Then[1 : len(txn.Then)-1] {
		deleted = append(deleted, op.Key)
	}
	if _, err := all.With(nil).CheckPush(txn.Then[0].Value, keep, g.Number-1, deleted); err != nil {
		t.Fatalf("generation %d: %v", g.Number, err)
	}
	if !m.Apply(txn).Succeeded {
		t.Fatalf("generation %d was not written", g.Number)
	}
	back, err := Generations(m.Range(PrefixGenerations)).Read(g.Number)
	if err != nil || !maps.Equal(back.Files, g.Files) || back.Hash != g.Hash || !back.Time.Equal(at) {
		t.Fatalf("generation %d reads otherwise: %v", g.Number, err)
	}
}

// A generation that changes a line takes a few hundred bytes, and one that changes all lines takes
// what they do.
func TestPack(t *testing.T) {
	m := pushes(t, 5, 2000)
	pushFile(t, m, strings.Repeat("! nothing as before\n", 2000), testDay)
	all := Generations(m.Range(PrefixGenerations))
	small, whole := 0, 0 // values
	for _, kv := range all {
		p, _, err := unpackHead(kv.Value)
		if err != nil {
			t.Fatal(err)
		}
		if p.From == 0 {
			whole++
			continue
		}
		if small++; p.From != 1 || len(kv.Value) > 20_000 {
			t.Errorf("generation %d differs from generation %d and takes %d bytes", p.Number, p.From,
				len(kv.Value))
		}
	}
	if small == 0 || whole < 2 {
		t.Errorf("%d differences and %d whole ones", small, whole)
	}
}

// Who makes another generation of files that came packed packs them no more, unless one has
// changed.
func TestRecall(t *testing.T) {
	g := testGeneration(t)
	came, err := g.Pack(nil)
	if err != nil {
		t.Fatal(err)
	}
	known, err := DecodeGeneration(came)
	if err != nil {
		t.Fatal(err)
	}
	for _, change := range []bool{false, true} {
		next := Generation{Number: 9, Main: known.Main, Files: maps.Clone(known.Files)}
		if change {
			next.Files[next.Main] += "! more\n"
		}
		next.Recall(known)
		if got := next.sealed != nil; got == change {
			t.Errorf("changed %v, recalled %v", change, got)
		}
		if err := next.Seal(); err != nil {
			t.Fatal(err)
		}
		value, err := next.Pack(nil)
		if err != nil {
			t.Fatal(err)
		}
		if back, err := DecodeGeneration(value); err != nil || !maps.Equal(back.Files, next.Files) {
			t.Errorf("changed %v: %v, or other files", change, err)
		}
	}
}

// What a member may write is refused, at little cost.
func TestUnpackHostile(t *testing.T) {
	g := testGeneration(t)
	good, err := g.Pack(nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := DecodeGeneration(good); err != nil {
		t.Fatal(err)
	}
	bomb := g
	bomb.Files = map[string]string{g.Main: strings.Repeat("a", MaxGenerationBytes)}
	bomb.Hash = bomb.ComputeHash()
	big, err := bomb.Pack(nil)
	if err != nil {
		t.Fatal(err)
	}
	edit := func(b []byte, old, new string) []byte {
		t.Helper()
		if !strings.Contains(string(b), old) {
			t.Fatalf("no %q in %.300q", old, b)
		}
		return []byte(strings.Replace(string(b), old, new, 1))
	}
	for name, c := range map[string]struct {
		value []byte
		want  string
	}{
		"more than is said":  {edit(big, fmt.Sprint(MaxGenerationBytes), "10"), "exceeds"},
		"more than there is": {edit(good, `"b.conf":4`, `"b.conf":5`), "bytes"},
		"too much is said":   {edit(good, `"b.conf":4`, `"b.conf":99999999`), "the limit"},
		"less than nothing":  {edit(good, `"b.conf":4`, `"b.conf":-4`), "the limit"},
		"of another one":     {edit(good, `"hash"`, `"from":1,"begin":3,"hash"`), "diff against"},
		"of one that is not": {edit(edit(good, `"number":1`, `"number":2`), `"hash"`, `"from":1,"hash"`),
			"not available"},
		"another hash": {edit(good, g.Hash[:4], "0000"), "the files hash to"},
	} {
		if _, err := DecodeGeneration(c.value); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
}

// The history ends where it is said, and never with what somebody needs.
func TestSurplus(t *testing.T) {
	m := pushes(t, 150, 100)
	all := Generations(m.Range(PrefixGenerations))
	if len(all) != 100 && len(all) != 101 { // and what they differ from
		t.Errorf("%d generations are kept after 150 pushes, one a day", len(all))
	}
	m.Apply(Txn{Then: []Op{{Key: KeyKeep, Value: []byte(`{"generations":10,"days":30}`)}}})
	for k := range 6 {
		pushFile(t, m, fmt.Sprint(k), testDay.AddDate(0, 0, 150+k))
	}
	all = m.Range(PrefixGenerations)
	if len(all) < 30 || len(all) > 33 {
		t.Errorf("%d generations are kept of the last 30 days", len(all))
	}
	for _, g := range all.Heads() {
		if _, err := all.Read(g.Number); err != nil {
			t.Error(err)
		}
	}
	if _, err := all.With(nil).CheckPush(all[len(all)-1].Value, KV{}, 156, []string{all[3].Key}); err == nil {
		t.Error("a young generation may be deleted")
	}
}

func FuzzUnpack(f *testing.F) {
	m := pushes(f, 2, 200)
	all := Generations(m.Range(PrefixGenerations))
	for _, kv := range all {
		f.Add(kv.Value)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		g, err := decodeGeneration(b, nil, all.With(nil).whole)
		if err != nil {
			return
		}
		if again, err := g.Pack(nil); err != nil {
			t.Fatal(err)
		} else if h, err := DecodeGeneration(again); err != nil || h.Hash != g.Hash {
			t.Fatalf("%v", err)
		}
	})
}

func TestCommon(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		word := func() string { return strings.Repeat("ab", r.IntN(300)) + strings.Repeat("a", r.IntN(3)) }
		a, b := word(), word()
		n := common(a, b, false)
		if a[:n] != b[:n] || n < min(len(a), len(b)) && a[n] == b[n] {
			t.Fatalf("%q and %q begin alike for %d", a, b, n)
		}
		n = common(a, b, true)
		if a[len(a)-n:] != b[len(b)-n:] || n < min(len(a), len(b)) && a[len(a)-n-1] == b[len(b)-n-1] {
			t.Fatalf("%q and %q end alike for %d", a, b, n)
		}
	}
}

// Whoever has the files of a generation need not unpack them, and is not taken at his word.
func TestReadKnowing(t *testing.T) {
	all := Generations(pushes(t, 3, 200).Range(PrefixGenerations))
	want, err := all.Read(3)
	if err != nil {
		t.Fatal(err)
	}
	known := Generation{Number: 9, Main: want.Main, Files: map[string]string{}}
	for name, text := range want.Files {
		known.Files[name] = strings.Clone(text)
	}
	if err := known.Seal(); err != nil {
		t.Fatal(err)
	}
	got, err := all.ReadKnowing(3, known)
	if err != nil || got.Number != 3 || got.ID != want.ID || got.Check() != nil || !got.sealed.fits(&known) {
		t.Errorf("generation %d %q: %v", got.Number, got.ID, err)
	}
	known.Files[known.Main] += "# changed since\n"
	for _, other := range []Generation{{}, known, {Number: 3, Main: want.Main, Hash: want.Hash}} {
		if got, err := all.ReadKnowing(3, other); err != nil || got.Check() != nil ||
			got.Files[got.Main] != want.Files[want.Main] {
			t.Errorf("other files are taken for generation 3: %v", err)
		}
	}
}
