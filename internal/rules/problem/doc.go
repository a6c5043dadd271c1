// Package problem is the vocabulary of diagnosis: what can be wrong (table.go), and why VIPs move (cause.go).
//
// Workers report typed facts. Package api/health turns the facts of all directors into problems, and package
// api/why turns their journals into causes. Status, alerts, the dashboard and the metrics use those
// results. Doctor and the push gate use the same codes, but also make their own checks. Text is rendered last.
package problem
