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
//
// # Costs that grow with the file
//
//   - The whole file is compressed once. Each director receives, hashes and saves it, and each worker
//     decompresses it.
//   - Each worker hashes every virtual_server block to find out which blocks have changed, and walks the
//     list of services.
//   - clusterctl push also reads and sends the whole file.
//   - Even an unchanged service is parsed again if it contains $, ~, @ or an include, or if its closing
//     brace is not in column 1.
//   - The cluster worker frees its caches five minutes after a change, so the next change parses the whole
//     file.
package push
