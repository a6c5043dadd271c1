package rehearsal

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"quorate/config"
	"quorate/sim"
)

// TestCompare: conf sets the file that runs (was) or the new one (is), owner who has an instance
// now, swap exchanges them, compare prints what moves and which failures end otherwise.
func TestCompare(t *testing.T) {
	t.Parallel()
	files, owners := map[string][]File{}, map[string]string{}
	datadriven.RunTest(t, "testdata/change/golden.txt", func(t *testing.T, d *datadriven.TestData) string {
		switch d.Cmd {
		case "conf":
			files[d.CmdArgs[0].Key] = []File{{Path: sim.ConfName, Source: config.Files{sim.ConfName: d.Input}}}
			return ""
		case "swap":
			files["was"], files["is"] = files["is"], files["was"]
			return ""
		case "owner":
			owners[d.CmdArgs[0].Key] = d.CmdArgs[0].Vals[0]
			return ""
		case "compare":
			c, err := Compare(files["was"], files["is"], nil, owners)
			clear(owners)
			if err != nil {
				return "error: " + err.Error() + "\n"
			}
			var b strings.Builder
			for _, h := range c.Head {
				if strings.Contains(h, "The simulation starts from the current owner") {
					fmt.Fprintln(&b, h)
				}
			}
			for _, m := range c.VIPs {
				fmt.Fprintln(&b, m)
			}
			for _, k := range c.Cases {
				if k.Than != "same" {
					fmt.Fprintf(&b, "%s %s: %s\n", k.Than, k.Name, k.Is.Said)
				}
			}
			return b.String()
		}
		t.Fatalf("%s: unknown command %s", d.Pos, d.Cmd)
		return ""
	})
}

// A wait that no client measured before is that of the owners.
func TestThan(t *testing.T) {
	asked := func(result string, wait time.Duration) Finding {
		return Finding{Result: result, asked: true, wait: wait, took: wait}
	}
	unasked := func(took time.Duration) Finding { return Finding{Result: "pass", took: took} }
	for _, c := range []struct {
		was, is Finding
		want    string
	}{
		{unasked(3200 * time.Millisecond), asked("pass", 2900*time.Millisecond), "same"},
		{unasked(3200 * time.Millisecond), asked("pass", time.Second), "better"},
		{unasked(time.Second), asked("pass", 3*time.Second), "worse"},
		{asked("pass", time.Second), asked("pass", 3*time.Second), "worse"},
		{Finding{Result: "skip"}, asked("warn", 3*time.Second), "same"},
		{Finding{Result: "skip"}, asked("fail", 0), "new"},
		{asked("fail", 0), Finding{Result: "skip"}, "same"},
	} {
		if got := c.is.than(c.was); got != c.want {
			t.Errorf("%+v after %+v: %s, want %s", c.is, c.was, got, c.want)
		}
	}
}
