package main

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"quorate/internal/harness/testenv"
)

const (
	slowestShown = 25
	// failureLines bounds the output of failed tests in the report.
	failureLines = 300
)

// noise matches lines that the report leaves out: progress of go test and the logs of daemons.
var noise = regexp.MustCompile(`^\s*=== |^\s+(time=|\{"time"|20[0-9-]+T)`)

// A phase is a timed part of the whole run.
type phase struct {
	name string
	took time.Duration
}

// report prints the summary and returns whether the run passed. With strict, a skip is a failure.
func report(w io.Writer, results []*result, phases []phase, strict bool) bool {
	var passed, failed int
	var skipped, repeats, notes, names, details []string
	for _, r := range results {
		passed, failed = passed+r.passed, failed+len(r.failed)
		skipped = append(skipped, prefixed(r.path+" ", r.skipped)...)
		repeats = append(repeats, prefixed(r.path+" ", r.repeats)...)
		notes = append(notes, r.notes...)
		if r.ok() {
			continue
		}
		for _, f := range r.failed {
			names = append(names, fmt.Sprintf("--- FAIL: %s (%v)", f.test, r.job))
		}
		if len(r.failed) == 0 {
			failed++
		}
		names = append(names, fmt.Sprintf("FAIL\t%v\t(%s)", r.job, testenv.Stalled(r.stall)))
		details = append(details, r.explain()...)
	}
	section(w, "seconds     CPU  package", packageTimes(results))
	section(w, "seconds  slowest tests", slowestTests(results))
	section(w, "notes from tests:", notes)
	section(w, "skipped:", skipped)
	section(w, "measured again after a stall of the machine:", repeats)
	if len(details) > failureLines {
		details = append(details[:failureLines], "(and more)")
	}
	section(w, "output of the failures (whole log: "+logPath+"):", details)
	section(w, "failed:", names)

	var total time.Duration
	var parts []string
	for _, p := range phases {
		total += p.took
		parts = append(parts, fmt.Sprintf("%s %.0f s", p.name, p.took.Seconds()))
	}
	fmt.Fprintf(w, "\nall tests took %.0f s: %s\n", total.Seconds(), strings.Join(parts, ", "))
	forbidden := strict && len(skipped) > 0
	if forbidden {
		fmt.Fprintln(w, "in CI nothing may be skipped")
	}
	fmt.Fprintf(w, "%d measurements repeated\n%d passed, %d failed, %d skipped\n", len(repeats), passed, failed,
		len(skipped))
	return failed == 0 && !forbidden
}

func section(w io.Writer, title string, lines []string) {
	if len(lines) > 0 {
		fmt.Fprintf(w, "\n%s\n%s\n", title, strings.Join(lines, "\n"))
	}
}

func prefixed(prefix string, lines []string) (out []string) {
	for _, l := range lines {
		out = append(out, prefix+l)
	}
	return out
}

// explain returns the parts of the output that show why the command failed.
func (r *result) explain() (lines []string) {
	for _, f := range r.failed {
		lines = append(lines, excerpt(f.output, 20, 40)...)
	}
	crash := slices.IndexFunc(r.log, func(l string) bool {
		return strings.HasPrefix(l, "panic: ") || strings.HasPrefix(l, "fatal error: ") ||
			strings.Contains(l, raceWarning)
	})
	switch {
	case crash >= 0:
		lines = append(lines, excerpt(r.log[crash:], 60, 0)...)
	case len(r.failed) == 0:
		lines = append(excerpt(r.log, 0, 60), fmt.Sprintf("%v: %v", r.job, r.err))
	}
	return lines
}

// excerpt returns the first and the last lines that are not noise.
func excerpt(all []string, first, last int) (lines []string) {
	for _, l := range all {
		if !noise.MatchString(l) {
			lines = append(lines, fmt.Sprintf("%.2000s", l))
		}
	}
	if cut := len(lines) - first - last; cut > 0 {
		return slices.Replace(lines, first, first+cut, fmt.Sprintf("(%d lines)", cut))
	}
	return lines
}

func packageTimes(results []*result) (lines []string) {
	byTime := func(a, b *result) int { return cmp.Compare(b.wall, a.wall) }
	for _, r := range slices.SortedFunc(slices.Values(results), byTime) {
		if r.wall < 5*time.Second {
			break
		}
		lines = append(lines, fmt.Sprintf("%7.0f %7.0f  %v", r.wall.Seconds(), r.cpu.Seconds(), r.job))
	}
	return lines
}

func slowestTests(results []*result) (lines []string) {
	var tests []phase
	for _, r := range results {
		if len(r.notes) > 0 {
			continue // its tests wait in a queue, and its notes have their real times
		}
		for name, took := range r.elapsed {
			if took >= time.Second {
				tests = append(tests, phase{r.path + " " + name, took})
			}
		}
	}
	slices.SortFunc(tests, func(a, b phase) int { return cmp.Compare(b.took, a.took) })
	for _, t := range tests[:min(len(tests), slowestShown)] {
		lines = append(lines, fmt.Sprintf("%7.0f  %s", t.took.Seconds(), t.name))
	}
	return lines
}
