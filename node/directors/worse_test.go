package directors

import (
	"testing"

	"quorate/node"
)

func TestFaultIsBlamedOnlyAfterAStart(t *testing.T) {
	in := func(state string) []Health {
		return []Health{{Director: "d4", Instances: []node.InstanceStatus{{Name: "V", State: state}}}}
	}
	for before, want := range map[string]int{"BACKUP": 1, "FAULT": 0, "INIT": 0} {
		if list, _ := Regressions(in(before), in("FAULT"), 2); len(list) != want {
			t.Errorf("FAULT after %s: %v", before, list)
		}
	}
}
