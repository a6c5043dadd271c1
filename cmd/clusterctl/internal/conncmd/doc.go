// Package conncmd implements the commands for connections and their sync: conn, sync status and sync verify.
package conncmd
