package scenario

import (
	"errors"
	"reflect"
	"strings"
	"testing"
	"unicode/utf16"
)

// savedAs are the ways in which editors save a text.
func savedAs() map[string]func(string) string {
	crlf := func(s string) string { return strings.ReplaceAll(s, "\n", "\r\n") }
	wide := func(first, second int) func(string) string {
		return func(s string) string {
			var b []byte
			for _, u := range utf16.Encode([]rune("\ufeff" + crlf(s))) {
				b = append(b, byte(u>>first), byte(u>>second))
			}
			return string(b)
		}
	}
	return map[string]func(string) string{
		"LF": func(s string) string { return s }, "CRLF": crlf,
		"BOM":      func(s string) string { return "\ufeff" + s },
		"BOM+CRLF": func(s string) string { return "\ufeff" + crlf(s) },
		"UTF-16LE": wide(0, 8), "UTF-16BE": wide(8, 0),
		"UTF-16LE, no BOM": func(s string) string { return wide(0, 8)(s)[2:] },
		"UTF-16BE, no BOM": func(s string) string { return wide(8, 0)(s)[2:] },
		"CR":               func(s string) string { return strings.ReplaceAll(s, "\n", "\r") },
	}
}

func TestEncodings(t *testing.T) {
	const text = "# why\nworld \\\n  nodes=(d1)\n----\n\nconf d1\na {\n}\n----\n----\nx→y\n\nz\n----\n----\n"
	want, err := Parse("f", text)
	if err != nil {
		t.Fatal(err)
	}
	for name, save := range savedAs() {
		if got, err := Parse("f", save(text)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v; want %+v", name, got, err, want)
		}
	}
}

func TestUpdate(t *testing.T) {
	for _, tt := range []struct{ before, output, after string }{
		{"run 1s\n----\nold\n\n# kept\nmark\n----\nok\n", "a→b\nc\n", "run 1s\n----\na→b\nc\n\n# kept\nmark\n----\nok\n"},
		{"run 1s \n---- \nold \n# kept\n \nmark\n----\t\n", "new\n", "run 1s \n---- \nnew\n# kept\n \nmark\n----\t\n"},
		{"run 1s\n----\nold", "new\n", "run 1s\n----\nnew\n"},
		{"run 1s\n----\nold\n", "a\n\nb\n", "run 1s\n----\n----\na\n\nb\n----\n----\n"},
		{"run 1s\n----\n----\na\n\nb\n----\n----\nmark\n----\n", "new\n", "run 1s\n----\nnew\n\nmark\n----\n"},
		{"run 1s\n----\n----\na\n\nb\n----\n----\n", "new\n", "run 1s\n----\nnew\n"},
	} {
		for name, save := range savedAs() {
			got, err := Update("f", save(tt.before), map[int]string{1: tt.output})
			if err != nil || got != save(tt.after) {
				t.Errorf("%s: %q became %q, %v; want %q", name, tt.before, got, err, save(tt.after))
			}
		}
	}
}

func TestUpdateRefusesNewViolations(t *testing.T) {
	const s1, s4 = "+1.000    S1 VIOLATED: two owners\n", "+1.000    S4 VIOLATED: an advert\n"
	for _, tt := range []struct {
		recorded, output string
		refused          bool
	}{
		{"ok\n", s1, true},
		{s1, s4, true},
		{s1, s1 + s1, true},
		{s1, "+2.000    S1 VIOLATED: two owners\n", false},
		{s1, "ok\n", false},
		{"S1 exclusive: VIOLATED 1 times\n", "S1 exclusive: VIOLATED 2 times\n", true},
		{"L1 10.0.0.1 from c1: ok\n", "L1 10.0.0.1 from c1: VIOLATED: no owner\n", true},
	} {
		_, err := Update("f", "run 1s\n----\n"+tt.recorded, map[int]string{1: tt.output})
		if (err != nil) != tt.refused {
			t.Errorf("%q replaced by %q: %v", tt.recorded, tt.output, err)
		}
	}
}

// A backend that has only the methods of Backend skips the verbs that came later.
func TestBackendWithoutExtensions(t *testing.T) {
	for _, line := range []string{"port-pause d1 1s", "host-pause for=1s d1", "addr-flush d1 1s",
		"arp-cache c1 1h", "expect never-worse"} {
		step, err := new(Language).Read(line, "")
		if err != nil {
			t.Fatal(err)
		}
		var cannot *CannotError
		if _, err := step.Do(struct{ Backend }{}); !errors.As(err, &cannot) {
			t.Errorf("%s: got %v, want a CannotError", line, err)
		}
	}
}

// Whatever the file and the output are, an update keeps every line that is a step or a comment, and
// adds no step.
func FuzzUpdate(f *testing.F) {
	for text := range misplaced {
		f.Add(text, "new\n")
	}
	for _, output := range []string{"new\n", "new", "a\n\nb\n", "----\n", "\n----\n----\nheal\n"} {
		f.Add("run 1s\n----\nold\n# why\n\ncheck\n----\nold\n", output)
	}
	var lang Language
	f.Fuzz(func(t *testing.T, text, output string) {
		before, err := Parse("f", text)
		if err != nil {
			return
		}
		updated, err := Update("f", text, map[int]string{before.Directives[0].Line: output})
		if err != nil {
			return
		}
		if after, err := Parse("f", updated); err != nil || render(after.Directives) != render(before.Directives) {
			t.Fatalf("%q became %q: %v", text, updated, err)
		}
		text, _ = decode(text)
		updated, _ = decode(updated)
		for line := range strings.Lines(text) {
			if line = clean(line); (isComment(line) || lang.isStep(line)) && !strings.Contains(clean(updated), line) {
				t.Errorf("%q became %q, without %q", text, updated, line)
			}
		}
	})
}

func TestUpdateKeepsNotesInOutput(t *testing.T) {
	got, err := Update("f", "run 1s\n----\nold #my note\n", map[int]string{1: "new\n"})
	if err == nil || !strings.HasPrefix(err.Error(), "f:3: ") {
		t.Errorf("got %q, %v; want an error for line 3", got, err)
	}
}
