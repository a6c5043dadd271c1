package dropin

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"quorate/internal/base/durable"
	"quorate/internal/base/nowait"
)

// FollowsName is a file in a member's state directory. It holds the path of a PID file, and means that the
// director may own VIPs only while that process, named keepalived, runs. So stopping keepalived releases the VIPs
// although the daemon runs in clusterd.service.
const FollowsName = "follows-keepalived"

// HandedBackName is a file in the run directory of a daemon that a keepalived has replaced. That daemon must not run
// shutdown_script.
const HandedBackName = "handed-back"

const (
	predecessorEnv    = "QUORATE_PREDECESSOR"
	predecessorDirEnv = "QUORATE_PREDECESSOR_DIR"
)

// SetPredecessor tells this daemon's workers that it replaces the cluster member with that PID, or none for 0.
func SetPredecessor(pid int, runDir string) {
	_ = os.Setenv(predecessorEnv, strconv.Itoa(pid))
	_ = os.Setenv(predecessorDirEnv, runDir)
}

// PredecessorRunDir returns the run directory of the member that this daemon replaces, or "" if none is running.
func PredecessorRunDir() string {
	if !HasPredecessor() {
		return ""
	}
	return os.Getenv(predecessorDirEnv)
}

// HasPredecessor reports whether the member that this daemon replaces is still running.
func HasPredecessor() bool {
	pid, _ := strconv.Atoi(os.Getenv(predecessorEnv))
	return pid > 0 && syscall.Kill(pid, 0) == nil
}

// Follow makes the director of a state directory depend on the process of a PID file.
func Follow(stateDir, pidFile string) error {
	return durable.ReplaceShared(filepath.Join(stateDir, FollowsName), []byte(pidFile), 0o644) // the cluster worker is not root
}

// Follows returns the PID file on which the director of a state directory depends, or "".
func Follows(stateDir string) string {
	path := filepath.Join(stateDir, FollowsName)
	if nowait.Missing(path) { // two workers ask every second
		return ""
	}
	return string(readSmall(path))
}

// Running returns the PID in a PID file if that process runs under the name keepalived, and otherwise 0.
func Running(pidFile string) int {
	pid, _ := strconv.Atoi(strings.TrimSpace(string(readSmall(pidFile))))
	stat := readSmall(fmt.Sprintf("/proc/%d/stat", pid))
	// After an upgrade, the process has its file's name for a moment.
	named := bytes.Contains(stat, []byte(" ("+Name)) || bytes.Contains(stat, []byte(" (clusterd) "))
	if !named { // process_name does not change the command line
		program, _, _ := bytes.Cut(readSmall(fmt.Sprintf("/proc/%d/cmdline", pid)), []byte{0})
		named = filepath.Base(string(program)) == Name
	}
	if !named || bytes.Contains(stat, []byte(") Z ")) {
		return 0
	}
	return pid
}

// readSmall returns the start of a file, or nothing. It does not wait for a named pipe.
func readSmall(path string) []byte {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil
	}
	defer func() { _ = f.Close() }()
	if st, err := f.Stat(); err != nil || !st.Mode().IsRegular() {
		return nil
	}
	b := make([]byte, 4096)
	n, _ := f.Read(b)
	return b[:n]
}
