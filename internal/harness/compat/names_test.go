package compat

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestNewNames(t *testing.T) {
	if err := CheckNames(root); err != nil {
		t.Error(err)
	}
}

func TestCheckNames(t *testing.T) {
	type files = map[string]string
	write := func(t *testing.T, dir string, tree files) {
		for name, text := range tree {
			file := filepath.Join(dir, name)
			os.MkdirAll(filepath.Dir(file), 0o755)
			if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	release := files{
		newNamesFile: "",
		"a/a.go": `package a; import ("time"; "quorate/a/internal/b")
			type Alias = b.Moved; type Delay time.Duration; type base struct{}; type private struct{}
			func Open(time.Time) map[string][]*b.Exposed`,
		"a/t.go":            `package a; type T struct{ base; p private }; type I interface{}`,
		"a/internal/b/b.go": `package b; type Moved struct{}; type Exposed struct{}; type Hidden struct{}`,
	}
	frozen := t.TempDir()
	write(t, frozen, release)
	names, err := Names(frozen)
	if err != nil {
		t.Fatal(err)
	}
	release[NamesFile(".", "1")] = strings.Join(names, "\n")

	const unlisted = "new-names.txt:\n"
	for name, tt := range map[string]struct {
		change files
		want   string // the end of the error
	}{
		"unchanged": {},
		"not public": {change: files{
			"a/x.go":            `package a; func f(); func (T) m(); func (private) M()`,
			"a/x_test.go":       `package a; func F()`,
			"a/testdata/x.go":   `package x`,
			"a/internal/b/x.go": `package b; func F(); func (Hidden) M()`,
			"cmd/x/x.go":        `package main; func F()`,
			"other/go.mod":      `module other`,
			"other/x.go":        `package other`,
		}},
		"moved": {change: files{
			"a/t.go":          `package a; import "quorate/internal/c"; type T struct{ base }; type I = c.I`,
			"internal/c/c.go": `package c; type I interface{}`,
		}},
		"package":   {files{"c/c.go": `package c`}, unlisted + "package c"},
		"top level": {files{"a/x.go": `package a; const C = 1; var V int; func F()`}, unlisted + "a.C\na.F\na.V"},
		"build tag": {files{"a/x.go": "//go:build never\n\npackage a; type X int"}, unlisted + "a.X"},
		"members": {files{"a/t.go": `package a; import "sync"; type T struct{ base; F int; sync.Mutex }
			type I interface{ M() }; func (*Delay) M()`}, unlisted + "a.Delay.M\na.I.M\na.T.F\na.T.Mutex"},
		"promoted": {files{"a/x.go": `package a; func (base) M()`}, unlisted + "a.base.M"},
		"internal": {files{"a/internal/b/x.go": `package b; func (Moved) M(); func (Exposed) M()`},
			unlisted + "a.Alias.M\na/internal/b.Exposed.M"},
		"permitted": {change: files{"a/x.go": `package a; func F()`, newNamesFile: "# why\na.F\n"}},
		"no reason": {files{"a/x.go": `package a; func F()`, newNamesFile: "# header\n\na.F\n"},
			":3: no reason is given; put a comment above: a.F"},
		"stale":    {files{newNamesFile: "# why\na.F\n"}, ":2: no longer needed; delete it: a.F"},
		"released": {files{newNamesFile: "# why\na.T\n"}, ":2: no longer needed; delete it: a.T"},
	} {
		t.Run(name, func(t *testing.T) {
			dir, tree := t.TempDir(), maps.Clone(release)
			maps.Copy(tree, tt.change)
			write(t, dir, tree)
			err := CheckNames(dir)
			if (err == nil) != (tt.want == "") || err != nil && !strings.HasSuffix(err.Error(), tt.want) {
				t.Errorf("got %v, want %q", err, tt.want)
			}
		})
	}
}
