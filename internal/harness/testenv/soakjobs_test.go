package testenv

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// A soakJob is the part of a line of scripts/soak-jobs that selects tests.
type soakJob struct {
	name      string
	packages  []string
	run, skip *regexp.Regexp
}

func (j soakJob) runs(pkg, test string) bool {
	return j.run.MatchString(test) && !j.skip.MatchString(test) && slices.ContainsFunc(j.packages, func(p string) bool {
		root, below := strings.CutSuffix(p, "/...")
		return pkg == root || below && strings.HasPrefix(pkg, root+"/")
	})
}

func listJobs(t *testing.T) string {
	out, err := exec.CommandContext(t.Context(), "../../../scripts/soak-jobs").Output()
	if err != nil {
		t.Fatal(err)
	}
	return string(out)
}

// soakJobs returns the jobs that run a fuzz target or the long versions of tests.
func soakJobs(t *testing.T) (jobs []soakJob) {
	seen := map[string]bool{}
	for line := range strings.Lines(listJobs(t)) {
		words := strings.Fields(strings.ReplaceAll(line, "'", ""))
		j := soakJob{name: words[0], run: regexp.MustCompile("^Test"), skip: regexp.MustCompile("^$")}
		if seen[j.name] {
			t.Errorf("two jobs are named %s", j.name)
		}
		seen[j.name] = true
		for i, word := range words {
			switch {
			case strings.HasPrefix(word, "./"):
				j.packages = append(j.packages, word[2:])
			case word == "-run":
				j.run = regexp.MustCompile(words[i+1])
			case word == "-skip":
				j.skip = regexp.MustCompile(words[i+1])
			case word == "fuzz":
				j.run = regexp.MustCompile("^" + words[i+2] + "$")
			}
		}
		if slices.Contains(words, "long") || slices.Contains(words, "sample") || slices.Contains(words, "fuzz") {
			jobs = append(jobs, j)
		}
	}
	return jobs
}

// mentions maps each function and variable of a package's tests to the names and literals in it.
type mentions map[string][]string

func (m mentions) add(name string, decl ast.Node) {
	ast.Inspect(decl, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.SelectorExpr:
			if x, ok := n.X.(*ast.Ident); ok && x.Name == "testenv" {
				m[name] = append(m[name], "testenv."+n.Sel.Name)
			}
		case *ast.Ident:
			m[name] = append(m[name], n.Name)
		case *ast.BasicLit:
			m[name] = append(m[name], n.Value)
		}
		return true
	})
}

// soakOnly returns the fuzz targets, and the tests that ask about the soak themselves or through a helper.
func (m mentions) soakOnly() (tests []string) {
	asks := map[string]bool{}
	asking := func(word string) bool {
		return asks[word] || strings.HasPrefix(word, "testenv.Soak") || word == `"`+SoakEnv+`"`
	}
	for known := -1; known != len(asks); {
		known = len(asks)
		for name, words := range m {
			// inGuest only passes the soak's settings on.
			if name != "inGuest" && slices.ContainsFunc(words, asking) {
				asks[name] = true
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(m)) {
		if strings.HasPrefix(name, "Fuzz") || strings.HasPrefix(name, "Test") && asks[name] {
			tests = append(tests, name)
		}
	}
	return tests
}

// testSources reads the tests of every package.
func testSources(t *testing.T) map[string]mentions {
	const root = "../../../"
	pkgs := map[string]mentions{}
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && slices.Contains([]string{".git", "build", "testdata"}, d.Name()) {
			return fs.SkipDir
		}
		if !strings.HasSuffix(path, "_test.go") {
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		pkg := strings.TrimPrefix(filepath.Dir(path), root)
		if pkgs[pkg] == nil {
			pkgs[pkg] = mentions{}
		}
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				pkgs[pkg].add(n.Name.Name, n)
				return false
			case *ast.ValueSpec:
				pkgs[pkg].add(n.Names[0].Name, n)
			}
			return true
		})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return pkgs
}

// The jobs of a release leave a quarter of their five hours for a slower machine.
func TestReleaseSoakFitsItsTime(t *testing.T) {
	const limit = 13500
	total := 0
	for line := range strings.Lines(listJobs(t)) {
		if strings.HasPrefix(line, "release/") {
			seconds, err := strconv.Atoi(strings.TrimSpace(line[strings.LastIndexByte(line, '#')+1:]))
			if err != nil {
				t.Errorf("this job lacks its seconds: %s", line)
			}
			total += seconds
		}
	}
	if total == 0 || total > limit {
		t.Errorf("the release jobs take %d s, and may take %d s: move some below extra/", total, limit)
	}
}

func TestSoakJobsCoverTheTests(t *testing.T) {
	Heavy(t)
	jobs, pkgs := soakJobs(t), testSources(t)
	// It asks only through the function trials.
	if !slices.Contains(pkgs["netns-tests"].soakOnly(), "TestDifferential") {
		t.Error("the search for soak tests misses TestDifferential")
	}
	idle := slices.Clone(jobs)
	for pkg, m := range pkgs {
		for _, test := range m.soakOnly() {
			if !slices.ContainsFunc(jobs, func(j soakJob) bool { return j.runs(pkg, test) }) {
				t.Errorf("no job runs the long version of %s in ./%s: add it to scripts/soak-jobs", test, pkg)
			}
		}
		for name := range m {
			if strings.HasPrefix(name, "Test") || strings.HasPrefix(name, "Fuzz") {
				idle = slices.DeleteFunc(idle, func(j soakJob) bool { return j.runs(pkg, name) })
			}
		}
	}
	for _, j := range idle {
		t.Errorf("the job %s in scripts/soak-jobs matches no test", j.name)
	}
}
