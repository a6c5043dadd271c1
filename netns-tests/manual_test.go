package netnstests

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"quorate/internal/harness/manual"
	"quorate/internal/harness/testenv"
)

var (
	rewritePages = flag.Bool("rewrite-pages", false,
		"write into the pages of the manual what their commands print")
	somePages = flag.String("pages", "", "play only the pages of the manual whose path has this")
)

// notRun lists commands of the manual that TestManual does not run, each with the reason.
const notRun = "testdata/manual-not-run.txt"

// needs stands in a page whose commands need more than Linux: <!-- needs IPVS nginx -->. IPVS is
// that of a guest; machines get a web server unless there is nginx or HAProxy.
var needs = regexp.MustCompile(`(?m)^<!-- needs (.+) -->$`)

func needed(page string) []string {
	if m := needs.FindStringSubmatch(page); m != nil {
		return strings.Fields(m[1])
	}
	return nil
}

// TestManual types what the pages of the manual tell their reader to type, in order, on machines of
// its own, and compares what is printed. internal/harness/manual says how a page is written.
func TestManual(t *testing.T) {
	t.Parallel()
	for _, p := range manualPages(t, false) {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			p.play(t)
		})
	}
	for _, f := range manualFirewalls {
		if name := "docs-install.md-" + f.name; strings.Contains(name, *somePages) {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				f.openAndServe(t)
			})
		}
	}
}

// TestManualWithIPVS does so with the pages that need a kernel with IPVS.
func TestManualWithIPVS(t *testing.T) {
	t.Parallel() // TestGuestDies ends all guests of this process, also those that wait for another test
	for _, p := range manualPages(t, true) {
		t.Run(p.name, func(t *testing.T) {
			if inGuest(t, func() []string {
				return []string{rewriteEnv + "=" + fmt.Sprint(*rewritePages)}
			}) {
				p.play(t)
			}
		})
	}
}

// page is one lab of a page of the manual.
type page struct {
	name, path, text string
	steps            []manual.Step
}

func (p page) play(t *testing.T) {
	for _, program := range needed(p.text) {
		if program != "IPVS" {
			testenv.Need(t, program)
		}
	}
	new := newDesk(t, p.text, p.steps).play(p.text, p.steps)
	if new == p.text {
		return
	}
	if !*rewritePages && os.Getenv(rewriteEnv) != "true" {
		t.Errorf("%s: the outputs have changed: go test ./netns-tests -run TestManual -rewrite-pages", p.path)
		return
	}
	whole := strings.Replace(string(readFile(t, p.path)), p.text, new, 1)
	if err := os.WriteFile(p.path, []byte(whole), 0o644); err != nil {
		t.Fatal(err)
	}
}

// manualPages are the pages whose commands are to be run, with a kernel that has IPVS or without.
func manualPages(t *testing.T, ipvs bool) (out []page) {
	skip := skipped(t)
	for _, name := range []string{"README.md", "docs/*.md", "docs/*/*.md"} {
		files, err := filepath.Glob(filepath.Join("..", name))
		if err != nil {
			t.Fatal(err)
		}
		for _, path := range files {
			text := string(readFile(t, path))
			if translated(t, path, toPlay(text, skip), skip) { // it is played as the English page
				continue
			}
			for _, lab := range manual.Labs(text) {
				name := strings.ReplaceAll(filepath.Join(strings.TrimPrefix(path, "../"), lab.Name), "/", "-")
				p := page{name, path, lab.Text, toPlay(lab.Text, skip)}
				if len(p.steps) > 0 && slices.Contains(needed(lab.Text), "IPVS") == ipvs && strings.Contains(name, *somePages) {
					out = append(out, p)
				}
			}
		}
	}
	for _, s := range skip {
		if !s.met {
			t.Errorf("%s: no page has %q", notRun, s.command)
		}
	}
	return out
}

// toPlay are the commands of a page without the exceptions.
func toPlay(page string, skip []*exception) []manual.Step {
	return slices.DeleteFunc(manual.Steps(page),
		func(s manual.Step) bool { return isSkipped(skip, s.Command) })
}

// translated says whether a page has the commands and outputs of the English one, whatever stands
// around them.
func translated(t *testing.T, path string, steps []manual.Step, skip []*exception) bool {
	english := filepath.Join("../docs", filepath.Base(path))
	if _, err := os.Stat(english); err != nil || filepath.Dir(path) == filepath.Dir(english) {
		return false
	}
	return slices.EqualFunc(steps, toPlay(string(readFile(t, english)), skip), func(a, b manual.Step) bool {
		x, _, _ := strings.Cut(a.Command, " # ")
		y, _, _ := strings.Cut(b.Command, " # ")
		return a.Host == b.Host && strings.TrimSpace(x) == strings.TrimSpace(y) &&
			manual.Same(a.Output, b.Output)
	})
}

// rewriteEnv is rewritePages in a guest.
const rewriteEnv = "QUORATE_TEST_REWRITE_PAGES"

// exception is a command that is not run.
type exception struct {
	command string // or its begin
	met     bool
}

func skipped(t *testing.T) (out []*exception) {
	t.Helper()
	for line := range strings.Lines(string(readFile(t, notRun))) {
		if command, _, ok := strings.Cut(line, "  # "); ok && !strings.HasPrefix(line, "#") {
			out = append(out, &exception{command: strings.TrimSpace(command)})
		}
	}
	return out
}

// isSkipped marks the exception that holds for a command.
func isSkipped(skip []*exception, command string) bool {
	i := slices.IndexFunc(skip, func(s *exception) bool { return strings.HasPrefix(command, s.command) })
	if i >= 0 {
		skip[i].met = true
	}
	return i >= 0
}
