package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
)

// basePath keeps the coverage of the base tier, which runs in a process of its own.
const basePath = "build/test-base.json"

// coverage says for each test and subtest, as "PACKAGE NAME", whether a tier has run it.
type coverage map[string]bool

// add takes the tests that the packages declare, and those that the results mention.
func (c coverage) add(pkgs []pkg, results []*result) {
	note := func(path, test string, ran bool) { c[path+" "+test] = c[path+" "+test] || ran }
	for _, p := range pkgs {
		for _, test := range p.tests {
			if !strings.HasPrefix(test, "Example") { // one without output is only compiled
				note(p.path, test, false)
			}
		}
	}
	for _, r := range results {
		for test, ran := range r.ran {
			note(r.path, test, ran)
		}
	}
}

// leftOut returns the tests that no tier has run.
func (c coverage) leftOut() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c)), func(test string) bool { return c[test] })
}

func saveBase(results []*result) error {
	c := coverage{}
	c.add(nil, results)
	text, err := json.Marshal(c)
	if err != nil {
		return err
	}
	return os.WriteFile(basePath, text, 0o644)
}

// restrict removes the tests that a selection leaves to other runs, and adds the subtests that it names.
func (c coverage) restrict(s selection) {
	for u := range s.rows {
		if _, known := c[u.String()]; u.test != "" && !known {
			c[u.String()] = false
		}
	}
	maps.DeleteFunc(c, func(key string, ran bool) bool {
		path, test, _ := strings.Cut(key, " ")
		return !ran && !s.hasTest(path, test)
	})
}

// checkCoverage fails unless every selected test is among the results, or has run in the last make test.
func checkCoverage(pkgs []pkg, results []*result, s selection) error {
	c := coverage{}
	text, err := os.ReadFile(basePath)
	if err == nil {
		err = json.Unmarshal(text, &c)
	}
	if err != nil {
		return fmt.Errorf("run make test first: %w", err)
	}
	c.add(pkgs, results)
	c.restrict(s)
	if missing := c.leftOut(); len(missing) > 0 {
		return fmt.Errorf("no tier has run these tests:\n%s", strings.Join(missing, "\n"))
	}
	fmt.Printf("with make test, %d tests and subtests have run, which is all of the shares %v\n", len(c), s.shares)
	return nil
}
