package membercmd

import (
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"quorate/api/apitest"
	"quorate/api/health"
)

// TestMembersGolden draws what member list says of clusters described as for TestStatusGolden in package statuscmd.
func TestMembersGolden(t *testing.T) {
	datadriven.RunTest(t, "testdata/members.txt", func(t *testing.T, d *datadriven.TestData) string {
		reports, err := apitest.Reports(d.Input)
		if err != nil || d.Cmd != "members" {
			d.Fatalf(t, "%s: %v", d.Cmd, err)
		}
		var b strings.Builder
		st := health.Merge("d1", reports, apitest.Now)
		showMembers(&b, st, membersOf(st))
		return strings.ReplaceAll(b.String(), "\n\n", "\n.\n")
	})
}
