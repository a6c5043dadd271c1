package directors

import (
	"testing"

	"quorate/node"
	"quorate/vrrp"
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

// A push that removes a script's weight turns its failure into FAULT.
func TestEarlierFailureIsNotBlamed(t *testing.T) {
	director := func(state, reason string, health vrrp.Health) []Health {
		h := Health{Director: "d1", Instances: []node.InstanceStatus{{Name: "V", State: state, Reason: reason}},
			Trackers: []node.TrackerStatus{{Name: "app", Kind: vrrp.TrackScript.String(), Health: health.String(), Exit: 1}}}
		if health == vrrp.HealthBad {
			h.Instances[0].Failing = []string{"app"}
		}
		return []Health{h}
	}
	after := director("FAULT", vrrp.ReasonTrackFailed.String(), vrrp.HealthBad)
	for before, blamed := range map[vrrp.Health]bool{vrrp.HealthBad: false, vrrp.HealthGood: true} {
		if list, _ := Regressions(director("BACKUP", "", before), after, 2); (len(list) > 0) != blamed {
			t.Errorf("the script was %v before: %v", before, list)
		}
	}
}

// A push that renames a failing script and gives it a weight ends an outage.
func TestRenamedFailureIsNotBlamed(t *testing.T) {
	director := func(state, script string, health vrrp.Health) []Health {
		h := Health{Director: "d1", Instances: []node.InstanceStatus{{Name: "V", State: state}},
			Trackers: []node.TrackerStatus{{Name: script, Kind: vrrp.TrackScript.String(), Health: health.String(), Exit: 1}}}
		if health == vrrp.HealthBad {
			h.Instances[0].Failing = []string{script}
		}
		return []Health{h}
	}
	after := director("MASTER", "web2", vrrp.HealthBad)
	if list, _ := Regressions(director("FAULT", "web", vrrp.HealthBad), after, 2); len(list) > 0 {
		t.Errorf("the old script was failing: %v", list)
	}
	if list, _ := Regressions(director("MASTER", "web", vrrp.HealthGood), after, 2); len(list) != 1 {
		t.Errorf("the old script was passing: %v", list)
	}
}
