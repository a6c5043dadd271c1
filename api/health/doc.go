// Package health turns what all directors report, or fail to report, into one status with a list of problems.
// It is the answer to GET /api/v1/status, and the source of every view of what is wrong.
//
//	s := health.Merge("d1", reports, time.Now())
//	fmt.Println(s.Verdict, s.Problems)
//
// Merge (status.go) is a pure function and needs no quorum. Each other file is named after a subject, and has the
// detection, severity and remedy of its problems. Problems that a single director can see, its conditions, are
// detected in that director's workers, and only merged here (conditions.go).
package health
