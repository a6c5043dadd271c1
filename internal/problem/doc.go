// Package problem is the vocabulary of diagnosis: what can be wrong (table.go), and why VIPs move (cause.go).
//
// Workers report typed facts. Package api/health turns the facts of all directors into problems, and package
// api/why turns their journals into causes. Status, doctor, alerts, the push gate, the dashboard and the metrics
// use those results. Text is rendered last, and only package internal/released reads any.
package problem
