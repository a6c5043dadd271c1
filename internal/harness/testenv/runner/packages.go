package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var (
	concurrency = regexp.MustCompile(`(?m)^\s*go [[:alpha:](]|\.Go\(|AfterFunc\(|"sync(/atomic)?"`)
	testFunc    = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Example)\w*)\(`)
	// helperImport matches testenv, and the helper packages that call it, such as hosttest.
	helperImport = regexp.MustCompile(`"quorate/(internal/harness/testenv\S*|\S+test)"`)
)

// listPackages returns the packages that match the patterns and have tests.
func listPackages(patterns []string) ([]pkg, error) {
	list := exec.Command("go", append([]string{"list", "-json=ImportPath,Dir,GoFiles,TestGoFiles,XTestGoFiles"},
		patterns...)...)
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	var pkgs []pkg
	for d := json.NewDecoder(bytes.NewReader(out)); d.More(); {
		var l struct {
			ImportPath, Dir                    string
			GoFiles, TestGoFiles, XTestGoFiles []string
		}
		if err := d.Decode(&l); err != nil {
			return nil, fmt.Errorf("go list: %w", err)
		}
		code, err1 := concat(l.Dir, l.GoFiles)
		tests, err2 := concat(l.Dir, slices.Concat(l.TestGoFiles, l.XTestGoFiles))
		if err := errors.Join(err1, err2); err != nil {
			return nil, err
		}
		p := pkg{concurrent: concurrency.Match(code), defers: helperImport.Match(tests)}
		_, p.path, _ = strings.Cut(l.ImportPath, "/")
		p.tests = declaredTests(tests)
		pkgs = append(pkgs, p)
	}
	// A facade is concurrent if its parts are, and its tests are the ones that combine them.
	for i := range pkgs {
		pkgs[i].concurrent = pkgs[i].concurrent || slices.ContainsFunc(pkgs, func(part pkg) bool {
			return part.concurrent && matches(pkgs[i].path+"/internal/...", part.path)
		})
	}
	return slices.DeleteFunc(pkgs, func(p pkg) bool { return len(p.tests) == 0 }), nil
}

func declaredTests(source []byte) (names []string) {
	for _, m := range testFunc.FindAllSubmatch(source, -1) {
		if name := string(m[1]); name != "TestMain" {
			names = append(names, name)
		}
	}
	return names
}

func concat(dir string, names []string) (text []byte, err error) {
	for _, name := range names {
		b, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			return nil, err
		}
		text = append(text, b...)
	}
	return text, nil
}
