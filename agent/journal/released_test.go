package journal

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"quorate/internal/harness/compat/stored"
	"quorate/internal/harness/testenv"
	"quorate/node"
)

func TestReleasedJournals(t *testing.T) {
	testenv.Heavy(t)
	stored.Each(t, func(t *testing.T, a stored.Archive) {
		j := New("d1", func() time.Time { return time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC) })
		j.clock.uptime = func() time.Duration { return time.Hour }
		if err := j.Open(a.Path("d1")); err != nil {
			t.Fatal(err)
		}
		total := 0
		for k, name := range []string{"transitions.journal", "events.journal", "audit.journal"} {
			lines, entries := slices.Collect(bytes.Lines(a.Read(t, "d1/"+name))), j.rings[k].entries
			if len(entries) != len(lines) {
				t.Fatalf("%s: %d entries from %d lines", name, len(entries), len(lines))
			}
			for i, line := range lines {
				_, text, _ := bytes.Cut(line, []byte(" "))
				stored.Whole(t, text, entries[i].savedEntry)
			}
			total += len(lines)
		}
		listed := append(j.List(time.Time{}), j.Audit(time.Time{})...)
		if len(listed) != total {
			t.Errorf("%d of %d entries are listed", len(listed), total)
		}
		for _, kind := range []node.EventKind{node.EventVRRPMaster, node.EventCheckDown, node.EventAuditChange} {
			if !slices.ContainsFunc(listed, func(e node.Entry) bool { return e.Event == kind && e.Node == "d1" }) {
				t.Errorf("no %s of d1 is listed", kind)
			}
		}
	})
}
