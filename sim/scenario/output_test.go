package scenario

import "testing"

func TestAccepts(t *testing.T) {
	const takeover = "+3.414    d1  VI_1 BACKUP→MASTER reason=master-down"
	for _, tt := range []struct {
		expected, got string
		want          bool
	}{
		{"", "anything\n", true},
		{takeover + ": no advert from anyone\n", takeover + ": no advert from any router\n", true},
		{takeover + ": a: b\nok: c\n", takeover + ": d\nok\n", true},
		{"L1 fe80::1 from c1: ok, d1 has it\n", "L1 fe80::1 from c1: ok, d1 owns it\n", true},
		{"S5 VIOLATED: the table of d1 lacks x\n", "S5 VIOLATED: the IPVS table on d1 is missing x\n", true},
		{takeover + ": a\n", "+3.415    d1  VI_1 BACKUP→MASTER reason=master-down: a\n", false},
		{takeover + ": a\n", "+3.414    d1  VI_1 BACKUP→MASTER reason=preempt: a\n", false},
		{takeover + ": a\n", takeover + ": a\n" + takeover + ": a\n", false},
		{"+1.000    d1  ip addr add fe80::1/64\n", "+1.000    d1  ip addr add fe80::2/64\n", false},
		{"+1.000    c1  VIP is served by d1 now, a\n", "+1.000    c1  VIP is served by d1 now, b\n", false},
		{"L1 fe80::1 from c1: ok, d1 owns it\n", "L1 fe80::1 from c1: VIOLATED: two owners\n", false},
		{"S1 exclusive: VIOLATED 1 times\n", "S1 exclusive: VIOLATED 2 times\n", false},
		// Files recorded with the wording of earlier releases.
		{"+1.500    d1  leads the store in term 2\n", "+1.500    d1  is the raft leader in term 2\n", true},
		{"+1.500    d1  leads the store in term 2\n", "+1.500    d1  is the raft leader in term 3\n", false},
		{"L1 store: 1 of 3 are no majority\n", "L1 store: not checked, only 1 of 3 members are available\n", true},
		{"L1 store: 1 of 3 are no majority\n", "L1 store: not checked, only 0 of 3 members are available\n", false},
		{"+9.000    d2  back to generation 1 from 2: a\n", "+9.000    d2  rolled back to generation 1 from 2: b\n", true},
		{"weight: 1\n", "weight: 2\n", false},
	} {
		if got := (Directive{Expected: tt.expected}).Accepts(tt.got); got != tt.want {
			t.Errorf("expected %q, got %q: accepted is %v", tt.expected, tt.got, got)
		}
	}
}
