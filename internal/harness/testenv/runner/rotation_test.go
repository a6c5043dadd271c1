package main

import (
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// The parts of a CI run on two CPUs with warm caches.
const (
	runLimit  = 30 * time.Minute
	coreLimit = 330 * time.Second
	// fixedCost is make test, the compilation of the later tiers, the tests that are not listed, and the last lab.
	fixedCost = 600 * time.Second
)

func TestRunFitsItsTime(t *testing.T) {
	t.Chdir("../../../..")
	r, err := readRotation()
	if err != nil {
		t.Fatal(err)
	}
	if cost := r.cost(core); cost > coreLimit {
		t.Errorf("the core takes %v, and may take %v: move tests to a quarter in %s", cost, coreLimit, rotationPath)
	}
	for u, listed := range r.rows {
		if listed.share == core && listed.cost == 0 {
			t.Errorf("%v is in the core, and needs its seconds in %s", u, rotationPath)
		}
	}
	for _, q := range quarters {
		if cost := fixedCost + r.cost(core) + r.cost(q) + changedAllowance; cost > runLimit {
			t.Errorf("a run with quarter %s takes up to %v: move tests to another quarter in %s", q, cost, rotationPath)
		}
	}
	if _, err := readTurn(); err != nil {
		t.Error(err)
	}
}

// Whichever tests and subtests are listed, go test runs each in exactly one share.
func TestSharesDivideTheTests(t *testing.T) {
	testenv.Heavy(t)
	dir := t.TempDir()
	tests, source := []string{"TestA", "TestAB", "TestC"}, "package p\nimport \"testing\"\n"
	var leaves []string
	for _, test := range tests {
		source += "func " + test + `(t *testing.T) { for _, s := range []string{"x", "x.y"} { t.Run(s, func(*testing.T) {}) } }` + "\n"
		leaves = append(leaves, test+"/x", test+"/x.y")
	}
	write(t, dir, map[string]string{"go.mod": "module p\n", "p_test.go": source})
	t.Chdir(dir)
	if out, err := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-o", "p.test").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for seed := range uint64(40) {
		random, r := rand.New(rand.NewPCG(seed, 0)), rotation{rows: map[unit]row{}}
		for _, name := range slices.Concat(tests, leaves) {
			if random.IntN(2) == 0 {
				r.rows[unit{labsPath, name}] = row{share: allShares[random.IntN(len(allShares))]}
			}
		}
		ranIn := map[string][]share{}
		for _, sh := range allShares {
			s := selection{rotation: r, shares: []share{sh}}
			for _, j := range s.narrow([]job{{path: labsPath, tier: testenv.Kernel}}, []pkg{{path: labsPath, tests: tests}}) {
				out, _ := exec.CommandContext(t.Context(), "./p.test", "-test.v", "-test.run="+j.run, "-test.skip="+j.skip).Output()
				for _, leaf := range leaves {
					if strings.Contains(string(out), "--- PASS: "+leaf+" ") {
						ranIn[leaf] = append(ranIn[leaf], sh)
					}
				}
			}
		}
		for _, leaf := range leaves {
			if want := r.rowOf(r.unitOf(labsPath, leaf)).share; !slices.Equal(ranIn[leaf], []share{want}) {
				t.Errorf("%s ran in %v, want %s, with\n%v", leaf, ranIn[leaf], want, r)
			}
		}
	}
}

// A run fails if it lacks a test of its shares, or a listed subtest that no longer exists.
func TestCoverageOfShares(t *testing.T) {
	r, err := parseRotation("core 1 p TestA\ncore 1 p TestB/gone\n2 1 p TestB\nlong 1 p TestC\n2 1 p\n")
	if err != nil {
		t.Fatal(err)
	}
	c := coverage{"p TestA": false, "p TestB": true, "p TestB/x": false, "p TestC": false, "p TestD": false}
	c.restrict(selection{rotation: r, shares: []share{core, "1"}})
	if want := []string{"p TestA", "p TestB/gone"}; !slices.Equal(c.leftOut(), want) {
		t.Errorf("%v are left out, want %v", c.leftOut(), want)
	}
}

func TestMeasuredRotation(t *testing.T) {
	r, err := parseRotation("# head\ncore 9 netns-tests TestA/x\n3 9 netns-tests TestA\n4 9 agent\n1 9 vrrp\n")
	if err != nil {
		t.Fatal(err)
	}
	labs := parse([]byte(`{"Action":"attr","Test":"TestA/x/y","Key":"cost","Value":"3s"}
{"Action":"attr","Test":"TestA/z","Key":"cost","Value":"4s"}`))
	labs.job = job{path: labsPath, tier: testenv.Kernel}
	got := r.measured([]*result{labs, {job: job{path: "agent", tier: testenv.Cluster}, wall: time.Minute},
		{job: job{path: "vrrp", tier: testenv.Base}, wall: time.Minute}}, 2).String()
	if want := "# head\ncore    3 netns-tests TestA/x\n1       9 vrrp\n3       4 netns-tests TestA\n4      30 agent\n"; got != want {
		t.Errorf("got\n%s", got)
	}
	for _, bad := range []string{"5 1 p", "core p", "core x p", "core 1 p A B", "1 1 p\n2 1 p"} {
		if _, err := parseRotation(bad); err == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}

func write(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
}

// Submissions in a real repository get the quarters in turn, and the tests that they change.
func TestTurns(t *testing.T) {
	testenv.Heavy(t)
	if _, ok := testenv.Find("git"); !ok {
		testenv.Missing(t, "needs git")
	}
	script, err := os.ReadFile("../../../../scripts/turn")
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	sh := func(command string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "bash", "-ec", command)
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "GIT_CONFIG_NOSYSTEM=1", "GIT_AUTHOR_NAME=test",
			"GIT_COMMITTER_NAME=test", "EMAIL=test@example.com"}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", command, err, out)
		}
	}
	write(t, ".", map[string]string{"scripts/turn": string(script), "docs/page.md": "", "agent/testdata/x": "",
		"netns-tests/testdata/b.conf": "", "netns-tests/a_test.go": "func TestA(\nfunc TestHuge(\nfunc TestLong(\n",
		"netns-tests/b_test.go": "func TestB( testdata/b.conf\n"})
	r, err := parseRotation("4 5 netns-tests TestA\n4 999 netns-tests TestHuge\nlong 1 netns-tests TestLong\n" +
		"4 5 netns-tests TestB\n4 5 agent\n4 5 netns-tests TestManual/docs-page.md-pair\n4 5 netns-tests TestManual/docs-x.md\n")
	if err != nil {
		t.Fatal(err)
	}
	pkgs := []pkg{{path: labsPath}, {path: "agent", tests: []string{"TestX"}}}
	expect := func(want string) {
		t.Helper()
		s, err := selectTurn(io.Discard, r, pkgs)
		if got := fmt.Sprint(s.shares, s.changed); err != nil || got != want {
			t.Errorf("got %s, %v; want %s", got, err, want)
		}
	}
	const begin, commit = "git tag -f landed; scripts/turn landed; ", "git add .; git commit -qm change"
	sh("git init -q; " + commit)
	for _, q := range "12341" {
		sh(begin + commit)
		expect("[core " + string(q) + "] []")
	}
	changes := map[string]string{"netns-tests/a_test.go": "netns-tests TestA", "agent/testdata/x": "agent",
		"netns-tests/testdata/b.conf": "netns-tests TestB", "docs/page.md": "netns-tests TestManual/docs-page.md-pair"}
	for _, file := range slices.Sorted(maps.Keys(changes)) { // refused, and submitted again
		sh("git reset -q --hard landed; scripts/turn landed; echo >>" + file + "; " + commit + "; scripts/turn landed")
		expect("[core 1] [" + changes[file] + "]")
	}
	sh(fmt.Sprintf("for k in $(seq %d); do git commit -q --allow-empty -m more; done", maxSubmission+1))
	expect("[core 1 2 3 4] []")
	sh("scripts/turn landed") // the printed remedy, in a submission that is only long
	expect("[core 1] [netns-tests TestB]")
	sh("git checkout -q --orphan other; " + commit)
	expect("[core 1 2 3 4] []")
}
