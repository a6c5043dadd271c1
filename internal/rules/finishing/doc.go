// Package finishing tells users what a planned move does to the TCP connections of programs on a director:
// which ones it would break, and how many the former owner still has. Package stranded makes the decisions.
package finishing
