// Package replica is one member of a raft group as a machine: what raft decides, what is applied,
// who belongs to the group, and who gets which answer. It has no disk, no network, no clock and no
// goroutine. Package raftstore drives it on a director, package sim in virtual time.
//
// What the members agree on is a cluster.StateMachine that Config.Machine makes: for the store it
// is cluster.Keyspace.
//
//	r, err := replica.New(now, cfg, state)   from what the disk held
//	r.Step(now, event)                       Tick, Received, Propose, Change, Read, Saved, …
//	for _, a := range r.Ready() { … }        Save, Keep, Send, Answer, Applied, …, Stop
//	at, ok := r.Deadline()                   when the next Tick is wanted
//
// # Order
//
// What depends on a Save is returned only after Saved, see save.go. So no message promises what is
// not on disk, and no Answer comes before the command is on a majority of disks and on this one,
// and applied here. The driver goes on with Step and Ready while the disk works: heartbeats and
// reads do not wait for it, and a leader's entries reach the others while it saves them itself.
//
// # Requests
//
// A Propose waits (held) until there is a leader that was heard lately, is handed to raft (open),
// and is answered when what it says is applied. A Read asks the leader for its commit index, which
// a majority confirms, and is answered once that is applied. Reads that come meanwhile share the
// next question.
//
// # Members
//
// Roster is the member list, changed by the log only (applyConfChange). A new member begins as a
// learner; the leader makes it a voter once it has caught up and there are not maxVoters yet
// (maintainMembers). One that is removed ends with ErrRemoved, and finds no majority that does not
// know it: see removal.go.
//
// # Messages of others
//
// raft trusts members, this package does not: inbound.go has what each type of message is checked
// for. One that is refused never reaches raft; Status.Refused names the sender and the reason while
// it lasts. A log entry that cannot be applied is skipped by all members alike. The state machine
// says what the entries may hold. reelection.go brings back a member whose term is later than the
// leader's.
//
// # Disks that go back
//
// raft relies on disks that keep what was synced. restored.go notices a leader's message that shows
// otherwise, as when a virtual machine went back to a snapshot, says what to do, and does not
// follow that leader.
//
// # Chance
//
// raft draws its election time-outs from crypto/rand and offers no other way. So raft is not told
// that time passes while it does not lead (TickQuiesced), and the replica calls the election
// itself, after one to two election time-outs as raft would, or at once if the leader's process has
// ended: see election.go. Config.Jitter is the only chance there is; equal inputs and jitter give
// equal actions.
package replica
