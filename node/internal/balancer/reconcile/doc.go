// Package reconcile keeps the kernel's IPVS table equal to a desired table. It knows nothing about
// health checks or configuration files.
//
// A [Reconciler] plans against a model of the kernel's table, so the cost of a change does not depend
// on the size of the table. It reads the real table at start, every 30 s, after a failure, and when
// the kernel's service count, which it polls about once a second (count.go), is not the expected one.
// Operations that the kernel rejects are retried with backoff (rejected.go). A checkpoint tells the
// next worker which services were installed (checkpoint.go).
package reconcile
