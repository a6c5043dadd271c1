package importer_test

import (
	"slices"
	"strings"
	"testing"

	"quorate/config"
)

// importLine imports a TCP_CHECK with one line. It returns the result and the line that is in effect.
func importLine(t *testing.T, line string) (text, used string, ds config.Diagnostics) {
	t.Helper()
	conf := "virtual_server 192.0.2.1 80 {\nlb_algo rr\nlb_kind DR\nprotocol TCP\nreal_server 192.0.2.2 80 {\n" +
		"TCP_CHECK {\n" + line + "\n}\n}\n}\n"
	text, ds = config.Merge("all", []string{"d1"}, map[string]string{"d1": "k"}, func(string) config.Source { return config.Files{"k": conf} })
	if ds.HasErrors() {
		t.Fatal(ds.Text(nil))
	}
	for l := range strings.Lines(text) {
		if l = strings.TrimSpace(l); strings.HasPrefix(l, strings.Fields(line)[0]) {
			used = l
		}
	}
	return text, used, ds
}

func TestImportCorrectsTimes(t *testing.T) {
	for _, c := range []struct {
		line, want string
		corrected  bool
	}{
		{"delay_loop 6;", "delay_loop 6", true},
		{"delay_loop 6s", "delay_loop 6", true},
		{"delay_loop 6sec;", "delay_loop 6", true},
		{"delay_loop 2m", "delay_loop 120", true},
		{"delay_loop 1.5;", "delay_loop 1.5", true},
		{"connect_timeout 500ms", "connect_timeout 0.5", true},
		{"delay_loop 1,5", "", true},
		{"delay_loop 6x", "", true},
		{"delay_loop x", "", false},
		{"warmup 0;", "warmup 0", false},
		{"delay_loop 1.2345678", "delay_loop 1.234568", false},
		{"delay_loop 0.000006", "delay_loop 0.000006", false},
	} {
		_, used, ds := importLine(t, c.line)
		corrected := slices.ContainsFunc(ds, func(d config.Diagnostic) bool {
			return d.Code == config.TimeCorrected && d.Severity == config.Warning && d.Line == 7
		})
		if used != c.want || corrected != c.corrected {
			t.Errorf("%s: got %q, corrected %t; want %q, %t", c.line, used, corrected, c.want, c.corrected)
		}
	}
}

// The quotes that make a semicolon part of a name survive a second import.
func TestImportKeepsSemicolonInName(t *testing.T) {
	const want = `bind_if "eth7;"`
	for _, line := range []string{"bind_if eth7;", want} {
		if _, used, _ := importLine(t, line); used != want {
			t.Errorf("%s: got %q", line, used)
		}
	}
}

func TestImportSuggestsSpelling(t *testing.T) {
	_, _, ds := importLine(t, "conect_timeout 3")
	if text := ds.Text(nil); !strings.Contains(text, "did you mean connect_timeout?") {
		t.Errorf("no suggestion in:\n%s", text)
	}
}
