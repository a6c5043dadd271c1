// Package metrics answers GET /metrics for Prometheus.
//
// [Exporter] gathers what a director knows at that moment, which waits for nobody but the checker
// worker, and for that one not long. [View] is all that was gathered; what it amounts to is a pure
// translation of it: families.go lists the names, and docs/reference/metrics.md has them from there.
//
// A director tells of itself alone, so that all of them are scraped. What only several can know
// together, whether an instance has two owners, they tell each other once a second ([Owners]).
package metrics
