// Package configs serves the requests about configurations: checking one against this host, pushing
// it, and reading the history. Package push runs the push itself.
package configs
