// Command runner runs tiers of the test suite and reports the result. The Makefile calls it through
// scripts/test. docs/contributing/testing.md describes its tiers, phases and output.
//
// It never repeats a test. It fails if a test fails, if any output reports a data race, or if a test
// is skipped while CI=true.
//
// plan.go decides how each package runs, run.go starts go test and reads its output, and report.go prints the
// summary. rotation.go divides the tests into shares, turn.go chooses those of a submission, selection.go narrows the
// jobs to them, and coverage.go checks that none of their tests was left out.
package main
