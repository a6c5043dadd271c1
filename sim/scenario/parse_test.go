package scenario

import (
	"strings"
	"testing"
)

// misplaced maps files with a step in the wrong place to the start of their error.
var misplaced = map[string]string{
	"run 1s\n----\ncheck\n----\n":                                 `f:3: the step "check" would never run`,
	"run 1s\n----\nok\n\texpect\towner=d1\n----\nok\n":            `f:4: the step "expect owner=d1"`,
	"run 1s\n----\nok\n# why\ncheck\n----\n":                      `f:5: the step "check"`,
	"run 1s\n----\nexpect owner=d1":                               `f:3: the step "expect owner=d1"`,
	"run 1s\n----\nExpect onwer=d1\n":                             `f:3: the step "Expect onwer=d1"`,
	"run 1s\n----\nexpct owner=d1\n----\n":                        `f:4: "----" is inside the expected output`,
	"run 1s\n----\nexpct owner=d1\n---\n":                         `f:4: "---" is inside the expected output`,
	"run 1s\n----\nconf d1\na {\n\n}\n----\n":                     `f:3: the step "conf d1"`,
	"run 1s\n----\n----\n\ncheck\n----\n----\n":                   `f:5: the step "check"`,
	"world nodes=d1\n----\n\nshow state\n----\nserver rs1 down\n": `f:6: the step "server rs1 down"`,
	"push\na {\n}\n\ncheck\n----\n":                               `f:1: "push" is not followed by a "----" line`,
	"run 1s\n---\n\ncheck\n----\n":                                `f:2: "---" is not a separator`,
	"run 1s\n——\n":                                                `f:2: "——" is not a separator`,
}

func TestMisplacedSteps(t *testing.T) {
	for text, want := range misplaced {
		for name, save := range savedAs() {
			if _, err := Parse("f", save(text)); err == nil || !strings.HasPrefix(err.Error(), want) {
				t.Errorf("%s: %q: got %v, want %s", name, text, err, want)
			}
		}
	}
	if _, err := Parse("f", "run 1s\n----\nok\rcheck\r----\n"); err == nil {
		t.Error("mixed line ends hide a step")
	}
}

func TestWhiteSpace(t *testing.T) {
	const output = "+1.000    d1  up\n"
	const text = "crash d1 @10.0.0.100 # why\n----\n" + output + "\nshow state\n----\n----\na\n\nb\n----\n----\n"
	for name, saved := range map[string]string{
		"trailing space":   strings.ReplaceAll(text, "\n", " \n"),
		"trailing tab":     strings.ReplaceAll(text, "\n", "\t\r\n"),
		"indented":         strings.ReplaceAll(text, "\n", "\n    "),
		"converted twice":  strings.ReplaceAll(text, "\n", "\r\r\n"),
		"tabs":             strings.NewReplacer("    ", "\t", " ", "\t").Replace(text),
		"no-break spaces":  strings.ReplaceAll(text, " ", "\u00a0"),
		"joined files":     strings.ReplaceAll(text, "show", "\ufeffshow"),
		"no final newline": strings.TrimSpace(text),
	} {
		f, err := Parse("f", saved)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if d := f.Directives; len(d) != 2 || d[0].Text != "crash d1 @10.0.0.100 # why" || !d[0].Accepts(output) ||
			d[0].Accepts("ok\n") || d[1].Text != "show state" || d[1].Expected != "a\n\nb\n" {
			t.Errorf("%s: got %+v", name, d)
		}
	}
}

func TestHostNamedLikeAVerb(t *testing.T) {
	const text = "world nodes=d1 real=(server)\n----\n\nshow state\n----\nserver up\n"
	outputs := map[int]string{4: "server down\n"}
	if _, err := Update("f", text, outputs); err != nil {
		t.Error(err)
	}
	if got, err := Update("f", text+"server server hang\n", outputs); err == nil {
		t.Errorf("a step was deleted:\n%s", got)
	}
}
