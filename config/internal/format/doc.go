// Package format writes configurations: in the standard layout ([Layout]), with includes in place
// ([Inline]), fully expanded ([Print]), and to and from JSON ([Statements], [FromJSON]).
package format
