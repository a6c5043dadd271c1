// Package takeover builds the table of takeover timings that status, check and push --plan print.
package takeover
