// Package servercmd implements the realserver command, which runs on hosts without a clusterd.
package servercmd
