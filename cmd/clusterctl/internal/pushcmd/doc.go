// Package pushcmd implements the commands that create and list generations: push, edit, confirm, rollback,
// history and vrid.
package pushcmd
