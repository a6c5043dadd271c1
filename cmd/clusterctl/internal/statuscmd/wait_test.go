package statuscmd

import (
	"testing"

	"quorate/api/apitest"
	"quorate/api/health"
)

// A rolling reboot must not continue before the director that has returned can take over.
func TestHealthyWaitsForStartingBackup(t *testing.T) {
	healthy, err := parseCondition("healthy")
	if err != nil {
		t.Fatal(err)
	}
	for state, want := range map[string]string{"INIT": "VI_1 has not started on d2", "BACKUP": ""} {
		reports, err := apitest.Reports(`node d1 committed=2 saved=2 vrrp=2 checker=2
node d2 committed=2 saved=2 vrrp=2 checker=2
inst d1 VI_1 MASTER prio=110 since=2h vip=10.0.0.100
inst d2 VI_1 ` + state + ` prio=100 since=1s vip=10.0.0.100 heard=10.0.0.1`)
		if err != nil {
			t.Fatal(err)
		}
		if got := healthy(health.Merge("d1", reports, apitest.Now)); got != want {
			t.Errorf("d2 in %s: got %q, want %q", state, got, want)
		}
	}
}
