package netnstests

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// An operator works from another machine, whichever directors live. What he pushes runs no program
// that root of a director has not allowed, and who did what can be read afterwards.
func TestOperatorElsewhere(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1", "d2", "d3", "client")
	directors := []string{"d1", "d2", "d3"}
	w.form(directors...)
	for _, d := range directors {
		if err := os.WriteFile(filepath.Join(w.stateDir(d), "policy"), []byte(w.ctl(d, "policy")),
			0o600); err != nil {
			t.Fatal(err)
		}
	}
	file := filepath.Join(w.dir, "alice.context")
	w.ctl("d1", "user", "add", "alice", "--role", "operator", "--expires", "1d", "--file", file)
	alice := func(args ...string) result {
		return w.tryCtl("client", append([]string{"--context", file}, args...)...)
	}
	good := w.example("lvs-dr.conf")
	if r := alice("push", good, "-m", "from afar"); r.code != 0 {
		t.Fatalf("push: %v", r)
	}
	w.owned(15*time.Second, "d1", vip, directors...)

	text, err := os.ReadFile(good)
	if err != nil {
		t.Fatal(err)
	}
	mark := filepath.Join(w.dir, "mark")
	evil := w.write("evil.conf", string(text)+"\nvrrp_script evil {\n    script \"/bin/sh -c 'touch "+mark+
		"'\"\n}\n")
	if r := alice("push", evil); r.code != 4 ||
		!strings.Contains(r.err, "does not allow a pushed configuration to run") {
		t.Errorf("a script of her own: %v", r)
	}
	for _, args := range [][]string{{"user", "list"}, {"token", "create"}, {"audit"},
		{"member", "remove", "d2", "--yes"}} {
		if r := alice(args...); r.code != 1 || !strings.Contains(r.err, "user alice@") ||
			!strings.Contains(r.err, "requires an admin") {
			t.Errorf("%v: %v", args, r)
		}
	}
	w.eventually(5*time.Second, "the audit is on disk", func() string {
		var all []byte // each command goes to a director that answers first, and is recorded there
		for _, d := range directors {
			b, _ := os.ReadFile(filepath.Join(w.stateDir(d), "audit.journal")) // a director without entries has none
			all = append(all, b...)
		}
		for _, want := range []string{"user add alice", "push", "denied"} {
			if !strings.Contains(string(all), want) {
				return "no " + want + " in\n" + string(all)
			}
		}
		return ""
	})

	w.kill("d1")
	w.owned(15*time.Second, "d2", vip, "d2", "d3")
	if r := alice("history"); r.code != 0 || !strings.Contains(r.out, "user alice@") ||
		!strings.Contains(r.out, "from afar") {
		t.Errorf("with a dead director: %v", r)
	}
	w.ctl("d2", "user", "remove", "alice")
	if r := alice("status"); r.code == 0 {
		t.Errorf("she was removed: %v", r)
	}
	w.clusterd("d1")
	w.eventually(20*time.Second, "every director has its part of the audit", func() string {
		out := w.ctl("d3", "audit")
		for _, want := range []string{"user add alice as operator", "push", "denied: user alice@",
			"user remove alice"} {
			if !strings.Contains(out, want) {
				return "no " + want + " in\n" + out
			}
		}
		return ""
	})
	if _, err := os.Stat(mark); err == nil {
		t.Error("the script has run")
	}
}
