package overridecmd

import (
	"net/netip"
	"testing"
	"time"

	"quorate/api/health"
	"quorate/internal/rules/fitness"
	"quorate/node"
	"quorate/node/directors"
)

// d1 has released a VIP whose service d3 had probed with success.
func TestVerification(t *testing.T) {
	service, moved := netip.MustParseAddrPort("192.0.2.80:80"), time.Unix(1000, 0)
	backup := func(name string, r fitness.ProbeResult, age time.Duration, in node.InstanceStatus) health.NodeLine {
		in.Name, in.State = "VI_1", "BACKUP"
		return health.NodeLine{Name: name, Instances: []node.InstanceStatus{in},
			Probes: []fitness.Probe{{Service: service, Result: r, Worked: true, Time: moved.Add(-age)}}}
	}
	var plain node.InstanceStatus
	lossy := node.InstanceStatus{Fitness: &fitness.Facts{Host: fitness.Names{List: []string{fitness.Loss}}}}
	for name, c := range map[string]struct {
		node                    health.NodeLine
		open, failing, untested bool
	}{
		"the old owner passes":            {node: backup("d1", fitness.Passed, time.Second, plain)},
		"a success from before the move":  {node: backup("d3", fitness.Passed, time.Second, plain), open: true, failing: true},
		"a success from after the move":   {node: backup("d3", fitness.Passed, -time.Second, plain)},
		"one loss":                        {node: backup("d1", fitness.Failed, 0, plain), open: true, failing: true},
		"down":                            {node: backup("d1", fitness.Down, 0, plain), failing: true},
		"down while a script may run":     {node: backup("d1", fitness.Down, 0, node.InstanceStatus{Notifies: true}), open: true, failing: true},
		"a witness with a bad link":       {node: backup("d1", fitness.Down, 0, lossy), untested: true},
		"a director that does not probe":  {node: backup("d1", "", 0, plain), untested: true},
		"a director that does not answer": {node: health.NodeLine{Name: "d1"}, untested: true},
	} {
		v := verificationOf(&health.Status{Nodes: []health.NodeLine{backup("d3", fitness.Passed, 0, plain)}},
			[]directors.Move{{Instance: "VI_1", VIPs: []string{"192.0.2.80"}, From: "d1", To: "d2"}})
		if !v.look(&health.Status{Time: moved}) {
			t.Errorf("%s: no director had time to begin", name)
		}
		open := v.look(&health.Status{Time: moved.Add(probesBegin), Nodes: []health.NodeLine{c.node}})
		if open != c.open || len(v.failing) > 0 != c.failing || len(v.untested) > 0 != c.untested {
			t.Errorf("%s: open %t, failing %v, untested %v", name, open, v.failing, v.untested)
		}
	}
}
