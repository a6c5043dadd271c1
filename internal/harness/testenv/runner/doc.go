// Command runner runs tiers of the test suite and reports the result. The Makefile calls it through
// scripts/test. docs/contributing/testing.md describes its tiers, phases and output.
//
// It never repeats a test. It fails if a test fails, if any output reports a data race, or if a test
// is skipped while CI=true.
//
// plan.go decides how each package runs, run.go starts go test and reads its output, report.go
// prints the summary, long.go leaves tests to the soak, and coverage.go checks that no others are left out.
package main
