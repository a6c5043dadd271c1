package judge

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"quorate/config"
	"quorate/internal/harness/testenv"
	"quorate/internal/program/scriptpolicy"
	"quorate/node/host/hosttest"
)

func TestDigests(t *testing.T) {
	testenv.NeedRoot(t) // the policy trusts only root's files
	dir := t.TempDir()
	in := func(s string) string { return strings.ReplaceAll(s, "D/", dir+"/") }
	hosttest.Must(t, os.Mkdir(in("D/ok"), 0o755))
	for name, mode := range map[string]os.FileMode{"ok/a": 0o755, "ok/a b": 0o755, "ok/data": 0o600, "other": 0o700,
		"plain": 0o644} {
		hosttest.Must(t, os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"), mode))
	}
	hosttest.Must(t, os.WriteFile(in("D/ok/elf"), []byte("\x7fELF"), 0o755))
	hosttest.Must(t, os.WriteFile(in("D/ok/large"), make([]byte, maxScriptBytes+1), 0o755))
	hosttest.Must(t, os.Symlink(in("D/other"), in("D/ok/link")))
	hosttest.Must(t, os.Lchown(in("D/ok/link"), 1, 1))
	hosttest.Must(t, os.WriteFile(in("D/policy"),
		[]byte(in("user root\nrun D/ok/\nrun /usr/bin/echo\nrun /usr/bin/sh -e D/plain\n")), 0o644))
	for _, c := range []struct{ argv, free, limited string }{ // the files without and with the policy
		{"D/ok/a|D/ok/data", "D/ok/a", "D/ok/a"},
		{"/bin/sh|D/ok/a b|D/ok/data", "D/ok/a b", "D/ok/a b"},
		{"/bin/sh|-e|D/plain", "D/plain", "D/plain"},
		{"/bin/sh|-c|D/ok/a x; D/other", "D/ok/a,D/other", ""},
		{"timeout|2|D/ok/a", "D/ok/a", ""},
		{"D/other", "D/other", ""},
		{"D/ok/a|D/other", "D/ok/a,D/other", "D/ok/a"},
		{"/usr/bin/echo|sh|D/plain", "D/plain", ""},
		{"/usr/bin/echo|sh|D/ok/data", "D/ok/data", ""},
		{"/usr/bin/echo|D/ok/link", "D/ok/link", ""},
		{"D/ok/elf", "", ""},
		{"D/ok/large", "", ""},
		{"D/ok/missing|D/ok", "", ""},
		{"/usr/bin/ldd", "", ""}, // a script of the system
	} {
		e := Errands{Programs: []config.Program{{Command: config.Command{Argv: strings.Split(in(c.argv), "|"), User: "root"}}}}
		for p, want := range map[*scriptpolicy.Policy]string{nil: c.free, scriptpolicy.New(in("D/policy")): c.limited} {
			if got := strings.Join(slices.Sorted(maps.Keys(Digests(e, p))), ","); got != in(want) {
				t.Errorf("%s, with a policy: %v: got %q, want %q", c.argv, p != nil, got, want)
			}
		}
	}
}

// A line that allows one command must not hide that a similar one is refused.
func TestEveryCommandIsChecked(t *testing.T) {
	file := filepath.Join(t.TempDir(), "policy")
	hosttest.Must(t, os.WriteFile(file, []byte("user root keepalived_script\nrun /usr/bin/true a\n"), 0o644))
	cfg, _ := config.Parse("k.conf", config.Files{"k.conf": "vrrp_script a {\nscript \"/usr/bin/true a\"\n}\n" +
		"vrrp_script b {\nscript \"/usr/bin/true b\"\n}\n"}, config.Options{})
	found := Forbidden(ErrandsOf(cfg), scriptpolicy.New(file), "d1")
	if len(found) != 1 || found[0].Line != 5 || !strings.Contains(found[0].Hint, ": run /usr/bin/true ******** #") {
		t.Errorf("got %+v", found)
	}
	many := firstRefusals(slices.Repeat(found, maxRefusals+7))
	if len(many) != maxRefusals+1 || !strings.Contains(many[maxRefusals].Message, "7 more") {
		t.Errorf("got %d refusals, the last is %+v", len(many), many[len(many)-1])
	}
}
