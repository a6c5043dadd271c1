// Package conncmd implements the commands for connections and their sync: conn, show sync and sync verify.
package conncmd
