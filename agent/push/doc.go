// Package push carries a push out: it drives the machine of one, cluster/rollout, asks the
// directors and the store what that wants to know, and tells the pusher.
//
// base.go refuses a push that would undo what others have pushed meanwhile. peers.go compares
// unicast_peer with the addresses that the members have, and notes in the generation for whom it is
// made: others must not elect with it (Generation.MadeFor). unreached.go finds an owner that lives
// and did not get it. trial.go compares what the directors say before and after, and keeper.go ends
// trials that the leader hears nothing more of. edit.go pushes changes that are made on the director.
//
// To read first: Director.Begin, then push.act.
package push
