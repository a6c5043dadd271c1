package config

import (
	"testing"
)

// An inner ~SEQ starts once for each step of the outer one, and must not cost its whole length each time.
func TestNestedRepetitionFailsQuickly(t *testing.T) {
	allocations := testing.AllocsPerRun(1, func() {
		if _, ds := Parse("k", Files{"k": "~SEQ(i,1,99999) ~SEQ(j,1,9999) # nothing to repeat\n"}, Options{}); !ds.HasErrors() {
			t.Error("the file was accepted")
		}
	})
	if allocations > 500_000 {
		t.Errorf("%.0f allocations", allocations)
	}
}
