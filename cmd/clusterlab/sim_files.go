package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"quorate/internal/base/userfile"
	"quorate/internal/program/console"
	"quorate/netns-tests/scenarios"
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
	b, err := userfile.Scenario.Read(name)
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
