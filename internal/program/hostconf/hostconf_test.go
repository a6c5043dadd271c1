package hostconf

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/config"
)

func TestVersion1OpensWhole(t *testing.T) {
	want, err := os.ReadFile("testdata/v1/" + RecordName)
	if err != nil {
		t.Fatal(err)
	}
	r, err := Read("testdata/v1")
	if got, _ := json.Marshal(r); err != nil || string(got) != strings.TrimSpace(string(want)) {
		t.Errorf("got %s, %v", got, err)
	}
	dir := t.TempDir()
	write(t, filepath.Join(dir, RecordName), strings.Replace(string(want), `"version":1`, `"version":2`, 1))
	if _, err := Read(dir); err == nil {
		t.Error("a newer version is read")
	}
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestStampFollowsIncludes(t *testing.T) {
	dir := t.TempDir()
	main, part, added := filepath.Join(dir, "main"), filepath.Join(dir, "a.conf"), filepath.Join(dir, "b.conf")
	write(t, main, "global_defs {\n include *.conf\n}\nvirtual_server 192.0.2.1 80 {\n lb_algo rr\n lb_kind DR\n}\n")
	write(t, part, "@lb1 router_id one\n@lb2 router_id two\n")
	f, found := Load("", main, "lb1")
	if found.HasErrors() || !strings.Contains(f.Text, "router_id one") || strings.Contains(f.Text, "two") {
		t.Fatalf("%v\n%s", found, f.Text)
	}
	expect := func(after, want string) {
		t.Helper()
		if got := f.Stamp.Changed(main); got != want {
			t.Errorf("after %s: %q has changed, want %q", after, got, want)
		}
	}
	later := time.Now().Add(time.Hour)
	_ = os.Chtimes(part, later, later)
	expect("touch", "")
	write(t, added, "")
	expect("a new include", added)
	write(t, part, "@lb1 router_id uno\n@lb2 router_id two\n")
	_ = os.Chtimes(part, later, later)
	expect("an edit of the same length", part)
	_ = os.Remove(part)
	expect("a deletion", part)
}

func TestLocate(t *testing.T) {
	dir := t.TempDir()
	main, part := filepath.Join(dir, "main"), filepath.Join(dir, "a.conf")
	write(t, main, "include a.conf\n")
	write(t, part, "vrrp_instance A {\n interface eth0\n virtual_router_id 1\n\n\tpriorty 5 ! typo\n}\n")
	f, found := Load("", main, "lb1")
	found = append(found[:0:0], found[slices.IndexFunc(found, func(d config.Diagnostic) bool { return d.Code == config.LeftOut })],
		config.Diagnostic{Pos: config.At(Main, strings.Count(f.Text, "\n")+1, 19)},
		config.Diagnostic{Pos: config.At(Main, strings.Count(f.Text, "\n")+2, 1)})
	found, _ = f.Locate(found, config.Files{Main: f.Text + "    @d2 interface eth0\n@d1 interface eth1\n"})
	for k, want := range []config.Pos{config.At(part, 5, 2), config.At(part, 2, 12),
		config.At(mergedName, strings.Count(f.Text, "\n")+2, 1)} {
		if found[k].Pos != want {
			t.Errorf("got %v, want %v", found[k].Pos, want)
		}
	}
}
