package main

import (
	"slices"
	"strings"

	"quorate/internal/harness/testenv"
)

// A selection is the part of the rotation that a run has. The base tier always runs in full.
type selection struct {
	rotation
	shares  []share
	changed []unit // they run whatever their share
}

func (s selection) has(u unit) bool {
	return slices.Contains(s.shares, s.rowOf(u).share) || slices.Contains(s.changed, u)
}

func (s selection) hasTest(path, test string) bool { return s.has(s.unitOf(path, test)) }

// narrow returns the jobs that have selected tests, and makes them run only those.
func (s selection) narrow(jobs []job, pkgs []pkg) (kept []job) {
	for _, j := range jobs {
		switch at := slices.IndexFunc(pkgs, func(p pkg) bool { return p.path == j.path }); {
		case j.tier == testenv.Base, j.script && s.has(unit{path: j.unitPath()}):
			kept = append(kept, j)
		case !j.script:
			if narrowed, hasTests := s.narrowJob(j, pkgs[at].tests); hasTests {
				kept = append(kept, narrowed)
			}
		}
	}
	return kept
}

func (s selection) narrowJob(j job, tests []string) (narrowed job, hasTests bool) {
	var run, skip []string
	whole := true
	for _, test := range tests {
		selected, subtests := s.hasTest(j.path, test), s.subtestUnits(j.path, test)
		whole = whole && selected
		if selected {
			run = append(run, exactly(test))
		} else if j.timed {
			skip = append(skip, exactly(test))
		}
		for _, u := range subtests {
			if s.has(u) && !selected {
				run = append(run, exactly(u.test))
			} else if !s.has(u) && selected {
				skip = append(skip, exactly(u.test))
			}
		}
	}
	if !whole && !j.timed {
		j.run = strings.Join(run, "|")
	}
	j.skip = strings.Trim(j.skip+"|"+strings.Join(skip, "|"), "|")
	return j, len(run) > 0
}
