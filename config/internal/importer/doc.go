// Package importer implements clusterctl import, which merges the keepalived configurations of several
// directors into one file that means what they ran.
//
// keepalived skips what it does not understand, so a file that quorate rejects may have run for years.
// scan.go reads a file, and process.go nests its blocks as keepalived 2.2.7 does. ignored.go and partial.go
// find the lines that it ignores or only partly uses, from the diag.Reaction of each finding. usable.go
// gives the rest to the daemon, and vital.go says which lines must not go unnoticed. merge.go combines the
// directors, and layout.go writes the result with the original comments and layout. fold.go saves memory
// in large files. edit.go and patch.go bring later edits of a director's own file into the merged one.
package importer
