package daemon

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"quorate/internal/program/control"
	"quorate/internal/program/dropin"
)

func (s *settings) pidPath() string {
	if s.pidFile != "" {
		return s.pidFile
	}
	return filepath.Join(s.runDir, "clusterd.pid")
}

// lockPath is locked by the clusterd that uses the run directory. Only root can open it: whoever
// can open a file can lock it, so a lock on the pid file, which everybody reads, could be held by
// anybody.
func (s *settings) lockPath() string { return filepath.Join(s.runDir, control.LockName) }

// claimRunDir locks the run directory, so that a second clusterd is refused, and writes the pid
// file.
func (s *settings) claimRunDir() (release func(), err error) {
	if err := os.MkdirAll(s.runDir, 0o755); err != nil {
		return nil, err
	}
	if err := s.refuseLegacy(); err != nil {
		return nil, err
	}
	lock, err := openOwn(s.lockPath(), 0o600)
	if err != nil {
		return nil, err
	}
	if syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil {
		b, _ := os.ReadFile(s.pidPath())
		lock.Close()
		return nil, fmt.Errorf("another clusterd is already running (pid %s, lock file %s)",
			strings.TrimSpace(string(b)), s.lockPath())
	}
	if err := s.refuseRunningKeepalived(); err != nil && s.note.ID != "" {
		lock.Close()
		return nil, err
	}
	unmark, err := s.markRunFormat()
	if err != nil {
		lock.Close()
		return nil, err
	}
	alone := s.file
	if abs, err := filepath.Abs(alone); err == nil && alone != "" {
		alone = abs
	}
	stateDir := s.stateDir
	if abs, err := filepath.Abs(stateDir); err == nil {
		stateDir = abs
	}
	if lock.Truncate(0) == nil {
		// for clusterctl to read; nothing here depends on it
		_, _ = lock.Write(control.LockContent(alone, stateDir))
	}
	if s.note.ID != "" {
		err = errors.Join(s.note.Save(), os.MkdirAll(filepath.Dir(s.pidFile), 0o755))
	}
	if err == nil {
		err = s.writePID()
	}
	if err != nil {
		lock.Close()
		return nil, err
	}
	return func() {
		if other := dropin.Running(s.pidPath()); other == 0 || other == os.Getpid() { // a failed takeover restores it
			_ = os.Remove(s.pidPath())
		}
		if unmark(); s.ownsRunDir && !s.keepVRRP && !s.keepIPVS { // thousands of daemons may come and go
			_ = os.RemoveAll(s.runDir)
		}
		lock.Close()
	}, nil
}

func (s *settings) writePID() error { return writeNumber(s.pidPath(), os.Getpid()) }

func writeNumber(path string, n int) error {
	f, err := openOwn(path, 0o644)
	if err != nil {
		return err
	}
	// Truncating first would empty the file for a moment, and a cluster member that reads keepalived's
	// PID file just then would release its VIPs.
	written, err := fmt.Fprintln(f, n)
	if err == nil {
		err = f.Truncate(int64(written))
	}
	return errors.Join(err, f.Close())
}

// openOwn opens a file to write, and makes it if need be. Whoever may write to the directory could
// have put a link there, to have root overwrite another file.
func openOwn(path string, mode os.FileMode) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, mode)
	if errors.Is(err, syscall.ELOOP) {
		return nil, fmt.Errorf("%s is a symbolic link, which clusterd does not follow: remove it, and "+
			"check who can write to that directory", path)
	}
	if err != nil {
		return nil, err
	}
	var st syscall.Stat_t
	if err = syscall.Fstat(int(f.Fd()), &st); err == nil && (st.Mode&syscall.S_IFMT != syscall.S_IFREG ||
		st.Nlink > 1) {
		err = fmt.Errorf("%s is a special file or a hard link: remove it, and check who can write to that directory", path)
	}
	if err != nil {
		_ = f.Close()
		return nil, err
	}
	return f, nil
}

// lockWhenFree takes the lock from whoever has it, once that one is done, and keeps it.
func (s *settings) lockWhenFree() {
	if fd, err := syscall.Open(s.lockPath(),
		syscall.O_RDWR|syscall.O_CREAT|syscall.O_CLOEXEC|syscall.O_NOFOLLOW, 0o600); err == nil {
		_ = syscall.Flock(fd, syscall.LOCK_EX)
	}
}

// inUse says whether a living clusterd holds the run directory.
func (s *settings) inUse() (bool, error) {
	lock, err := os.Open(s.lockPath())
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer lock.Close()
	return syscall.Flock(int(lock.Fd()), syscall.LOCK_SH|syscall.LOCK_NB) != nil, nil
}
