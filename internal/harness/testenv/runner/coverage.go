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

// checkCoverage fails unless every test is among the results, has run in the last make test, or is long.
func checkCoverage(pkgs []pkg, results []*result, long []longTest) error {
	c := coverage{}
	text, err := os.ReadFile(basePath)
	if err == nil {
		err = json.Unmarshal(text, &c)
	}
	if err != nil {
		return fmt.Errorf("run make test first: %w", err)
	}
	c.add(pkgs, results)
	c.excuse(long)
	if missing := c.leftOut(); len(missing) > 0 {
		return fmt.Errorf("no tier has run these tests:\n%s", strings.Join(missing, "\n"))
	}
	fmt.Printf("the tiers together cover %d tests and subtests: all but the %d in %s\n", len(c), len(long), longPath)
	return nil
}
