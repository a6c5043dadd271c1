package statuscmd

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"quorate/api/apitest"
	"quorate/api/why"
)

// TestWhyGolden explains moves out of journals, see apitest.Events. The argument silent=NAME names
// a director that does not answer, whose journal is missing or ends.
func TestWhyGolden(t *testing.T) {
	datadriven.Walk(t, "testdata/why", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd != "why" {
				d.Fatalf(t, "unknown command %q", d.Cmd)
			}
			ev, err := apitest.Events(d.Input)
			if err != nil {
				d.Fatalf(t, "%v", err)
			}
			if silent := ""; d.MaybeScanArgs(t, "silent", &silent) {
				ev.Silent[silent] = silent + " has not answered in time"
			}
			name := ""
			if len(d.CmdArgs) > 0 {
				name = strings.ReplaceAll(d.CmdArgs[0].Key, "~", " ")
			}
			s, err := why.Explain(ev, name, 10*time.Second)
			if err != nil {
				return err.Error() + "\n"
			}
			var b strings.Builder
			showStory(&b, s)
			fitsTerminal(t, func(w io.Writer) { showStory(w, s) })
			return strings.ReplaceAll(b.String(), "\n\n", "\n.\n")
		})
	})
}
