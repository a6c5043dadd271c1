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
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"quorate/node/host/supervisor"
)

// LockName is the file in the run directory that a running clusterd has locked.
const LockName = "clusterd.lock"

// NoteAlone is what the lock file of a clusterd says: its process, the file that it runs without a
// cluster, and on a second line its state directory.
func NoteAlone(file, stateDir string) []byte {
	return fmt.Appendf(nil, "%d %s\n%s\n", os.Getpid(), file, stateDir)
}

// ReadNote reads NoteAlone. The lock is not asked: whoever takes it for a moment keeps a clusterd
// from starting.
func ReadNote(runDir string) (pid int, file, stateDir string) {
	b, err := os.ReadFile(filepath.Join(runDir, LockName))
	if err != nil {
		return 0, "", "" // only root can read it
	}
	line, stateDir, _ := strings.Cut(string(b), "\n")
	first, file, _ := strings.Cut(line, " ")
	if pid, err = strconv.Atoi(first); err != nil || pid <= 0 || unix.Kill(pid, 0) != nil {
		return 0, "", ""
	}
	return pid, file, strings.TrimSuffix(stateDir, "\n")
}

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

// Standalone is a clusterd without a cluster. Its checker worker listens on RunDir/ctl.sock, and
// answers with this whatever is no Question, with status 421. What clusterctl makes of answers is
// in package api, whose libraries are not for each process of clusterd.
type Standalone struct {
	Node string `json:"node"` // the name of this host
	PID  int    `json:"pid"`
	File string `json:"file"`
}

// AskPath is where a Question is posted to.
const AskPath = "/ask"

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
				_ = json.NewEncoder(w).Encode(Standalone{node, pid, file})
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
