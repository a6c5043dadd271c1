package ctlsock

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"quorate/node/host/supervisor"
)

// Listen listens on ctl.sock in dir.
func Listen(dir string) (net.Listener, error) {
	f, err := Bind(dir)
	if err != nil {
		return nil, err
	}
	return supervisor.Listen(f)
}

// Bind creates ctl.sock in dir, without listening yet. It replaces a stale socket, and fails if
// another clusterd is listening.
func Bind(dir string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("cannot create the run directory: %w", err)
	}
	path := filepath.Join(dir, "ctl.sock")
	if c, err := net.Dial("unix", path); err == nil {
		_ = c.Close()
		return nil, fmt.Errorf("%s: another clusterd is already listening on this socket", path)
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	// Bind in a private directory, so that the socket is never accessible before its mode is set.
	tmp, err := os.MkdirTemp(dir, ".ctl-")
	if err != nil {
		return nil, fmt.Errorf("cannot create the control socket: %w", err)
	}
	defer func() { _ = os.RemoveAll(tmp) }()
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("cannot create the control socket: %w", err)
	}
	f, made := os.NewFile(uintptr(fd), path), filepath.Join(tmp, "s")
	if err = unix.Bind(fd, &unix.SockaddrUnix{Name: made}); err == nil {
		err = errors.Join(os.Chmod(made, 0o660), os.Rename(made, path))
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("cannot create the control socket: %w", err), f.Close())
	}
	return f, nil
}

// Share gives the control socket to a group, or back to this process's group if group is empty.
func Share(dir, group string) error {
	gid := os.Getegid()
	if group != "" {
		g, err := user.LookupGroup(group)
		if err != nil {
			return err
		}
		if gid, err = strconv.Atoi(g.Gid); err != nil {
			return err
		}
	}
	return os.Chown(filepath.Join(dir, "ctl.sock"), -1, gid)
}
