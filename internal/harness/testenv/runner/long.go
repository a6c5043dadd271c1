package main

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"quorate/internal/harness/testenv"
)

// longPath lists the tests that are left to the soak. scripts/soak-jobs makes a job of each.
const longPath = "scripts/long-tests"

type longTest struct {
	path string // of its package
	name string // of a test, or a path to a subtest
}

func readLongTests() (tests []longTest, err error) {
	text, err := os.ReadFile(longPath)
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(text)) {
		switch f := strings.Fields(line); {
		case len(f) == 0 || f[0][0] == '#':
		case len(f) == 2:
			tests = append(tests, longTest{f[0], f[1]})
		default:
			return nil, fmt.Errorf("%s: %q: want a package and a test", longPath, strings.TrimSpace(line))
		}
	}
	return tests, nil
}

// leaveOut makes the jobs after the base tier skip the tests.
func leaveOut(jobs []job, tests []longTest) []job {
	jobs = slices.Clone(jobs)
	for k := range jobs {
		for _, t := range tests {
			if j := &jobs[k]; j.path == t.path && j.tier != testenv.Base {
				j.skip = strings.TrimPrefix(j.skip+"|"+exactly(t.name), "|")
			}
		}
	}
	return jobs
}

// excuse removes the tests and their subtests, because the soak covers them.
func (c coverage) excuse(tests []longTest) {
	for key := range c {
		if slices.ContainsFunc(tests, func(t longTest) bool { return strings.HasPrefix(key+"/", t.path+" "+t.name+"/") }) {
			delete(c, key)
		}
	}
}
