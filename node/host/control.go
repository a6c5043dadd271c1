package host

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"quorate/node/host/supervisor"
)

// ListenControl opens RunDir/ctl.sock.
func ListenControl(dir string) (net.Listener, error) {
	f, err := BindControl(dir)
	if err != nil {
		return nil, err
	}
	return supervisor.Listen(f)
}

// BindControl makes RunDir/ctl.sock, at which nobody listens yet. What a killed predecessor left
// behind is removed, a living one is not disturbed.
func BindControl(dir string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("run directory: %w", err)
	}
	path := filepath.Join(dir, "ctl.sock")
	if c, err := net.Dial("unix", path); err == nil {
		_ = c.Close()
		return nil, fmt.Errorf("%s: another clusterd is already listening on this socket", path)
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	// The socket must never be open to others, not for an instant: it gets its mode where nobody
	// else can look.
	tmp, err := os.MkdirTemp(dir, ".ctl-")
	if err != nil {
		return nil, fmt.Errorf("control socket: %w", err)
	}
	defer func() { _ = os.RemoveAll(tmp) }()
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("control socket: %w", err)
	}
	f, made := os.NewFile(uintptr(fd), path), filepath.Join(tmp, "s")
	if err = unix.Bind(fd, &unix.SockaddrUnix{Name: made}); err == nil {
		err = errors.Join(os.Chmod(made, 0o660), os.Rename(made, path))
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("control socket: %w", err), f.Close())
	}
	return f, nil
}

// ShareControl gives the control socket to a group, or back to root's.
func ShareControl(dir, group string) error {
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

// serve answers clusterctl until ctx ends.
func (s *services) serve(ctx context.Context, node string) {
	sock, err := ListenControl(s.cfg.RunDir)
	if err != nil {
		s.log.Warn("cannot serve clusterctl services", "error", err)
		return
	}
	srv := &http.Server{ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute,
		MaxHeaderBytes: 64 << 10,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var q supervisor.Question
			if r.URL.Path != AskPath || json.NewDecoder(io.LimitReader(r.Body, 64<<10)).Decode(&q) != nil {
				pid, file, _ := ReadNote(s.cfg.RunDir)
				w.WriteHeader(http.StatusMisdirectedRequest)
				_ = json.NewEncoder(w).Encode(Standalone{Node: node, PID: pid, File: file})
				return
			}
			ctx, cancel := context.WithTimeout(r.Context(), 2*connsLimit)
			defer cancel()
			got, err := s.inquire(ctx, q)
			if err != nil {
				http.Error(w, err.Error(), http.StatusGatewayTimeout)
				return
			}
			_ = json.NewEncoder(w).Encode(got)
		})}
	defer context.AfterFunc(ctx, func() { _ = srv.Close() })()
	_ = srv.Serve(sock)
	_ = os.Remove(filepath.Join(s.cfg.RunDir, "ctl.sock"))
}
