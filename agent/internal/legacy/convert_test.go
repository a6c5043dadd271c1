package legacy

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"quorate/agent/identity"
	"quorate/cluster"
	"quorate/cluster/raftstore"
	"quorate/internal/harness/testenv"
	"quorate/node/host/statedir"
)

// unpack returns a state directory that 506b534 wrote.
func unpack(t *testing.T, name string) string {
	t.Helper()
	dir := t.TempDir()
	if out, err := exec.Command("tar", "-xzf", "../../testdata/state/506b534.tar.gz", "-C", dir,
		name).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return filepath.Join(dir, name)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func load(t *testing.T, dir string) raftstore.Loaded {
	t.Helper()
	disk := raftstore.OpenDisk(filepath.Join(dir, "raft"), nil)
	l, err := disk.Load()
	must(t, errors.Join(err, disk.Close()))
	return l
}

// position is what raft has promised to remember.
func position(l raftstore.Loaded) string {
	text := fmt.Sprint(l.Snapshot.GetMetadata(), l.HardState)
	for _, e := range l.Entries {
		text += fmt.Sprintf(" %d@%d", e.GetIndex(), e.GetTerm())
	}
	return text
}

// files returns the content of every file below dir, by path.
func files(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	must(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		all[path] = string(b)
		return err
	}))
	return all
}

// goBack runs the script from docs/reference/earlier-releases.md on dir. A stand-in for systemctl runs the shell
// command onStop; stopped reports whether it was called.
func goBack(t *testing.T, dir, onStop string) (out string, stopped bool, err error) {
	t.Helper()
	page, err := os.ReadFile("../../../docs/reference/earlier-releases.md")
	must(t, err)
	found := regexp.MustCompile(`(?s)## Return to 0\.6\.0\n.*?\n\n( +sh -euc .*?)\n\n`).FindSubmatch(page)
	if found == nil {
		t.Fatal("docs/reference/earlier-releases.md has no script under \"Return to 0.6.0\"")
	}
	bin := t.TempDir()
	must(t, os.WriteFile(filepath.Join(bin, "systemctl"), []byte("#!/bin/sh\ntouch \"$0.$1\"\n"+onStop+"\n"), 0o700))
	cmd := exec.Command("sh", "-c", strings.ReplaceAll(string(found[1]), "/var/lib/quorate", `"$STATE"`))
	cmd.Dir = bin
	cmd.Env = append(os.Environ(), "STATE="+dir, "PATH="+bin+":"+os.Getenv("PATH"))
	b, err := cmd.CombinedOutput()
	stopped, statErr := exists(filepath.Join(bin, "systemctl.stop"))
	must(t, statErr)
	return string(b), stopped, err
}

// The documented way back changes no file unless it can succeed.
func TestWayBackRefuses(t *testing.T) {
	nothing := func(*Upgrade) error { return nil }
	for name, c := range map[string]struct {
		prepare      func(*Upgrade) error
		onStop, want string
	}{
		"upgrade complete": {prepare: (*Upgrade).Finish, want: "506b534/raft is missing"},
		"old file lost": {want: "506b534/ca.crt is missing",
			prepare: func(u *Upgrade) error { return os.Remove(filepath.Join(u.Kept, "ca.crt")) }},
		"majority": {want: "have been a majority",
			prepare: func(u *Upgrade) error { return u.RevokeOnce(func() error { return nil }) }},
		"majority while stopping": {nothing, "touch " + filepath.Join(keptName, revokedName), "have been a majority"},
		"stop fails":              {nothing, "echo cannot stop; false", "cannot stop"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := unpack(t, "d2")
			u, err := Open(dir)
			must(t, err)
			must(t, c.prepare(u))
			before := files(t, dir)
			out, stopped, err := goBack(t, dir, c.onStop)
			if err == nil || !strings.Contains(out, c.want) || stopped != (c.onStop != "") {
				t.Errorf("clusterd stopped: %v, %v: %s", stopped, err, out)
			}
			after := files(t, dir)
			for path, content := range before {
				if now, ok := after[path]; !ok || now != content {
					t.Errorf("%s was moved or changed", path)
				}
			}
		})
	}
}

// A conversion that is interrupted after any step, even twice, ends like an uninterrupted one.
func TestCrashAtEveryStep(t *testing.T) {
	testenv.Heavy(t)
	for crash := range len(steps("")) + 1 {
		dir := unpack(t, "d2")
		before := position(load(t, dir))
		oldKey, err := os.ReadFile(filepath.Join(dir, "node.key"))
		must(t, err)
		// what a crash within the first step leaves
		must(t, os.MkdirAll(filepath.Join(dir, keptName+".new", stagedName, "raft"), 0o700))
		for range 2 {
			for _, step := range steps(dir)[:crash] {
				must(t, step())
				if _, err := statedir.Member(dir); err != nil {
					t.Fatalf("crash %d: the VRRP worker could not start: %v", crash, err)
				}
			}
		}
		u, err := Open(dir)
		must(t, err)
		id, err := identity.LoadIdentity(dir)
		must(t, err)
		if after := position(load(t, dir)); after != before {
			t.Errorf("crash %d: the log was\n%s\nand is\n%s", crash, before, after)
		}
		listed, _ := id.Roster.Find(id.ID)
		if u.Provisional(id.Self()) || !u.Provisional(listed) || len(id.Roster.Members) != 3 ||
			len(id.Roster.Removed) != 3 {
			t.Errorf("crash %d: %+v has the member list %+v", crash, id.Self(), id.Roster)
		}

		// The documented way back restores what 506b534 needs.
		converted := files(t, dir)
		if out, stopped, err := goBack(t, dir, "true"); err != nil || !stopped {
			t.Fatalf("crash %d: clusterd stopped: %v, %v: %s", crash, stopped, err, out)
		}
		if !slices.Equal(slices.Sorted(maps.Values(converted)), slices.Sorted(maps.Values(files(t, dir)))) {
			t.Errorf("crash %d: the way back deleted or changed a file", crash)
		}
		key, err := os.ReadFile(filepath.Join(dir, "node.key"))
		must(t, err)
		if l := load(t, dir); !bytes.Equal(key, oldKey) || position(l) != before ||
			!bytes.Contains(l.Snapshot.GetData(), []byte(keyAuthority)) {
			t.Errorf("crash %d: the old files were not kept", crash)
		}
		if crash == 0 { // and from there the director can be upgraded again
			_, err = Open(dir)
			must(t, err)
			_, err = identity.LoadIdentity(dir)
			must(t, err)
		}
	}
}

// The directors have snapshots from different points of the log, and derive the same member list.
func TestDirectorsAgree(t *testing.T) {
	var want []cluster.Member
	indexes := map[uint64]bool{}
	for _, name := range []string{"d1", "d2", "d3"} {
		l := load(t, unpack(t, name))
		indexes[l.Snapshot.GetMetadata().GetIndex()] = true
		_, roster, err := convertStore(&l)
		must(t, err)
		if want == nil {
			want = roster.Members
		}
		if !slices.Equal(roster.Members, want) {
			t.Errorf("%s has %+v, d1 has %+v", name, roster.Members, want)
		}
	}
	if len(indexes) != 3 {
		t.Errorf("the fixture has snapshots at %v only", indexes)
	}
}

// Directors that different releases convert must derive the same keys.
func TestDerivationIsFrozen(t *testing.T) {
	if got := seedOf([]byte("a key")).public(7).String(); got != "0WmNppnMAWPWqf/UEEoM9sueRxt650a5LuaWlB28z7o=" {
		t.Errorf("the provisional key is %s", got)
	}
}

// While 506b534 has the store open, nothing is converted.
func TestStoreInUse(t *testing.T) {
	dir := unpack(t, "d1")
	disk := raftstore.OpenDisk(filepath.Join(dir, "raft"), nil)
	_, err := disk.Load()
	must(t, err)
	if _, err := Open(dir); err == nil || !strings.Contains(err.Error(), "in use by another process") {
		t.Errorf("got %v", err)
	}
	must(t, disk.Close())
	if kept, _ := exists(filepath.Join(dir, keptName)); kept {
		t.Error("the conversion has begun")
	}
}
