package statedir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"quorate/internal/harness/testenv"
	"quorate/internal/program/scriptpolicy"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// The worker gets what is in the directory, but not root's policy, nothing behind a link, and
// nothing that has a second name.
func TestHandOver(t *testing.T) {
	testenv.NeedRoot(t)
	if scriptpolicy.InUserNamespace() {
		testenv.Missing(t, "needs other users than root")
	}
	to := &syscall.Credential{Uid: 64777, Gid: 64778}
	owner := func(path string) uint32 {
		var st unix.Stat_t
		must(t, unix.Lstat(path, &st))
		return st.Uid
	}
	out, dir := t.TempDir(), filepath.Join(t.TempDir(), "state")
	secret := filepath.Join(out, "secret")
	must(t, os.MkdirAll(filepath.Join(dir, "raft", "wal"), 0o700), os.WriteFile(secret, nil, 0o600))
	for _, f := range []string{"policy", "node.key", "raft/wal/1", "raft/policy"} {
		must(t, os.WriteFile(filepath.Join(dir, f), nil, 0o600))
	}
	must(t, os.Symlink(secret, filepath.Join(dir, "link")),
		os.Symlink(out, filepath.Join(dir, "raft", "dir")),
		HandOver(dir, "policy", to))
	for path, uid := range map[string]uint32{dir: 0, secret: 0, dir + "/policy": 0, dir + "/link": 0,
		dir + "/node.key": to.Uid, dir + "/raft": to.Uid, dir + "/raft/wal/1": to.Uid,
		dir + "/raft/policy": to.Uid} {
		if is := owner(path); is != uid {
			t.Errorf("%s is of uid %d, want %d", path, is, uid)
		}
	}
	if !Shared(dir, to) {
		t.Error("the directory is not shared")
	}
	must(t, os.Chmod(dir, 0o700)) // as systemd does
	if Shared(dir, to) {
		t.Error("a closed directory passes as shared")
	}
	must(t, os.Link(secret, filepath.Join(dir, "raft", "linked")))
	if err := HandOver(dir, "policy", to); err == nil ||
		!strings.Contains(err.Error(), "raft/linked to quorate: the change would also affect another hard link") {
		t.Errorf("a hard link: %v", err)
	}
	if is := owner(secret); is != 0 {
		t.Errorf("a file outside is of uid %d now", is)
	}
}

// Root reads what is in the directory, whoever has written it, and nothing else.
func TestReadFile(t *testing.T) {
	dir, out := t.TempDir(), t.TempDir()
	must(t, os.WriteFile(filepath.Join(out, "secret"), []byte("root:"), 0o600),
		os.Mkdir(filepath.Join(dir, "d"), 0o700),
		os.WriteFile(filepath.Join(dir, "d", "file"), []byte("text"), 0o600),
		os.Symlink("file", filepath.Join(dir, "d", "inside")),
		os.Symlink(filepath.Join(out, "secret"), filepath.Join(dir, "outside")),
		os.Symlink(out, filepath.Join(dir, "dir")), os.Symlink("/dev/zero", filepath.Join(dir, "device")),
		unix.Mkfifo(filepath.Join(dir, "pipe"), 0o600))
	for name, want := range map[string]string{"d/file": "text", "d/inside": "text", "outside": "",
		"dir/secret": "",
		"device":     "", "pipe": "", "d": "", "none": "", "../" + filepath.Base(out) + "/secret": ""} {
		b, err := ReadFile(dir, name)
		if string(b) != want || (err == nil) != (want != "") {
			t.Errorf("%s: %q, %v", name, b, err)
		}
		if name == "none" && (!errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), dir)) {
			t.Errorf("a file that is not there: %v", err)
		}
	}
}

// Whoever cannot be given a user is told why, and what to do.
func TestNotEntered(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "a", "b")
	must(t, os.MkdirAll(dir, 0o755), os.Chmod(filepath.Dir(filepath.Dir(dir)), 0o755),
		os.Chmod(filepath.Dir(filepath.Dir(filepath.Dir(dir))), 0o755))
	who := &syscall.Credential{Uid: 64777, Gid: 64778}
	if closed := notEntered(dir, who); closed != "" {
		t.Errorf("%s is open, and passes as closed", closed)
	}
	must(t, os.Chmod(filepath.Dir(dir), 0o754))
	if closed := notEntered(dir, who); closed != filepath.Dir(dir) {
		t.Errorf("%q is closed, want %s", closed, filepath.Dir(dir))
	}
}
