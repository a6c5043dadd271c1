// Package rehearsal plays what can happen to directors that run an operator's own configuration.
//
//	plan, err := rehearsal.For(files, nodes, false)
//	for _, c := range plan.Cases { … play c.Text …; c.Judge(session.Timeline(), failed) }
//
// rehearsal.go reads the files, network.go makes the world that they speak of, cases.go writes a
// scenario for each failure, and verdict.go says what came of it. [Compare] does that with the
// configuration that runs and with the next one, and says what the step between them moves.
//
// The directors form a cluster only in simulations that involve fast takeover or lost adverts. In
// all others, they run standalone.
package rehearsal
