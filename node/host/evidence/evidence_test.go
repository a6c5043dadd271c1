package evidence

import (
	"context"
	"slices"
	"testing"
	"time"
)

// A walk through /proc that outlasts the deadline makes the caller give up, and lose every piece.
func TestHostStopsAtTheDeadline(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	pieces := Host(ctx, &Scrubber{}, time.Second)
	for _, name := range []string{"kernel/sysctls.txt", "processes.txt"} {
		at := slices.IndexFunc(pieces, func(p Piece) bool { return p.Name == name })
		if at < 0 {
			t.Fatalf("%s is absent", name)
		}
		if p := pieces[at]; p.Missing == "" || len(p.Lines) > 1 {
			t.Errorf("%s has %d lines after the deadline, and the note %q", name, len(p.Lines), p.Missing)
		}
	}
}
