package scenario

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

// library returns the text of every built-in scenario by name.
func library(t *testing.T) map[string]string {
	t.Helper()
	paths, err := filepath.Glob("../../netns-tests/scenarios/*.txt")
	if err != nil {
		t.Fatal(err)
	}
	texts := map[string]string{}
	for _, p := range paths {
		b, err := os.ReadFile(p)
		if err != nil {
			t.Fatal(err)
		}
		texts[filepath.Base(p)] = string(b)
	}
	return texts
}

// TestRead prints what directives say: the arguments as a backend gets them, and the sentence; or
// the error. Each golden file opens with what it proves.
func TestRead(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		var lang Language
		datadriven.RunTest(t, path, func(_ *testing.T, d *datadriven.TestData) string {
			var b strings.Builder
			for line := range strings.Lines(d.Input) {
				line, input, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " << ")
				s, err := lang.Read(line, input)
				if err != nil {
					fmt.Fprintf(&b, "%s\n    %s\n", line, strings.ReplaceAll(err.Error(), "\n", "\n    "))
					continue
				}
				fmt.Fprintf(&b, "%s\n    %s\n", line, strings.TrimPrefix(fmt.Sprintf("%T%+v", s.Args, s.Args),
					"scenario."))
				if said := s.Sentence(); said != "" {
					fmt.Fprintf(&b, "    %s\n", said)
				}
			}
			return b.String()
		})
	})
}

func TestParse(t *testing.T) {
	sc, err := Parse("x.txt", "# Proves something.\n# Really.\n\nworld nodes=(d1) \\\n   seed=1\n----\nok\n\n# aside\nconf d1\na {\n}\n\nb\n----\n----\none\n\ntwo\n----\n----\n\nrun 1s\n----\n")
	if err != nil {
		t.Fatal(err)
	}
	if sc.Comment != "Proves something.\nReally.\n" || len(sc.Directives) != 3 {
		t.Fatalf("%+v", sc)
	}
	want := []Directive{
		{Line: 4, Text: "world nodes=(d1)  seed=1", Expected: "ok\n"},
		{Line: 10, Text: "conf d1", Input: "a {\n}\n\nb", Expected: "one\n\ntwo\n"},
		{Line: 23, Text: "run 1s"},
	}
	for i, d := range sc.Directives {
		d.raw, d.inputAt, d.outputFrom, d.outputTo = "", 0, 0, 0
		if d != want[i] {
			t.Errorf("directive %d\n got %+v\nwant %+v", i, d, want[i])
		}
	}
	for text, want := range map[string]string{
		"":                           "x.txt: no verbs",
		"# only a comment":           "x.txt: no verbs",
		"----\nok":                   `x.txt:1: "----" has no verb before it`,
		"\nworld nodes=(d1)\nrun 1s": `x.txt:2: "world nodes=(d1)" is not followed by a "----" line`,
		"run 1s\n----\n----\nno end": `x.txt:3: this block of expected output is not closed: end it with ` +
			`two "----" lines`,
		"run 1s\n----\nok\n\nrun 2s\n": `x.txt:5: "run 2s" is not followed`,
	} {
		if _, err := Parse("x.txt", text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}

// Every verb is in the golden files, and used by at least one scenario.
func TestEveryVerbIsUsed(t *testing.T) {
	golden, err := os.ReadFile("testdata/verbs.txt")
	if err != nil {
		t.Fatal(err)
	}
	texts := library(t)
	for _, v := range new(Language).verbs() {
		name := v.about().name
		if !strings.Contains(string(golden), "\n"+name) {
			t.Errorf("testdata/verbs.txt has no %s", name)
		}
		used := false
		for _, text := range texts {
			used = used || strings.Contains(text, "\n"+name+" ") || strings.Contains(text, "\n"+name+"\n")
		}
		if !used && name != "recover" && name != "respawn" { // random scenarios have these
			t.Errorf("no scenario uses %s", name)
		}
	}
}

// The manual names every verb, and each directive in it is one that can be played. Several verbs
// between two backquotes are a list.
func TestManual(t *testing.T) {
	manual, err := os.ReadFile("../../docs/reference/scenarios.md")
	if err != nil {
		t.Fatal(err)
	}
	var lang Language
	lang.verbs()
	isVerb := func(word string) bool { return lang.byName[word] != nil }
	named := map[string]bool{}
	for i, text := range strings.Split(string(manual), "`") {
		words := strings.Fields(text)
		if i%2 == 0 || len(words) == 0 || !isVerb(words[0]) {
			continue
		}
		if !slices.ContainsFunc(words, func(w string) bool { return !isVerb(w) }) {
			for _, w := range words {
				named[w] = true
			}
			continue
		}
		named[words[0]] = true
		if _, err := lang.Read(text, ""); err != nil {
			t.Errorf("%s: %v", text, err)
		}
	}
	for _, v := range lang.table {
		if name := v.about().name; !named[name] {
			t.Errorf("docs/reference/scenarios.md does not name %s", name)
		}
	}
}

// Every built-in scenario can be told.
func TestExplain(t *testing.T) {
	for name, text := range library(t) {
		f, err := Parse(name, text)
		if err != nil {
			t.Fatal(err)
		}
		story, err := Explain(f)
		if err != nil || !strings.HasPrefix(story, f.Comment[:20]) ||
			!strings.HasSuffix(story, "The end.\n") {
			t.Errorf("%s: %v\n%s", name, err, story)
		}
	}
}

// Every built-in scenario says what it proves and which incidents it stands for.
func TestLibraryIsExplained(t *testing.T) {
	texts := library(t)
	if len(texts) < 60 {
		t.Errorf("only %d scenarios", len(texts))
	}
	for name, text := range texts {
		sc, err := Parse(name, text)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(sc.Comment, "Expected result:") {
			t.Errorf("%s does not say what it proves", name)
		}
		if !strings.Contains(sc.Comment, "Related incidents:") {
			t.Errorf("%s does not say which incidents it stands for", name)
		}
		claims := 0
		for _, d := range sc.Directives {
			if strings.HasPrefix(d.Text, "expect") || strings.HasPrefix(d.Text, "check") {
				claims++
			}
		}
		if claims == 0 {
			t.Errorf("%s claims nothing", name)
		}
	}
}
