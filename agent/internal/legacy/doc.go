// Package legacy converts a state directory that release 506b534 wrote.
//
// In that release the member list had no keys. Members trusted a certificate authority (CA) whose
// private key was in the store. Today the member list is the only source of trust.
//
// Each director converts its own directory, offline. It derives a provisional key for every member
// from the CA key and the member's ID, so all directors arrive at the same member list without
// talking to each other. The raft log keeps its indexes, terms and revisions. To raft, a converted
// director is therefore a member that was partitioned for a while, and directors may be converted
// in any order and at any time. Certificates are never read, so their end dates do not matter.
//
// The director then generates a random key and signs it with its provisional key. This is an
// ordinary key replacement (identity.Identity.Rekey): once the cluster has committed it, the
// provisional key is rejected. Until then, anyone who has the CA key can pose as that member, as
// they could in 506b534. No scheme can avoid this, because the others know nothing else about a
// member that has not been converted.
//
// The old files stay in STATE/506b534 until no member has a provisional key.
//
//	convert.go   the steps on disk
//	store.go     the conversion of the raft snapshot and log
//	upgrade.go   provisional keys, and the end of the upgrade
package legacy
