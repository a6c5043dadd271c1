package heal

import (
	"net/netip"
	"testing"
	"time"

	"quorate/internal/rules/fitness"
	"quorate/node"
)

// The backups probe at different times. The best one must not wait for its own turn once another is certain.
func TestProbesOfAnotherBackupCount(t *testing.T) {
	service, now := netip.MustParseAddrPort("192.0.2.100:80"), time.Unix(1_800_000_000, 0)
	director := func(name, state string, probes ...fitness.Probe) (h Heard) {
		h.Name, h.Generation, h.Time, h.AskedAt = name, 1, now, time.Hour
		h.Instances = []node.InstanceStatus{{Name: "VI_1", State: state, VIPs: []string{service.Addr().String()},
			Since: now.Add(-time.Minute), Fitness: &fitness.Facts{}}}
		for _, p := range probes {
			p.Service, p.Time = service, now
			h.Probes = append(h.Probes, p)
		}
		return h
	}
	failed := fitness.Probe{Result: fitness.Failed, Failures: 1, Worked: true}
	down := fitness.Probe{Result: fitness.Down, Failures: certainAfter, Worked: true}
	for name, c := range map[string]struct {
		own, other fitness.Probe
		certain    bool
	}{
		"the other is certain":        {failed, down, true},
		"neither is certain":          {failed, failed, false},
		"this one gets through":       {fitness.Probe{Result: fitness.Passed, Worked: true}, down, false},
		"the other never got through": {failed, fitness.Probe{Result: fitness.Down, Failures: certainAfter}, false},
	} {
		owner := director("d1", "MASTER")
		m := Machine{now: time.Hour, own: director("d2", "BACKUP", c.own), members: []string{"d1", "d3"},
			peers: map[string]Heard{"d1": owner, "d3": director("d3", "BACKUP", c.other)}}
		if e := m.probeEvidence(&unit{instances: m.own.Instances}, owner); (e.seenAt != 0) != c.certain {
			t.Errorf("%s: the evidence is %+v", name, e)
		}
	}
}
