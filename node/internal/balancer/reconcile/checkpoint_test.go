package reconcile

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"quorate/node/internal/event"
)

func TestDownChecksMatchesSortedList(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var d DownChecks
		var want []event.ProbeID
		ids := rapid.SampledFrom([]event.ProbeID{"a", "b", "c", "d", "e", "f"})
		for range 20 {
			for _, id := range rapid.SliceOfN(ids, 0, 4).Draw(t, "add") {
				d.Add(id)
				want = append(want, id)
			}
			id := ids.Draw(t, "remove")
			at := slices.Index(want, id)
			if d.Len() != len(want) || d.Contains(id) != (at >= 0) {
				t.Fatalf("%+v, want %q", d, want)
			}
			if d.Remove(id); at >= 0 {
				want = slices.Delete(want, at, at+1)
			}
			if slices.Sort(want); !slices.Equal(d.sorted(), want) {
				t.Fatalf("got %q, want %q", d.sorted(), want)
			}
		}
	})
}
