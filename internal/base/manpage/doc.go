// Package manpage documents the commands of a program: as help on a terminal, as man pages, and as
// the Markdown reference in docs/reference/cli.md.
package manpage
