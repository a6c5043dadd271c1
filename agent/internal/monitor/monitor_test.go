package monitor

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"quorate/agent/identity"
	"quorate/agent/internal/local"
	"quorate/internal/harness/testenv"
)

func TestDamagedKeyHasOneRejoinProcedure(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"node.json": `{"id": "1", "name": "d1", "address": "10.0.0.1:8377"}`,
		"node.key":  "damaged",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Mkdir(local.RaftDir(dir), 0o700); err != nil {
		t.Fatal(err)
	}
	m := Monitor{Self: local.New(&identity.Identity{ID: 1, Name: "d1", Dir: dir}, nil, nil)}
	c := m.checkDisk()
	if !strings.Contains(c.Text, "damaged") || strings.Contains(c.Text, "clusterctl") {
		t.Errorf("the text should give only the problem: %s", c.Text)
	}
	if !regexp.MustCompile(`stop clusterd; mv .*member remove d1.*clusterctl join`).MatchString(c.Todo) {
		t.Errorf("want stop, move, remove and join, in this order: %s", c.Todo)
	}
}

func TestLackOfDescriptorsIsNoDamage(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "node.json"), []byte(`{"id": "1"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(local.RaftDir(dir), 0o700); err != nil {
		t.Fatal(err)
	}
	m := Monitor{Self: local.New(&identity.Identity{ID: 1, Name: "d1", Dir: dir}, nil, nil)}
	testenv.WithoutDescriptors(t, func() {
		if c := m.checkDisk(); !strings.Contains(c.Todo, "prlimit") || strings.Contains(c.Todo, "join") {
			t.Errorf("%s: %s", c.Text, c.Todo)
		}
	})
}
