// Package dropin has the conventions that clusterd follows when it is started under the name keepalived:
// its files, its process names and the environment of its scripts. docs/keepalived.md describes them for users.
//
// The supervisor calls Adopt once. Every process that it starts then finds the same Daemon in Current.
package dropin
