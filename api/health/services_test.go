package health

import (
	"fmt"
	"strings"
	"testing"

	"quorate/node"
)

// 60 of 80 servers are drained, and the status lists 16 of them.
func TestQuorumLostByDrainOfLargeService(t *testing.T) {
	sv := ServiceStatus{ServiceStatus: node.ServiceStatus{Service: "web", Total: 80, Up: 80, Taken: 60, Quorum: 30,
		Lost: true}}
	for k := range 16 {
		sv.Servers = append(sv.Servers, node.RealServerStatus{Server: fmt.Sprint("rs", k), Weight: 1, Up: true,
			Taken: true, Order: "drain"})
	}
	var s Status
	s.judgeService(sv, nil)
	if len(s.Problems) != 1 || !strings.HasSuffix(s.Problems[0].Text, "and 57 more") ||
		!strings.HasPrefix(s.Problems[0].Todo, "clusterctl rs ready") {
		t.Errorf("got %+v", s.Problems)
	}
}

// Only probe shows the output of a MISC_CHECK.
func TestRemedyForServerNamesProbe(t *testing.T) {
	var s Status
	s.judgeService(ServiceStatus{ServiceStatus: node.ServiceStatus{Service: "web", Total: 1,
		Servers: []node.RealServerStatus{{Server: "10.0.0.9:80"}}}}, nil)
	if len(s.Problems) != 1 || !strings.HasSuffix(s.Problems[0].Todo, "clusterctl probe 10.0.0.9") {
		t.Errorf("got %+v", s.Problems)
	}
}
