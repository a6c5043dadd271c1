package agent

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorate/agent/enroll"
	"quorate/agent/identity"
	"quorate/agent/storage"
	"quorate/api"
	"quorate/cluster"
)

func TestInitStateDir(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "state")
	st := newMemStorage()
	o := enroll.InitOptions{Name: "d1", Address: "127.0.0.1:8470", StateDir: dir, Storage: st,
		Now: time.Now()}
	if _, err := identity.LoadIdentity(dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("before init: %v", err)
	}
	res, err := enroll.Init(o)
	if err != nil {
		t.Fatal(err)
	}
	id, err := identity.LoadIdentity(dir)
	if err != nil {
		t.Fatal(err)
	}
	if id.ID != res.Identity.ID || id.ID == 0 || id.Name != "d1" || id.Cluster.Name != "quorate" {
		t.Errorf("identity %+v", id)
	}
	for name, want := range map[string]os.FileMode{"": 0o700, "node.json": 0o600, "node.key": 0o600,
		"roster.json": 0o600, "raft": 0o700} {
		fi, err := os.Stat(filepath.Join(dir, name))
		if err != nil || fi.Mode().Perm() != want {
			t.Errorf("%s: %v %v, want mode %o", name, fi.Mode(), err, want)
		}
	}
	if es, _ := os.ReadDir(dir); len(es) != 4 {
		t.Errorf("left over: %v", es)
	}
	for _, key := range []string{identity.KeyCluster, identity.KeyTokens + mustParse(t, res.Token).Hash()} {
		if _, ok := st.get(key); !ok {
			t.Errorf("no %s in the store", key)
		}
	}
	_, err = enroll.Init(o)
	if e := api.AsError(err); e == nil || e.Code != api.CodeConflict ||
		!strings.Contains(e.Message, "is in use: it belongs to d1 (127.0.0.1:8470) of cluster quorate") {
		t.Errorf("second init: %v", err)
	}
}

func mustParse(t *testing.T, s string) identity.Token {
	t.Helper()
	tok, err := identity.ParseToken(s)
	if err != nil {
		t.Fatal(err)
	}
	return tok
}

type brokenStorage struct{ storage.Maker }

func (brokenStorage) Bootstrap(string, cluster.Member, []cluster.Op) error {
	return errors.New("no space left on device")
}

// An init that fails, or was killed half-way, leaves nothing that hinders the next.
func TestInitFailureLeavesNothing(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "state")
	o := enroll.InitOptions{Name: "d1", Address: "127.0.0.1:8470", StateDir: dir, Storage: brokenStorage{},
		Now: time.Now()}
	if _, err := enroll.Init(o); err == nil || !strings.Contains(err.Error(), "no space left") {
		t.Fatalf("got %v", err)
	}
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("state directory: %v", err)
	}
	// Killed while staging and after some parts were moved: no node.json, so not a member.
	for _, p := range []string{"raft/old", ".new/raft/x"} {
		if err := os.MkdirAll(filepath.Join(dir, p), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "node.key"), []byte("half"), 0o600); err != nil {
		t.Fatal(err)
	}
	o.Storage = newMemStorage()
	if _, err := enroll.Init(o); err != nil {
		t.Fatal(err)
	}
	if _, err := identity.LoadIdentity(dir); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(filepath.Join(dir, "raft/old")); err == nil {
		t.Error("the old attempt's store is still there")
	}
}

func TestLoadIdentityDamaged(t *testing.T) {
	for _, tc := range []struct {
		file, content, want string
	}{
		{"node.json", "{", "node.json: unexpected end"},
		{"node.key", "", "node.key: not a PEM private key"},
		{"roster.json", "[]", "roster.json: json: cannot unmarshal"},
		{"ca.crt", "a certificate", "is from an older clusterd"},
	} {
		dir := filepath.Join(t.TempDir(), "state")
		if _, err := enroll.Init(enroll.InitOptions{Name: "d1", Address: "127.0.0.1:8470", StateDir: dir,
			Storage: newMemStorage(),
			Now:     time.Now()}); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, tc.file), []byte(tc.content), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := identity.LoadIdentity(dir); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: got %v, want %q", tc.file, err, tc.want)
		}
		if err := identity.CheckFree(dir); err == nil {
			t.Errorf("%s: a damaged state directory counts as free", tc.file)
		}
	}
}

// init and join replace the store and the generations, so one missing file must not invite them.
func TestInitKeepsIncompleteStateDir(t *testing.T) {
	for _, file := range []string{"node.json", "node.key", "roster.json"} {
		o := enroll.InitOptions{Name: "d1", Address: "127.0.0.1:8470", Storage: newMemStorage(),
			StateDir: filepath.Join(t.TempDir(), "state"), Now: time.Now()}
		if _, err := enroll.Init(o); err != nil {
			t.Fatal(err)
		}
		data := filepath.Join(o.StateDir, "raft", "data")
		staging := filepath.Join(o.StateDir, ".new") // left by an init that was killed at its very end
		if err := errors.Join(os.WriteFile(data, nil, 0o600), os.Mkdir(staging, 0o700),
			os.Remove(filepath.Join(o.StateDir, file))); err != nil {
			t.Fatal(err)
		}
		if _, err := enroll.Init(o); err == nil || !strings.Contains(err.Error(), file) {
			t.Errorf("init without %s: got %v, want an error that names the file", file, err)
		}
		if _, err := os.Stat(data); err != nil {
			t.Errorf("init without %s deleted the store: %v", file, err)
		}
	}
}
