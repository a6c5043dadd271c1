package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Each case has its own directory in two fixture modules. In the release, package p holds before.
// In the current version, p holds after, and may use x, an internal package that holds moved.
// Package user, if any, is the same in both versions and imports p.
var cases = []struct {
	name, before, after, moved, user string
	want                             []string
}{
	{
		name:   "move",
		before: "type T struct{ A int }; func (*T) M(T) {}; func New() *T { return nil }; type K int; const C K = 1",
		after:  "type T = x.T; func New() *x.T { return nil }; type K = x.K; const C = x.C",
		moved:  "type T struct{ A, Added int }; func (*T) M(T) {}; type K int; const C K = 1",
		user:   "func F(map[p.K]p.T) {}",
	},
	{
		name:   "rename and merge",
		before: "type A struct{ Next *A }; type B struct{}",
		after:  "type A = x.U; type B = x.U",
		moved:  "type U struct{ Next *U }",
		user:   "func F(p.A, p.B) {}",
	},
	{
		name:   "generic",
		before: "type T[E any] struct{ A, B E }; func (T[E]) M(E) {}; var V T[int]; var W T[int]",
		after:  "type T[E any] = x.U[E]; var V x.U[int]; var W x.U[bool]",
		moved:  "type U[E any] struct{ A E }; func (U[E]) M(E) {}",
		want:   []string{"p.T.B: removed", "p.W: changed from p.T[int] to x.U[bool]"},
	},
	{
		name:   "alias removed",
		before: "type T int",
		moved:  "type T int",
		want:   []string{"p.T: removed"},
	},
	{
		name:   "fields",
		before: "type T struct{ A, B int }",
		after:  "type T = x.U",
		moved:  "type U struct{ A *U }",
		want:   []string{"p.T.A: changed from int to *T", "p.T.B: removed"},
	},
	{
		name:   "methods",
		before: "type T int; func (*T) Gone() {}; func (T) Sig(int) {}; func (T) Value() {}",
		after:  "type T = x.U",
		moved:  "type U int; func (U) Sig(bool) {}; func (*U) Value() {}",
		want:   []string{"p.(*T).Gone: removed", "p.T.Sig: changed from func(int) to func(bool)", "p.T.Value: removed"},
	},
	{
		name:   "promoted method",
		before: "type base struct{}; func (base) M() {}; type T struct{ base }",
		after:  "type T = x.U",
		moved:  "type U struct{}",
		want:   []string{"p.base.M, method set of *T: removed"},
	},
	{
		name:   "constants",
		before: "type K int; const A, B K = 1, 2",
		after:  "type K = x.Kind; const A, B = x.A, x.B",
		moved:  "type Kind int; const A Kind = 3; const B int = 2",
		want:   []string{"p.A: value changed from 1 to 3", "p.B: changed from K to int"},
	},
	{
		name:   "comparability",
		before: "type T struct{ a int }",
		after:  "type T = x.U",
		moved:  "type U struct{ a []int }",
		want:   []string{"p.T: old is comparable, new is not"},
	},
	{
		name:   "swapped types",
		before: "type A int; type B int; func F(A) {}",
		after:  "type A = x.B; type B = x.A; func F(x.A) {}",
		moved:  "type A int; type B int",
		want:   []string{"p.F: changed from func(A) to func(B)"},
	},
	{
		name:   "copy instead of alias",
		before: "type T int; func F(T) {}",
		after:  "type T x.T; func F(x.T) {}",
		moved:  "type T int",
		want:   []string{"p.F: changed from func(T) to func(x.T)"},
	},
	{
		name:   "unexported type",
		before: "type t struct{ A, B int }; func F() (_ t) { return }",
		after:  "func F() (_ x.T) { return }",
		moved:  "type T struct{ A int }",
		want:   []string{"p.t.B: removed"},
	},
	{
		name:   "open interface",
		before: "type I interface{ Open() }",
		after:  "type I = x.J",
		moved:  "type J interface{ Open(); N() }",
		user:   "type T int; func (T) Open() {}",
		want:   []string{"p.I.N: added", "user.T: no longer implements p.I"},
	},
	{
		name:   "sealed interface",
		before: "type I interface{ is() }; type A int; func (A) is() {}; type B int; func (B) is() {}",
		after:  "type I = x.I; type A = x.A; type B int; func (B) is() {}",
		moved:  "type I interface{ seal() }; type A int; func (A) seal() {}",
		want:   []string{"p.B: no longer implements I"},
	},
}

func write(t *testing.T, dir, name, text string) {
	t.Helper()
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

func TestCheck(t *testing.T) {
	release, current := t.TempDir(), t.TempDir()
	write(t, release, "go.mod", "module m\ngo 1.27\n")
	write(t, current, "go.mod", "module m\ngo 1.27\n")
	write(t, release+"/gone", "a.go", "package gone; type T int")
	write(t, release+"/internal/gone", "a.go", "package gone; type T int")
	for i, c := range cases {
		dir := fmt.Sprintf("/c%d/", i)
		if strings.Contains(c.after, "x.") {
			c.after = `import "m` + dir + `internal/x"; ` + c.after
		}
		write(t, release+dir+"p", "a.go", "package p; "+c.before)
		write(t, current+dir+"p", "a.go", "package p; "+c.after)
		write(t, current+dir+"internal/x", "a.go", "package x; "+c.moved)
		if strings.Contains(c.user, "p.") {
			c.user = `import "m` + dir + `p"; ` + c.user
		}
		write(t, release+dir+"user", "a.go", "package user; "+c.user)
		write(t, current+dir+"user", "a.go", "package user; "+c.user)
	}
	saved := filepath.Join(t.TempDir(), "v1")
	var out strings.Builder
	if err := run([]string{"save", release, saved}, &out); err != nil {
		t.Fatal(err)
	}
	if err := run([]string{"check", release, saved}, &out); err != nil || out.Len() > 0 {
		t.Fatalf("the release differs from itself: %v\n%s", err, &out)
	}
	if err := run([]string{"check", current, saved}, &out); err != nil {
		t.Fatal(err)
	}

	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	for i, c := range cases {
		dir := fmt.Sprintf("c%d/", i)
		shorten := strings.NewReplacer("m/"+dir+"internal/", "", "m/"+dir, "")
		var got []string
		lines = slices.DeleteFunc(lines, func(line string) bool {
			change, ok := strings.CutPrefix(line, "v1 "+dir)
			if ok {
				got = append(got, shorten.Replace(change))
			}
			return ok
		})
		if !slices.Equal(got, c.want) {
			t.Errorf("%s:\n got %q\nwant %q", c.name, got, c.want)
		}
	}
	if want := []string{"v1 package m/gone: removed"}; !slices.Equal(lines, want) {
		t.Errorf("other changes:\n got %q\nwant %q", lines, want)
	}

	write(t, current+"/broken", "a.go", "package broken; var V Undefined")
	if err := run([]string{"check", current, saved}, &out); err == nil {
		t.Error("a module that does not compile was accepted")
	}
}
