package metrics

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

// TestDocument: docs/reference/metrics.md has every metric, as the code has it.
func TestDocument(t *testing.T) {
	const path = "../../docs/reference/metrics.md"
	const begin, end = "-rewrite -->\n", "<!-- end -->"
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, found := strings.Cut(string(b), begin)
	_, after, ended := strings.Cut(rest, end)
	if !found || !ended {
		t.Fatalf("%s has no place for the metrics", path)
	}
	golden(t, path, before+begin+table(own)+end+after)
}

func table(list []family) string {
	var b strings.Builder
	b.WriteString("| metric | labels | |\n|---|---|---|\n")
	for _, f := range list {
		fmt.Fprintf(&b, "| `%s` | %s | %s |\n", f.name, strings.Join(strings.Fields(f.labels), ", "), f.help)
	}
	return b.String()
}

// TestNamesAreThere: alerts and dashboard ask for no metric that is not there.
func TestNamesAreThere(t *testing.T) {
	for _, path := range []string{"../../deploy/prometheus/quorate.rules.yml",
		"../../deploy/grafana/quorate.json"} {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range regexp.MustCompile(`quorate_[a-z_]+`).FindAllString(string(b), -1) {
			if _, there := described[name]; !there {
				t.Errorf("%s: there is no %s", path, name)
			}
		}
	}
}
