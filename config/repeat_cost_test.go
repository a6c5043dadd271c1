package config

import (
	"fmt"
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

// Multi-line variables that double each other are refused before they are expanded, but only if the limit
// is certain to be exceeded.
func TestDoublingVariablesFailQuickly(t *testing.T) {
	doubling := "$L0= \\\n a@example.com\n"
	for i := range 25 {
		doubling += fmt.Sprintf("$L%d= \\\n $L%d \\\n ${L%[2]d}\n", i+1, i)
	}
	for use, refused := range map[string]bool{"$L25": true, "$L3": false,
		"$M= \\\n $L25=a@example.com \\\n $L25\n$M": false, "$M= \\\n @other $L25\n$M": false} {
		files := Files{"k": doubling + "global_defs {\n notification_email {\n" + use + "\n}\n}\n"}
		allocations := testing.AllocsPerRun(1, func() {
			if _, ds := Parse("k", files, Options{}); ds.HasErrors() != refused {
				t.Errorf("%q: %s", use, ds.Text(nil))
			}
		})
		if allocations > 10_000 {
			t.Errorf("%q: %.0f allocations", use, allocations)
		}
	}
}
