package why_test

import (
	"net/netip"
	"slices"
	"testing"

	"quorate/api/apitest"
	"quorate/api/why"
	"quorate/internal/rules/problem"
	"quorate/vrrp"
)

func TestCauseFromFacts(t *testing.T) {
	for name, c := range map[string]struct {
		journal string
		facts   vrrp.Facts // of the third entry
		want    problem.Reason
	}{
		"the loser's check recovers by coincidence": {`0 d2 VI_1 vrrp.master BACKUP>MASTER priority-zero 1 10.0.0.1 sent priority 0
60 d1 VI_1 vrrp.priority - - 2/administrative~override 1 -> 150: no longer drained by root@d1
61 d2 VI_1 vrrp.priority - - 3 110 -> 140
63 d1 VI_1 vrrp.master BACKUP>MASTER preempt 4 priority 150 > 140 from 10.0.0.2
63 d2 VI_1 vrrp.backup MASTER>BACKUP higher-priority 5 priority 150 > 140 from 10.0.0.1`,
			vrrp.Facts{Theirs: 110, Ours: 140}, problem.Undrain},
		"the second owner has booted behind a blocked port": {`0 d2 VI_1 vrrp.master BACKUP>MASTER master-down 1 no advert from any router for 3.6s
60 d1 VI_1 vrrp.backup INIT>BACKUP startup 2 -
63 d1 VI_1 vrrp.master BACKUP>MASTER master-down 3 no advert from any router for 3s
63.1 d1 VI_1 vrrp.isolated - - 4 no host answers this director
67 d1 VI_1 vrrp.backup MASTER>BACKUP isolated 5 it left the VIPs to 10.0.0.2
67.1 d2 VI_1 vrrp.lower-priority - - 6 d1 was also owner and has stepped down`,
			vrrp.Facts{}, problem.Partition},
		"the peer has another VRID": {`0 d2 VI_1 vrrp.backup INIT>BACKUP startup 1 -
60 d2 VI_1 vrrp.master BACKUP>MASTER master-down 2 no advert from 10.9.0.1 for 3.6s
60.2 d2 VI_1 vrrp.claimed - - 3 address conflict`,
			vrrp.Facts{Peer: netip.MustParseAddr("10.9.0.1"), Got: "61", Want: "51"}, problem.Rejected},
	} {
		ev, err := apitest.Events(c.journal)
		if err != nil {
			t.Fatal(err)
		}
		ev.Entries[2].Facts.Facts = c.facts
		if s, err := why.Explain(ev, "VI_1", 0); err != nil || !slices.Equal(s.Cause.Reasons, []problem.Reason{c.want}) {
			t.Errorf("%s: %+v, %v", name, s, err)
		}
	}
}
