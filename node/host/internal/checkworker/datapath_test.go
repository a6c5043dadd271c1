package checkworker

import (
	"testing"
	"time"
)

func TestOnlyLastingSlownessSpacesHostChecks(t *testing.T) {
	const quick, slow = 10 * time.Millisecond, 3 * time.Second
	var runs runTimes
	for k, took := range []time.Duration{slow, quick, quick, slow, slow} {
		if runs.add(took); runs.cost() > quick {
			t.Errorf("after run %d the cost is %v", k, runs.cost())
		}
	}
	if runs.add(slow); runs.cost() != slow {
		t.Errorf("after three slow runs the cost is %v", runs.cost())
	}
}
