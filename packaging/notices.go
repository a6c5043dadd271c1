package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// dependency is a module that is linked into a program.
type dependency struct {
	path, version string
	texts         []string // licences and notices, as they want to be passed on
}

// dependencies are those of all programs.
func (r *release) dependencies() (all []dependency, err error) {
	const format = "{{with .Module}}{{if not .Main}}{{.Path}}\t{{.Version}}\t{{.Dir}}{{end}}{{end}}"
	list, err := r.run([]string{"GOOS=linux"}, "go", "list", "-deps", "-f", format, "./cmd/...")
	if err != nil {
		return nil, err
	}
	lines := strings.Split(strings.TrimSpace(list), "\n")
	slices.Sort(lines)
	for _, line := range slices.Compact(lines) {
		f := strings.Split(line, "\t")
		if len(f) != 3 {
			continue
		}
		d := dependency{path: f[0], version: f[1]}
		names, err := os.ReadDir(f[2])
		if err != nil {
			return nil, err
		}
		for _, n := range names {
			upper := strings.ToUpper(n.Name())
			is := strings.HasPrefix(upper, "LICEN") || strings.HasPrefix(upper, "COPYING") ||
				strings.HasPrefix(upper, "NOTICE")
			if !is || n.IsDir() || strings.HasSuffix(upper, ".GO") {
				continue
			}
			text, err := os.ReadFile(filepath.Join(f[2], n.Name()))
			if err != nil {
				return nil, err
			}
			d.texts = append(d.texts, strings.TrimSpace(string(text)))
		}
		if len(d.texts) == 0 {
			return nil, fmt.Errorf("%s has no licence, so it cannot be redistributed", d.path)
		}
		all = append(all, d)
	}
	return all, nil
}

// notices is the copyright file: ours, and what the authors of linked modules want to be passed on.
func (r *release) notices() ([]byte, error) {
	all, err := r.dependencies()
	if err != nil {
		return nil, err
	}
	for _, s := range scripts {
		text, err := os.ReadFile(filepath.Join(r.root, s.file+".LICENSE"))
		if err != nil {
			return nil, err
		}
		all = append(all, dependency{s.name, s.version, []string{strings.TrimSpace(string(text))}})
	}
	var b bytes.Buffer
	fmt.Fprintf(&b, "quorate is licensed under the Apache License, Version 2.0. On Debian systems its text is in\n"+
		"/usr/share/common-licenses/Apache-2.0.\n\nCopyright the authors of quorate.\n\n"+
		"Its programs contain the Go standard library, and the Go modules and JavaScript libraries below.\n")
	var texts []string
	of := map[string][]string{}
	for _, d := range all {
		for _, t := range d.texts {
			if of[t] == nil {
				texts = append(texts, t)
			}
			of[t] = append(of[t], d.path+" "+d.version)
		}
	}
	for _, t := range texts {
		fmt.Fprintf(&b, "\n%s\n%s\n\n%s\n", strings.Repeat("-", 78), strings.Join(of[t], "\n"), t)
	}
	return b.Bytes(), nil
}
