// Command runner runs every test of the module once and reports the result. It is what make test
// calls, through scripts/test. docs/testing.md describes its phases and its output.
//
// It never repeats a test. It fails if a test fails, if any output reports a data race, or if a test
// is skipped while CI=true.
//
// plan.go decides how each package runs, run.go starts go test and reads its output, and report.go
// prints the summary.
package main
