//go:build planted

package planted

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"quorate/sim"
	"quorate/sim/scenario"
	"quorate/sim/swarm"
)

const root = "../.."

// within is the number of seeds in which each bug must be found.
const within = 2000

// What shows a bug once shows it each time, until the scenarios or the machines change.
var rewrite = flag.Bool("rewrite", false, "record in bugs.txt the seeds that had to be searched for")

// bug is a replacement in one file.
type bug struct {
	name, file, what string
	old, new         []string
	line             int
	seed             int    // one that finds it; 0 if none is recorded
	mode             string // the flag of "sim swarm" that selects the search; "" for the default one
}

// generators are the searches, by mode.
var generators = map[string]func(uint64) string{
	"": swarm.Random, "differential": swarm.Differential, "leases": swarm.Leases, "bgp": swarm.BGP,
}

// search returns the arguments that run the bug's search over a range of seeds.
func (b bug) search(first, seeds int) []string {
	args := []string{"sim", "swarm", "--corpus=false", "--sample=0", "--seed", fmt.Sprint(first),
		"--seeds", fmt.Sprint(seeds)}
	if b.mode != "" {
		args = append(args, "--"+b.mode)
	}
	return args
}

// read parses bugs.txt.
func read(t *testing.T) (list []bug) {
	t.Helper()
	b, err := os.ReadFile("bugs.txt")
	if err != nil {
		t.Fatal(err)
	}
	for n, line := range strings.Split(string(b), "\n") {
		switch {
		case line == "" || strings.HasPrefix(line, "#"):
		case strings.HasPrefix(line, "bug "):
			head, what, ok := strings.Cut(line, ": ")
			words := strings.Fields(head)
			if !ok || len(words) != 3 && len(words) != 4 {
				t.Fatalf("bugs.txt:%d: want bug NAME FILE [[MODE/]SEED]: what is wrong", n+1)
			}
			b := bug{name: words[1], file: words[2], what: what, line: n + 1}
			if len(words) == 4 {
				mode, seed := path.Split(words[3])
				b.mode = strings.TrimSuffix(mode, "/")
				if b.seed, err = strconv.Atoi(seed); err != nil || generators[b.mode] == nil {
					t.Fatalf("bugs.txt:%d: invalid mode or seed %q", n+1, words[3])
				}
			}
			list = append(list, b)
		case strings.HasPrefix(line, "- ") && len(list) > 0:
			l := &list[len(list)-1]
			l.old = append(l.old, line[2:])
		case strings.HasPrefix(line, "+ ") && len(list) > 0:
			l := &list[len(list)-1]
			l.new = append(l.new, line[2:])
		default:
			t.Fatalf("bugs.txt:%d: %q", n+1, line)
		}
	}
	return list
}

// plant writes the changed sources and returns the overlay's path.
func plant(t *testing.T, list []bug) string {
	t.Helper()
	dir := t.TempDir()
	replace := map[string]string{}
	sources := map[string]string{}
	abs, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range list {
		if len(b.old) == 0 {
			continue // part of another one
		}
		text, ok := sources[b.file]
		if !ok {
			src, err := os.ReadFile(filepath.Join(root, b.file))
			if err != nil {
				t.Fatal(err)
			}
			text = string(src)
		}
		// The first line may be a part of one, anything else is whole lines.
		old := strings.Join(b.old, "\n")
		if n := strings.Count(text, old); n != 1 {
			t.Fatalf("bugs.txt:%d: %s has the text of %s %d times, want once: the source has changed, bugs.txt must follow\n%s", b.line, b.file, b.name, n, old)
		}
		sources[b.file] = strings.Replace(text, old, strings.Join(b.new, "\n"), 1)
	}
	for file, text := range sources {
		path := filepath.Join(dir, strings.ReplaceAll(file, "/", "_"))
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		replace[filepath.Join(abs, file)] = path
	}
	for file := range sources {
		pkg := filepath.Dir(file)
		path := filepath.Join(dir, strings.ReplaceAll(pkg, "/", "_")+"_planted.go")
		text := fmt.Sprintf("package %s\n\nimport \"os\"\n\nvar plantedBug = os.Getenv(\"QUORATE_PLANTED\")\n\nfunc planted(name string) bool { return name == plantedBug }\n", filepath.Base(pkg))
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		replace[filepath.Join(abs, pkg, "zz_planted.go")] = path
	}
	overlay := filepath.Join(dir, "overlay.json")
	b, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(overlay, b, 0o644); err != nil {
		t.Fatal(err)
	}
	return overlay
}

// TestEveryBugIsFound is the proof that the search would notice.
func TestEveryBugIsFound(t *testing.T) {
	list := read(t)
	bin := filepath.Join(t.TempDir(), "clusterlab")
	build := exec.Command("go", "build", "-overlay", plant(t, list), "-o", bin, "./cmd/clusterlab")
	build.Dir = root
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	search := func(t *testing.T, bug *bug, on bool, first, seeds int) (out string, found bool, seed int) {
		cmd := exec.Command(bin, append(bug.search(first, seeds), "-o", "json")...)
		cmd.Env = os.Environ()
		if on {
			cmd.Env = append(cmd.Env, "QUORATE_PLANTED="+bug.name)
		}
		b, err := cmd.CombinedOutput()
		var r struct {
			Seed   int    `json:"seed"`
			Result string `json:"result"`
			Reason string `json:"reason"`
		}
		if jerr := json.Unmarshal(b, &r); jerr != nil {
			t.Fatalf("%s: %v, %v\n%s", bug.name, err, jerr, b)
		}
		if r.Result == "fail" && strings.HasPrefix(r.Reason, "never") {
			return r.Reason, false, 0
		}
		return r.Reason, r.Result == "fail", r.Seed
	}
	var done []string
	for k := range list {
		b := &list[k]
		if slices.Contains(done, b.name) {
			continue
		}
		done = append(done, b.name)
		t.Run(b.name, func(t *testing.T) {
			var out string
			found, seed := false, 0
			if b.seed > 0 && b.seed <= within {
				out, found, seed = search(t, b, true, b.seed, 1)
			}
			if !found {
				out, found, seed = search(t, b, true, 1, within)
				t.Log("a search: to save it, run this test with -rewrite")
			}
			if !found {
				t.Fatalf("%d seeds did not show: %s", within, b.what)
			}
			t.Logf("found by seed %d: %s", seed, out)
			if out, found, _ := search(t, b, false, seed, 1); found {
				t.Errorf("so it is without the bug: %s", out)
			}
			b.seed = seed
			// QUORATE_CORPUS=DIR keeps what shows it.
			if dir := os.Getenv("QUORATE_CORPUS"); dir != "" {
				keep(t, bin, dir, *b, seed)
			}
		})
	}
	if *rewrite {
		note(t, list)
	}
	if len(done) < 12 {
		t.Errorf("only %d bugs", len(done))
	}
}

// note writes the seeds into bugs.txt.
func note(t *testing.T, list []bug) {
	text, err := os.ReadFile("bugs.txt")
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(string(text), "\n")
	for _, b := range list {
		if b.seed > 0 {
			lines[b.line-1] = fmt.Sprintf("bug %s %s %s: %s", b.name, b.file,
				path.Join(b.mode, strconv.Itoa(b.seed)), b.what)
		}
	}
	if err := os.WriteFile("bugs.txt", []byte(strings.Join(lines, "\n")), 0o644); err != nil {
		t.Fatal(err)
	}
}

// keep writes the scenario that shows a bug, cut down, for package corpus.
func keep(t *testing.T, bin, dir string, b bug, seed int) {
	out := t.TempDir()
	cmd := exec.Command(bin, append(b.search(seed, 1), "--out", out)...)
	cmd.Env = append(os.Environ(), "QUORATE_PLANTED="+b.name)
	said, _ := cmd.CombinedOutput() // it fails, that is the point
	text, err := os.ReadFile(filepath.Join(out, fmt.Sprintf("seed-%d.txt", seed)))
	if err != nil {
		t.Fatalf("%v\n%s", err, said)
	}
	_, body, _ := strings.Cut(string(text), "\nworld ")
	if !holds("world " + body) {
		// cut down too far: it fails for another reason as well
		_, body, _ = strings.Cut(generators[b.mode](uint64(seed)), "\nworld ")
	}
	head := fmt.Sprintf("# Shows the planted bug %s: %s.\n# Seed %d, cut down.\n", b.name, b.what, seed)
	if err := os.WriteFile(filepath.Join(dir, b.name+".txt"), []byte(head+"world "+body), 0o644); err != nil {
		t.Fatal(err)
	}
}

// holds plays a scenario with the machines as they are.
func holds(text string) bool {
	sc, err := scenario.Parse("kept", text)
	if err == nil {
		_, err = new(sim.Session).Play(sc, nil)
	}
	return err == nil
}
