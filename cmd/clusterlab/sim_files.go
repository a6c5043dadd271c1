package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"quorate/api"
	"quorate/internal/console"
	"quorate/netns-tests/scenarios"
	"quorate/sim/report"
	"quorate/sim/scenario"
)

// target is the file for one scenario's picture.
func target(to, name, ext string, of int) string {
	if isDir(to) || of > 1 {
		return filepath.Join(to, name+ext)
	}
	return to
}

// checkTarget makes the directory that several pictures need.
func checkTarget(to string, of int) error {
	if to == "" || of == 1 || isDir(to) {
		return nil
	}
	if _, err := os.Stat(to); err == nil {
		return console.Usagef("%s is a file; give a directory instead, because each of the %d scenarios "+
			"writes its own file", to, of)
	}
	return os.MkdirAll(to, 0o755)
}

func isDir(path string) bool {
	st, err := os.Stat(path)
	return err == nil && st.IsDir()
}

// simFiles finds the scenarios that the arguments name.
func (c *cli) simFiles(o *simOptions, args []string) ([]scenarioFile, error) {
	if len(o.conf) > 0 {
		return c.ownCases(o, args)
	}
	if len(args) == 0 {
		return nil, console.Usagef("expected at least one FILE, a name from clusterctl sim list, or \"all\"")
	}
	var files []scenarioFile
	for _, a := range args {
		if a == "all" {
			all, err := builtIn()
			if err != nil {
				return nil, err
			}
			files = append(files, all...)
			continue
		}
		f, err := findScenario(a)
		if err != nil {
			return nil, err
		}
		files = append(files, f)
	}
	return files, nil
}

// findScenario reads a file, or the built-in scenario of that name.
func findScenario(name string) (scenarioFile, error) {
	short := strings.TrimSuffix(filepath.Base(name), ".txt")
	b, err := os.ReadFile(name)
	if err == nil {
		return scenarioFile{name: short, path: name, text: string(b), onDisk: true}, nil
	}
	if !errors.Is(err, fs.ErrNotExist) || strings.ContainsRune(name, filepath.Separator) {
		return scenarioFile{}, err
	}
	b, err = scenarios.FS.ReadFile(short + ".txt")
	if err != nil {
		return scenarioFile{},
			console.Usagef("%s: no such file, and no built-in scenario of that name: see clusterctl sim list", name)
	}
	return scenarioFile{name: short, path: short + ".txt", text: string(b)}, nil
}

func builtIn() ([]scenarioFile, error) {
	names, err := fs.Glob(scenarios.FS, "*.txt")
	if err != nil {
		return nil, err
	}
	var files []scenarioFile
	for _, n := range names {
		b, err := scenarios.FS.ReadFile(n)
		if err != nil {
			return nil, err
		}
		files = append(files, scenarioFile{name: strings.TrimSuffix(n, ".txt"), path: n, text: string(b)})
	}
	return files, nil
}

// checkUpdate refuses --update for a run whose output is not compared with a user's file.
func checkUpdate(o simOptions, files []scenarioFile) error {
	if !o.update {
		return nil
	}
	if o.backend != "sim" || o.seedSet || len(o.nodes) > 0 || len(o.conf) > 0 {
		return console.Usagef("--update cannot be combined with --backend, --seed, --node or --conf")
	}
	for _, f := range files {
		if !f.onDisk {
			return console.Usagef("--update: %s is a built-in scenario; give the path of a file", f.name)
		}
	}
	return nil
}

// simUpdate writes the output of the differing steps into the scenario's file, and returns the
// result that the run has with the updated file.
func (c *cli) simUpdate(run *simRunner, r report.Result) (report.Result, error) {
	outputs := map[int]string{}
	for _, m := range run.differing {
		outputs[m.Directive.Line] = m.Got
	}
	text, refused := scenario.Update(run.f.path, run.f.text, outputs)
	if refused != nil {
		r.Reason = "not updated: " + refused.Error()
	} else {
		if err := console.ReplaceFile(run.f.path, text); err != nil {
			return r, err
		}
		console.Say(c.Err, "%s: updated the expected output of %s\n", console.Clean(run.f.path),
			api.Plural(len(outputs), "step"))
		r.Result, r.Reason = report.Pass, ""
	}
	return r, nil
}
