package released_test

import (
	"testing"
	"time"

	"quorate/internal/rules/released"
	"quorate/node"
)

// c5548a8c and 25d85773 word the same facts differently.
func TestBothReleasesAreRead(t *testing.T) {
	for _, detail := range []string{
		"priority 150 > 100 from 10.0.0.2, nothing better for 3.414s",
		"this host (priority 150) preempted 10.0.0.2 (priority 100); no higher priority seen for 3.414s",
	} {
		f := released.Entry(node.Entry{Event: node.EventVRRPMaster, From: "BACKUP", Reason: "preempt", Detail: detail}).Facts
		if f.Lasted != 3414*time.Millisecond || f.Peer.String() != "10.0.0.2" {
			t.Errorf("%s: %+v", detail, f)
		}
	}
	for _, verb := range []string{"stood still for", "was stalled for at least"} {
		e := node.Entry{Event: node.EventVRRPLapse, Detail: "the vrrp worker " + verb + " 8.5s; look for high load"}
		if got := released.Entry(e).Facts.Lasted; got != 8500*time.Millisecond {
			t.Errorf("%s: %v", e.Detail, got)
		}
	}
}

func TestFactsOutrankText(t *testing.T) {
	e := node.Entry{Event: node.EventHostUncleanStop, Detail: "clusterd restarted after the host crashed or lost power"}
	if e.Facts.Case = node.CaseKilled; released.Entry(e) != e {
		t.Errorf("got %+v", released.Entry(e))
	}
}
