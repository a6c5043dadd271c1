// Package auth identifies callers and decides what they may do. A Gate tracks the connections on
// the cluster port and matches them to members. An Authenticator gives each API request a caller
// and a role, from a TLS key, the credentials of the control socket or a dashboard ticket, and
// manages the users.
package auth
