package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// Every test file belongs to a job of some tier, and the Makefile and the workflow run every tier. Whether
// each test then really runs is checked at the end of make test-all.
func TestTiersLeaveNothingOut(t *testing.T) {
	t.Chdir("../../../..")
	read := func(path string) string {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	pkgs, err := listPackages([]string{"./..."})
	if err != nil {
		t.Fatal(err)
	}
	jobs, _ := plan(pkgs, nil)
	scripted := read("scripts/planted")
	err = filepath.WalkDir(".", func(path string, _ os.DirEntry, err error) error {
		if path == "build" || filepath.Base(path) == "testdata" {
			return filepath.SkipDir
		}
		if err != nil || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		dir, text := filepath.Dir(path), read(path)
		at := slices.IndexFunc(pkgs, func(p pkg) bool { return p.path == dir })
		for _, m := range testFunc.FindAllStringSubmatch(text, -1) {
			listed := at >= 0 && slices.Contains(pkgs[at].tests, m[1])
			if !listed && m[1] != "TestMain" && (at >= 0 || !strings.Contains(scripted, dir)) {
				t.Errorf("%s: go test ./... does not build %s, and no script runs it", path, m[1])
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range pkgs {
		var base, later int
		var run, skip string
		for _, j := range jobs {
			switch {
			case j.path != p.path:
			case j.tier == testenv.Base && j.run+j.skip == "":
				base++
			case slices.Contains(allTiers, j.tier):
				later, run, skip = later+1, run+j.run, skip+j.skip
			}
		}
		if base != 1 || p.defers && later == 0 || run != skip {
			t.Errorf("%s: %d base and %d later jobs, which skip %q and run %q", p.path, base, later, skip, run)
		}
	}
	var rest []string
	for _, tier := range allTiers[1:] {
		rest = append(rest, string(tier))
		if !strings.Contains(read(".github/workflows/test.yml"), "make test-"+string(tier)) {
			t.Errorf("the workflow has no job for the tier %s", tier)
		}
	}
	if want := "-tier " + strings.Join(rest, ",") + " -complete"; !strings.Contains(read("Makefile"), want) {
		t.Errorf("the Makefile does not run scripts/test %s", want)
	}
}

// A test that every tier leaves to another one is found in the real output of go test.
func TestLeftOut(t *testing.T) {
	testenv.Heavy(t)
	pkgs := []pkg{{path: "testdata/tiers", tests: []string{"TestPlain", "TestFiltered"}}}
	c := coverage{}
	for _, step := range []struct {
		tier testenv.Tier
		want string
	}{
		{testenv.Base, "TestFiltered TestHeavy/slow TestSlow"},
		{testenv.Kernel, "TestFiltered TestHeavy/slow"},
	} {
		j := job{path: pkgs[0].path, tier: step.tier, skip: "Filtered"}
		r := execute(j, j.command(time.Minute))
		c.add(pkgs, []*result{r})
		got := strings.ReplaceAll(strings.Join(c.leftOut(), " "), j.path+" ", "")
		if !r.ok() || len(r.skipped) > 0 || got != step.want {
			t.Errorf("after %s: %q are left out, want %q; %d skips, error %v", step.tier, got, step.want,
				len(r.skipped), r.err)
		}
	}
}
