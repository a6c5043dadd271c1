package netnstests

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// lastReleaseJoins adds a director of the last release to a cluster that this tree created. That
// director cannot store a configuration above 16 MiB, so such a push must change nothing.
func lastReleaseJoins(t *testing.T) {
	t.Parallel()
	if why := os.Getenv(noReleaseEnv); why != "" {
		t.Skip(why) // a source archive, or a shallow clone without a way to the rest
	}
	directors := []string{"d1", "d2", "d3"}
	w := newWorld(t, "d1", "d2", "d3", "rs1")
	current, old := os.Getenv(binEnv), filepath.Join(os.Getenv(binEnv), lastRelease)
	bin := map[string]string{"d1": current, "d2": current, "d3": old}
	ctl := func(host string, args ...string) string {
		t.Helper()
		r := w.tryCtlOf(filepath.Join(bin[host], "clusterctl"), host, args...)
		if r.code != 0 {
			t.Fatalf("clusterctl %v on %s: %v", args, host, r)
		}
		return r.out
	}
	for _, h := range directors {
		as := []string{"--name", h, "--address", w.address(h), "--state-dir", w.stateDir(h)}
		if h == "d1" {
			ctl(h, append([]string{"init"}, as...)...)
		} else {
			ctl(h, append([]string{"join", strings.TrimSpace(ctl("d1", "token", "create"))}, as...)...)
		}
		if err := os.MkdirAll(w.runDir(h), 0o755); err != nil {
			t.Fatal(err)
		}
		w.start(h, filepath.Join(bin[h], "clusterd"), "-n", "--state-dir", w.stateDir(h), "--run-dir", w.runDir(h))
		w.eventually(20*time.Second, h+" answers", func() string {
			return w.tryCtlOf(filepath.Join(bin[h], "clusterctl"), h, "history").err
		})
	}
	w.ready("d1", directors...)
	conf := w.example("lvs-dr.conf")
	ctl("d1", "push", conf)
	w.runs(1, directors...)

	text := string(readFile(t, conf))
	large := w.write("large.conf", text+strings.Repeat("# "+strings.Repeat("history ", 100)+"\n", 22000))
	for host, want := range map[string]string{"d1": "down or too old: d3", "d3": "at most 16777216"} {
		if r := w.tryCtlOf(filepath.Join(current, "clusterctl"), host, "push", large); r.code == 0 ||
			!strings.Contains(r.err, want) {
			t.Errorf("large push on %s: %v, want %q", host, r, want)
		}
	}
	ctl("d3", "push", "--if-rev", "1", w.write("next.conf", text+"# more\n"))
	w.runs(2, directors...)
}
