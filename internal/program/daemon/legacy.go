package daemon

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// refuseLegacy fails if release 506b534 is running in the run directory. That release locks the
// PID file and has no lock file.
func (s *settings) refuseLegacy() error {
	b, _ := os.ReadFile(s.pidPath()) // without a PID file it is not running
	pid, _ := strconv.Atoi(strings.TrimSpace(string(b)))
	if pid <= 0 || !holdsLock(pid, s.pidPath()) {
		return nil
	}
	return fmt.Errorf(`process %d runs release 0.6.0, which cannot be
  upgraded without a restart; nothing was changed
  remedy: install the new clusterd and clusterctl, then run
  systemctl restart clusterd. Do so on every director. The state directory is
  converted automatically, and pushes work once a majority is upgraded`, pid)
}

// holdsLock reports whether the process runs as the file's owner and holds an exclusive lock on the
// file. Trying the lock would prove nothing, because every user can lock a PID file.
func holdsLock(pid int, path string) bool {
	proc := filepath.Join("/proc", strconv.Itoa(pid))
	var process, file syscall.Stat_t
	if syscall.Stat(proc, &process) != nil || syscall.Stat(path, &file) != nil || process.Uid != file.Uid {
		return false
	}
	fds, _ := os.ReadDir(filepath.Join(proc, "fd")) // the process may have exited
	for _, fd := range fds {
		var open syscall.Stat_t
		if syscall.Stat(filepath.Join(proc, "fd", fd.Name()), &open) != nil || open.Dev != file.Dev ||
			open.Ino != file.Ino {
			continue
		}
		info, _ := os.ReadFile(filepath.Join(proc, "fdinfo", fd.Name()))
		if bytes.Contains(info, []byte("FLOCK")) && bytes.Contains(info, []byte("WRITE")) {
			return true
		}
	}
	return false
}
