package control

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// AskPath is the URL path at which a standalone clusterd accepts a POST of a [Question].
const AskPath = "/ask"

// Standalone identifies a clusterd that runs without a cluster. Its checker worker listens on the
// control socket, and answers any request that is not a [Question] with status 421 and this body.
type Standalone struct {
	Node string `json:"node"` // host name
	PID  int    `json:"pid"`
	File string `json:"file"`
}

// JournalDir is where, in the run directory, a standalone clusterd keeps its event journal.
const JournalDir = "api"

// LockName is the file in the run directory that a running clusterd keeps locked.
const LockName = "clusterd.lock"

// LockContent returns the content of this process's lock file: the PID, the configuration file if
// it runs standalone, and on a second line the state directory.
func LockContent(file, stateDir string) []byte {
	return fmt.Appendf(nil, "%d %s\n%s\n", os.Getpid(), file, stateDir)
}

// ReadLock parses the lock file in runDir. It returns zero values if the file is unreadable (only
// root may read it) or its process is gone. It does not test the lock, because taking the lock even
// briefly could keep a clusterd from starting.
func ReadLock(runDir string) (pid int, file, stateDir string) {
	b, err := os.ReadFile(filepath.Join(runDir, LockName))
	if err != nil {
		return 0, "", ""
	}
	line, stateDir, _ := strings.Cut(string(b), "\n")
	first, file, _ := strings.Cut(line, " ")
	if pid, err = strconv.Atoi(first); err != nil || pid <= 0 || !running(pid) {
		return 0, "", ""
	}
	return pid, file, strings.TrimSuffix(stateDir, "\n")
}

func running(pid int) bool {
	p, err := os.FindProcess(pid)
	if err != nil {
		return false
	}
	defer func() { _ = p.Release() }()
	return p.Signal(syscall.Signal(0)) == nil
}
