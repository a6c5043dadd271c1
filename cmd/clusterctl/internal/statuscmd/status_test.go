package statuscmd

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"quorate/api/apitest"
	"quorate/api/health"
)

// TestStatusGolden draws statuses of clusters described in text, see apitest.Reports. "status
// relative" shows times as on a terminal.
func TestStatusGolden(t *testing.T) {
	datadriven.Walk(t, "testdata/status", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd != "status" {
				d.Fatalf(t, "unknown command %q", d.Cmd)
			}
			reports, err := apitest.Reports(d.Input)
			if err != nil {
				d.Fatalf(t, "%v", err)
			}
			var b strings.Builder
			showStatus(&b, health.Merge("d1", reports, apitest.Now), view{relative: d.HasArg("relative"),
				color: d.HasArg("color")})
			fitsTerminal(t, func(w io.Writer) {
				showStatus(w, health.Merge("d1", reports, apitest.Now), view{relative: true})
			})
			// The order in which members are asked must not matter.
			slices.Reverse(reports)
			var c strings.Builder
			showStatus(&c, health.Merge("d1", reports, apitest.Now), view{relative: d.HasArg("relative"),
				color: d.HasArg("color")})
			if b.String() != c.String() {
				d.Fatalf(t, "depends on the order:\n%s\n%s", b.String(), c.String())
			}
			lines := strings.Split(b.String(), "\n")
			for i, l := range lines {
				lines[i] = strings.ReplaceAll(strings.TrimRight(l, " "), "\x1b", "ESC")
				if lines[i] == "" && i < len(lines)-1 {
					lines[i] = "." // an empty line would end the expectation
				}
			}
			return strings.Join(lines, "\n")
		})
	})
}
