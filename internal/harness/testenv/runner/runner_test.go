package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

func TestPlan(t *testing.T) {
	jobs, _ := plan([]pkg{
		{path: "vrrp", defers: true},
		{path: "agent/internal/peers", concurrent: true, tests: []string{"TestFlood", "TestOther"}},
		{path: "config/internal/syntax", concurrent: true, defers: true},
		{path: "configure"},
		{path: "cluster/raftstore", concurrent: true},
		{path: "node/host", concurrent: true},
		{path: "node/host/internal/fence", concurrent: true},
		{path: "netns-tests", concurrent: true, defers: true},
	}, map[string]time.Duration{"netns-tests": time.Hour})
	jobs = slices.DeleteFunc(jobs, func(j job) bool { return j.tier == testenv.Base })
	want := []job{
		{path: "netns-tests", tier: testenv.Kernel, lane: exclusive},
		{path: "vrrp", tier: testenv.Cluster},
		{path: "agent/internal/peers", tier: testenv.Cluster, lane: exclusive, timed: true, run: "^TestFlood$"},
		{path: "agent/internal/peers", tier: testenv.Cluster, race: true, skip: "^TestFlood$"},
		{path: "config/internal/syntax", tier: testenv.Cluster},
		{path: "cluster/raftstore", tier: testenv.Cluster, lane: wide, race: true},
		{path: "node/host", tier: testenv.Kernel, lane: exclusive, race: true},
		{path: "node/host/internal/fence", tier: testenv.Kernel, race: true},
	}
	if !slices.Equal(jobs, want) {
		t.Errorf("got  %#v\nwant %#v", jobs, want)
	}
}

// The plan and the rotation name only tests and packages that exist.
func TestPlanIsCurrent(t *testing.T) {
	t.Chdir("../../../..")
	pkgs, err := listPackages([]string{"./..."})
	if err != nil {
		t.Fatal(err)
	}
	if _, unused := plan(pkgs, nil); len(unused) > 0 {
		t.Errorf("timedTests lists tests that do not exist: %v", unused)
	}
	r, err := readRotation()
	if err != nil {
		t.Fatal(err)
	}
	for u := range r.rows {
		top, _, _ := strings.Cut(u.test, "/")
		declares := func(p pkg) bool { return p.path == u.path && (top == "" || slices.Contains(p.tests, top)) }
		isScript := func(j job) bool { return j.unitPath() == u.path }
		if !slices.ContainsFunc(pkgs, declares) && !slices.ContainsFunc(scripts, isScript) {
			t.Errorf("%s lists %v, which does not exist", rotationPath, u)
		}
	}
}

// The verdict and the summary, from the real output of go test.
func TestReport(t *testing.T) {
	testenv.Heavy(t)
	const source = `package p

import ("fmt"; "os"; "strings"; "testing")

	func TestPass(t *testing.T) { t.Log("not shown") }
	func TestFail(t *testing.T) { t.Run("sub", func(t *testing.T) { t.Error("two owners") }) }
	func TestSkip(t *testing.T) { t.Skip("needs nginx") }
	func TestSkipInGuest(t *testing.T) { t.Log("in the guest:\nneeds nft\n--- SKIP: TestInner (0.00s)") }
	func TestRepeat(t *testing.T) { t.Log(strings.Repeat("x", 1000), %q) }
	func TestRaceInChild(t *testing.T) { fmt.Println(%q) }
	func TestPanic(t *testing.T) { go panic("boom"); select {} }
	func TestExit(t *testing.T) { fmt.Println("last words"); os.Exit(3) }
`
	dir := t.TempDir()
	for name, text := range map[string]string{"go.mod": "module p\n",
		"p_test.go": fmt.Sprintf(source, testenv.RepeatMark+"80ms: late", raceWarning)} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	t.Chdir(dir)
	for _, c := range []struct {
		run        string
		strict, ok bool
		want       []string
	}{
		{"Pass", true, true, []string{"0 measurements repeated\n1 passed, 0 failed, 0 skipped"}},
		{"Pass|Fail", false, false, []string{"--- FAIL: TestFail/sub", "two owners", "1 passed, 2 failed"}},
		{"Skip$", false, true, []string{"needs nginx", "1 skipped"}},
		{"SkipInGuest", true, false, []string{"TestInner", "needs nft", "in CI nothing may be skipped"}},
		{"Repeat", true, true, []string{"TestRepeat: 80ms: late", "1 measurements repeated"}},
		{"RaceInChild", false, false, []string{raceWarning}},
		{"Panic", false, false, []string{"panic: boom"}},
		{"Exit", false, false, []string{"last words"}},
	} {
		j := job{path: ".", run: c.run}
		var out strings.Builder
		ok := report(&out, []*result{execute(j, j.command(time.Minute))}, nil, c.strict)
		// The output is not logged, because the real runner would find the marks in it.
		if ok != c.ok || strings.Contains(out.String(), "not shown") {
			t.Errorf("%s: passed: %v, want %v, and no output of a test that passed", c.run, ok, c.ok)
		}
		for i, want := range c.want {
			if !strings.Contains(out.String(), want) {
				t.Errorf("%s: the report lacks text %d", c.run, i)
			}
		}
	}
}
