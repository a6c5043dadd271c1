// Package diagcmd implements the diagnostic commands: doctor, debug, probe, genhash and notify test.
package diagcmd
