package sim

import (
	"fmt"
	"strings"
	"testing"
)

// Invariant S5 follows each server of a pool that is larger than the list in status.
func TestSharedChecksOfLargePool(t *testing.T) {
	var names []string
	conf := oneVIP + "global_defs {\n shared_checks 2\n}\nvirtual_server 10.0.0.100 80 {\n delay_loop 2\n lb_kind DR\n protocol TCP\n"
	for n := 1; n <= 20; n++ {
		names = append(names, fmt.Sprintf("rs%d", n))
		conf += fmt.Sprintf(" real_server 10.0.0.%d 80 {\n  TCP_CHECK {\n  }\n }\n", 220+n)
	}
	s := new(Session)
	for _, step := range [][2]string{
		{"world nodes=(d1,d2,d3) client=c1 seed=1 real=(" + strings.Join(names, ",") + ")"},
		{"push", conf + "}\n"},
		{"run 10s"},
		{"server rs19 refuse"},
		{"run 10s"},
		{"expect server=rs19 weight=none node=d1"},
		{"check"},
	} {
		if out, err := s.Exec(step[0], step[1]); err != nil || strings.Contains(out, "VIOLATED") {
			t.Fatalf("%s: %v\n%s", step[0], err, out)
		}
	}
}
