package cluster

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"unsafe"
)

type mapCache map[string]Generation

func (c mapCache) Get(hash string) (Generation, bool) { g, ok := c[hash]; return g, ok }
func (c mapCache) Put(g Generation)                   { c[g.Hash] = g }

// TestCacheChangesNoResult reads intact, damaged and mislabelled values with and without a cache. Members
// whose verdicts differed would hold different stores.
func TestCacheChangesNoResult(t *testing.T) {
	for seed := range uint64(60) {
		rng, cache := rand.New(rand.NewPCG(seed, 1)), mapCache{}
		text, at := strings.Repeat("weight 1\n", 200), rng.IntN(1800)
		build := func(n int64, insert string) Generation {
			g := Generation{Number: n, Main: "a", Files: map[string]string{"a": text[:at] + insert + text[at:], "b": "x"}}
			if err := g.Compress(); err != nil {
				t.Fatal(err)
			}
			cache.Put(g)
			return g
		}
		base, next, forged := build(1, ""), build(2, "A"), build(2, "B")
		forged.Hash = next.Hash
		from := []*Generation{nil, &base}[seed%2]
		first, _ := base.Pack(nil)
		intact, _ := next.Pack(from)
		mislabelled, _ := forged.Pack(from)
		values := [][]byte{intact, mislabelled, bytes.Replace(intact, []byte(`1801,"b":1`), []byte(`1800,"b":2`), 1)}
		for range 20 {
			b := bytes.Clone(intact)
			b[rng.IntN(len(b))] ^= 1 << rng.IntN(8)
			values = append(values, b)
		}
		for i, value := range values {
			all := Generations{{Key: GenerationKey(1), Value: first}, {Key: GenerationKey(2), Value: value}}
			want, wantErr := all.Read(2)
			got, err := all.With(cache).Read(2)
			if fmt.Sprint(err) != fmt.Sprint(wantErr) || !maps.Equal(got.Files, want.Files) ||
				!reflect.DeepEqual(got.Head(), want.Head()) {
				t.Fatalf("seed %d, value %d: %+v, %v; want %+v, %v", seed, i, got.Head(), err, want.Head(), wantErr)
			}
			if i == 0 && unsafe.StringData(got.Files["a"]) != unsafe.StringData(next.Files["a"]) {
				t.Fatalf("seed %d: the cached files were not used", seed)
			}
		}
		if g, err := DecodeVerified(first); err != nil || !maps.Equal(g.Files, base.Files) {
			t.Fatalf("seed %d: DecodeVerified returned other files: %v", seed, err)
		}
	}
}
