// Package memberkey handles the Ed25519 keys of members and users, and the TLS certificates that
// carry them. A peer is identified by its key alone: there is no certificate authority.
package memberkey
