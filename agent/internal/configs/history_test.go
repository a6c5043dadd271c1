package configs

import (
	"testing"

	"quorate/api"
	"quorate/cluster"
)

// TestPrevious checks that a second rollback goes further back, and not to what the first one
// replaced.
func TestPrevious(t *testing.T) {
	gen := func(n int64, hash string, again int64, id string) api.Generation {
		return api.Generation{Generation: cluster.Generation{Number: n, Hash: hash, Again: again, ID: id}}
	}
	all := []api.Generation{ // newest first
		gen(11, "d", 0, "x"),
		gen(10, "a", 6, "x"),       // rollback
		gen(9, "b", 7, "x"),        // rollback
		gen(8, "bad", 0, "x"),      //
		gen(7, "b", 0, "x"),        //
		gen(6, "a", 0, "x"),        //
		gen(5, "a", 4, "return-4"), // 4 was rolled back
		gen(4, "worse", 0, "x"),    //
		gen(3, "older", 0, "x"),    //
	}
	for active, want := range map[int64]int64{11: 10, 10: 3, 9: 6, 8: 7, 7: 6, 3: 0} {
		k := history{list: all, active: active}
		if n := k.previous(); n != want {
			t.Errorf("with %d active it goes to %d, not %d", active, n, want)
		}
	}
}
