package pathcheck

import (
	"testing"
	"time"
)

func TestOnlyLastingSlownessSpacesHostChecks(t *testing.T) {
	const quick, slow = 10 * time.Millisecond, 3 * time.Second
	var h hostChecks
	for k, took := range []time.Duration{slow, quick, quick, slow, slow} {
		h.record(took, Examined{})
		if h.cost() > quick {
			t.Errorf("after run %d the cost is %v", k, h.cost())
		}
	}
	h.record(slow, Examined{})
	if h.cost() != slow {
		t.Errorf("after three slow runs the cost is %v", h.cost())
	}
}
