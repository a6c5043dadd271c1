// Package enroll makes a host a member, offline.
//
// Init makes a cluster on its first director: that director's key, the store with it as the only
// member, and a join token; restore.go has it begin with a backup. Join runs on every further
// director: it makes a key, asks a member named in the token, proves that its address leads to it,
// and gets the list of members. Both fill the state directory so that a crash leaves either nothing
// or all of it.
//
// A join secret replaces the token where credentials must exist before the cluster does. It cannot name
// a member's key, so the host first finds a member that proves to know the secret (secret.go).
// repeat.go recognizes an init or join that has already been done.
//
// With a join secret, both sides prove that they know it with HMACs that are bound to the TLS session,
// so a man in the middle cannot relay them. A host that poses as a member can still capture a proof and
// brute-force the secret offline.
package enroll
