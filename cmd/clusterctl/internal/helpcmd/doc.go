// Package helpcmd implements the commands that describe the programs: version and man.
package helpcmd
