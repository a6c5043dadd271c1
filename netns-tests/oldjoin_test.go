package netnstests

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorate/internal/harness/lab"
)

// secondReleaseJoins adds a director of c5548a8c to a cluster that this tree created. That
// director cannot store a configuration above 16 MiB, so such a push must change nothing.
func secondReleaseJoins(t *testing.T) {
	t.Parallel()
	needReleases(t)
	directors := []string{"d1", "d2", "d3"}
	w := newWorld(t, "d1", "d2", "d3", "rs1")
	w.install("d3", filepath.Join(os.Getenv(binEnv), secondRelease))
	w.formWith(lab.FormOptions{DefaultPolicy: true}, directors...)
	conf := w.example("lvs-dr.conf")
	w.ctl("d1", "push", conf)
	w.runs(1, directors...)

	text := string(readFile(t, conf))
	large := w.write("large.conf", text+strings.Repeat("# "+strings.Repeat("history ", 100)+"\n", 22000))
	for host, want := range map[string]string{"d1": "down or too old: d3", "d3": "at most 16777216"} {
		if r := w.tryCtlOf(program(t, "clusterctl"), host, "push", large); r.code == 0 ||
			!strings.Contains(r.err, want) {
			t.Errorf("large push on %s: %v, want %q", host, r, want)
		}
	}
	w.ctl("d3", "push", "--if-rev", "1", w.write("next.conf", text+"# more\n"))
	w.runs(2, directors...)
}
