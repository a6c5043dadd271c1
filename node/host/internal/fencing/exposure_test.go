package fencing

import (
	"testing"
	"time"
)

func TestWholeFenceOutlastsItsReason(t *testing.T) {
	var e exposure
	for _, c := range []struct {
		at      time.Duration
		why     string
		changes bool
	}{{time.Hour, "", false}, {2 * time.Hour, "nginx", true}, {2*time.Hour + narrowAfter/2, "", false},
		{2*time.Hour + narrowAfter*3/4, "DNAT", false}, {2*time.Hour + narrowAfter, "", false}, {3 * time.Hour, "", true}} {
		if e.note(c.at, c.why) != c.changes {
			t.Errorf("%+v: %+v", c, e)
		}
	}
}
