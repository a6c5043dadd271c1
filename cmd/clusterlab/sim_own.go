package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"quorate/api"
	"quorate/config"
	"quorate/internal/program/console"
	"quorate/node/host/conffile"
	"quorate/sim"
	"quorate/sim/rehearsal"
	"quorate/sim/report"
)

// besideSource reads files relative to a directory.
type besideSource struct{ dir string }

func (b besideSource) path(p string) string {
	if filepath.IsAbs(p) {
		return p
	}
	return filepath.Join(b.dir, p)
}

func (b besideSource) ReadFile(p string) ([]byte, error) {
	return conffile.Source{}.ReadFile(b.path(p))
}

func (b besideSource) Glob(pattern string) ([]string, error) { return filepath.Glob(b.path(pattern)) }

// ownFiles reads --conf FILE, or --conf d1=FILE for each director.
func ownFiles(confs []string) ([]rehearsal.File, error) {
	var files []rehearsal.File
	for _, text := range confs {
		node, path, named := strings.Cut(text, "=")
		if _, err := os.Stat(text); !named || err == nil { // a file may have such a name
			node, path = "", text
		}
		if _, err := os.Stat(path); err != nil {
			return nil, err
		}
		f := rehearsal.File{Node: node, Path: filepath.Base(path),
			Source: &config.Recorder{Source: besideSource{filepath.Dir(path)}}} // a pipe can be read only once
		if f.Node == "" && len(confs) > 1 {
			f.Node = routerID(f)
		}
		files = append(files, f)
	}
	for i, f := range files {
		if len(files) > 1 && (f.Node == "" ||
			slices.ContainsFunc(files[:i], func(g rehearsal.File) bool { return g.Node == f.Node })) {
			return nil, console.Usagef("--conf %s: with several files, name the director of each: --conf d1=FILE --conf d2=FILE", confs[i])
		}
	}
	return files, nil
}

// routerID is what a file calls its director.
func routerID(f rehearsal.File) string {
	c, _ := config.Parse(f.Path, f.Source, config.Options{})
	if name := c.Global.RouterID.V; !strings.ContainsAny(name, " \t@^{}()#!\"=,/>") {
		return name
	}
	return ""
}

// ownCases makes scenarios for the operator's own files, all or those named.
func (c *cli) ownCases(o *simOptions, args []string) ([]scenarioFile, error) {
	own, err := ownFiles(o.conf)
	if err != nil {
		return nil, err
	}
	names, _, err := nodePrograms(*o)
	if err != nil {
		return nil, err
	}
	plan, err := rehearsal.For(own, names, false)
	if err != nil {
		return nil, c.confError(err, own)
	}
	o.head = plan.Head
	var files []scenarioFile
	var all []string
	for _, k := range plan.Cases {
		all = append(all, k.Name)
		if len(args) == 0 || slices.Contains(args, k.Name) {
			files = append(files, scenarioFile{name: k.Name, path: k.Name + ".txt", text: k.Text, own: &k})
		}
	}
	for _, a := range args {
		if !slices.Contains(all, a) {
			return nil, console.Usagef("unknown failure case %q for --conf: choose "+
				"from %s", a, strings.Join(all, ", "))
		}
	}
	return files, nil
}

// confError prints the diagnostics of an invalid file. Any other error of a rehearsal is a usage error.
func (c *cli) confError(err error, files []rehearsal.File) error {
	var bad *sim.ConfError
	if !errors.As(err, &bad) {
		return console.Usagef("%v", err)
	}
	i := max(0, slices.IndexFunc(files, func(f rehearsal.File) bool { return f.Node == bad.Node }))
	_ = config.Diagnostics(bad.Diagnostics).Format(c.Err, files[i].Source) // the terminal may be gone
	return console.ExitCode(api.CodeInvalid.ExitCode())
}

// ownResult evaluates a case of --conf for every VIP. It adds the verdict to the picture, whose other
// claims all hold when a VIP stays where it should not.
func ownResult(f scenarioFile, r report.Result, t *sim.Timeline, failed error) report.Result {
	if r.Result != report.Skip {
		found := f.own.Judge(*t, failed)
		r.Result, r.Reason = report.Outcome(found.Result), found.Said
	}
	t.Comment = r.Reason
	t.Expects = append(t.Expects, sim.Verdict{At: t.End, Text: r.Scenario, OK: r.Result != report.Fail, Said: r.Reason})
	return r
}

// ownSummary prints the verdict, a line per case, and what to do next.
func (c *cli) ownSummary(o simOptions, results []report.Result) {
	by := map[report.Outcome][]string{}
	for _, r := range results {
		by[r.Result] = append(by[r.Result], r.Scenario)
	}
	name := strings.Join(o.conf, " and ")
	verdict := fmt.Sprintf("%d of %d cases pass", len(by[report.Pass]), len(results))
	if n := len(by[report.Warn]); n > 0 {
		verdict += fmt.Sprintf(", %d more with a warning", n)
	}
	if n := len(by[report.Skip]); n > 0 {
		verdict += fmt.Sprintf(", %d not tested", n)
	}
	if wrong := by[report.Fail]; len(wrong) > 0 {
		verdict = fmt.Sprintf("%d FAILED (%s); %s", len(wrong), strings.Join(wrong, ", "), verdict)
	}
	console.Say(c.Out, "%s: %s\n", name, verdict)
	for _, h := range o.head {
		console.Say(c.Out, "  %s\n", console.Clean(h))
	}
	console.Say(c.Out, "\n")
	marks := map[report.Outcome]string{report.Pass: "PASS", report.Fail: "FAIL", report.Warn: "WARN",
		report.Skip: "UNTESTED"}
	width := 0
	for _, r := range results {
		width = max(width, min(len(r.Scenario), 20))
	}
	indent := strings.Repeat(" ", 11+width)
	for i := 0; i < len(results); i++ {
		r := results[i]
		names := r.Scenario
		for r.Result == report.Skip && i+1 < len(results) && results[i+1].Result == report.Skip &&
			results[i+1].Reason == r.Reason {
			i++
			names += ", " + results[i].Scenario
		}
		line := fmt.Sprintf("%-10s %-*s", marks[r.Result], width, names)
		if len(names) > width {
			console.Say(c.Out, "%s\n", line)
			line = indent
		}
		console.Hanging(c.Out, line+" ", console.Clean(r.Reason))
	}
	if wrong := by[report.Fail]; len(wrong) > 0 && len(results) > 1 {
		first := wrong[0]
		args := []string{"clusterctl", "sim", "run"}
		for _, file := range o.conf {
			args = append(args, "--conf", file)
		}
		console.Say(c.Out, "\nTo see the events and a timeline, run:\n  %s\n",
			shellescape.QuoteCommand(append(args, first, "--html", first+".html")))
	}
}
