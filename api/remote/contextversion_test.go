package remote

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestContextVersion(t *testing.T) {
	const rest = `"user": "alice", "members": [{"id": "1"}]}`
	for text, want := range map[string]string{
		`{` + rest:                      "",
		`{"version": 1, ` + rest:        "",
		`{"version": 2, ` + rest:        "has format version 2, but this clusterctl supports only up to version 1",
		`{"members": {}, "version": 2}`: "has format version 2",
		`{"version": 0, ` + rest:        "invalid format version 0",
		`{"version": "1", ` + rest:      "is not a file written by clusterctl user add",
		`{"version": 1}`:                "the user name or the list of directors is missing",
	} {
		path := filepath.Join(t.TempDir(), "lab.context")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := LoadContext(path)
		if want != "" {
			if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), path) {
				t.Errorf("%s: %v, want %q", text, err, want)
			}
			continue
		}
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		if err := c.Save(path); err != nil {
			t.Fatal(err)
		}
		if saved, err := os.ReadFile(path); err != nil || !strings.Contains(string(saved), `"version": 1,`) {
			t.Errorf("saved: %s, %v", saved, err)
		}
	}
}
