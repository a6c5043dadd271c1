package host

import "quorate/internal/control"

// Standalone identifies a clusterd that runs without a cluster.
type Standalone = control.Standalone

const (
	// AskPath is the URL path at which a standalone clusterd accepts queries.
	AskPath = control.AskPath
	// LockName is the file in the run directory that a running clusterd keeps locked.
	LockName = control.LockName
)

// NoteAlone returns the content of this process's lock file.
func NoteAlone(file, stateDir string) []byte { return control.LockContent(file, stateDir) }

// ReadNote parses the lock file in runDir. It returns zero values if no clusterd is running.
func ReadNote(runDir string) (pid int, file, stateDir string) { return control.ReadLock(runDir) }
