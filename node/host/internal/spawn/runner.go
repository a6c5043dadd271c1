package spawn

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"quorate/checker"
	"quorate/config"
	"quorate/internal/program/scriptpolicy"
)

// RunnerEnv names the socket of the script runner; see Serve. Without a runner, scripts would inherit
// the sandbox of clusterd's systemd unit.
const RunnerEnv = "QUORATE_SCRIPTS"

// errNoRunner makes the Spawner start the script itself.
var errNoRunner = errors.New("no script runner is available for this process")

// request asks the runner to start a script. The descriptor of a network namespace accompanies it, and
// optionally one for the output.
type request struct {
	Argv, Extra       []string
	User, Group       string // of the command
	OwnUser, OwnGroup string // defaults
	Secure            bool
	Umask             int
}

// reply is sent twice: when the script has started or failed to, and when it has exited.
type reply struct {
	Pid   int    `json:",omitempty"`
	Error string `json:",omitempty"`
	Path  string `json:",omitempty"` // of a program that cannot be started
	Errno int    `json:",omitempty"`
	Code  int
	Text  string
	// Quiet says that Text has none of the script's output. A runner of 0.12.0 adds it, and outlives an upgrade for as
	// long as one of its scripts runs.
	Quiet bool

	Refusal checker.Refusal `json:",omitzero"` // the cause of Error
}

// runner is a client of the script runner.
type runner struct {
	path   string
	absent atomic.Pointer[time.Time] // no new attempt before this time
}

// UseRunner makes s start scripts through the runner at a socket path. New takes the path from
// RunnerEnv. Call it before the first Start.
func UseRunner(s *Spawner, path string) { s.runner = &runner{path: path} }

// A runner is unreachable for up to runnerAway while it upgrades. One that stays unreachable is tried
// again after runnerAbsent.
const (
	runnerAway   = time.Second
	runnerAbsent = 10 * time.Second
)

func (r *runner) run(s *Spawner, c config.Command, extra []string, id Identity) (*Process, error) {
	if r == nil {
		return nil, errNoRunner
	}
	select {
	case <-s.done:
		return nil, ErrClosed
	default:
	}
	if until := r.absent.Load(); until != nil && time.Now().Before(*until) {
		return nil, errNoRunner
	}
	o := request{Argv: c.Argv, Extra: extra, User: c.User, Group: c.Group, OwnUser: id.User, OwnGroup: id.group,
		Secure: id.Secure, Umask: id.umask}
	var cause error
	for end := time.Now().Add(runnerAway); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		conn, answers, first, err := r.ask(o, id.output)
		if cause = err; err != nil {
			continue
		}
		r.absent.Store(nil)
		if first.Error != "" {
			_ = conn.Close()
			err = errors.New(first.Error)
			if first.Errno != 0 {
				err = &fs.PathError{Op: "fork/exec", Path: first.Path, Err: syscall.Errno(first.Errno)}
			}
			return nil, refused{err, first.Refusal}
		}
		p := &Process{by: s, PID: first.Pid, done: make(chan struct{})}
		go func() {
			var last reply
			err := answers.Decode(&last)
			_ = conn.Close()
			switch p.code = last.Code; {
			case err != nil:
				p.code, p.text = -1, "the script runner (clusterd --serve-scripts) exited without "+
					"reporting a result; the script itself may have succeeded"
			case last.Quiet:
				p.text = last.Text
			case last.Code < 0:
				p.text = "ended by a signal"
			default:
				p.text = "exit " + strconv.Itoa(last.Code)
			}
			close(p.done)
		}()
		return p, nil
	}
	if r.absent.Swap(new(time.Now().Add(runnerAbsent))) == nil && s.Sandboxed != nil {
		s.Sandboxed(c.Name(), cause)
	}
	return nil, errNoRunner
}

// CheckRunner returns an error if s should start scripts through a runner, but cannot reach it.
func CheckRunner(s *Spawner) error {
	if s.runner == nil {
		return nil
	}
	conn, err := net.DialTimeout("unix", s.runner.path, runnerAway)
	if err != nil {
		return err
	}
	return conn.Close()
}

func (r *runner) ask(o request, output *os.File) (*net.UnixConn, *json.Decoder, reply, error) {
	var first reply
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: r.path, Net: "unix"})
	if err != nil {
		return nil, nil, first, err
	}
	answers := json.NewDecoder(conn)
	network, err := os.Open("/proc/thread-self/ns/net")
	if err == nil {
		b, _ := json.Marshal(o) // cannot fail
		fds := []int{int(network.Fd())}
		if output != nil {
			fds = append(fds, int(output.Fd()))
		}
		_, _, err = conn.WriteMsgUnix(append(b, '\n'), unix.UnixRights(fds...), nil)
		_ = network.Close()
	}
	if err == nil {
		err = answers.Decode(&first)
	}
	if err != nil {
		_ = conn.Close()
	}
	return conn, answers, first, err
}

// enter moves the calling thread into a network namespace, and back restores it.
func enter(network *os.File) (back func() error, err error) {
	if network == nil {
		return func() error { return nil }, nil
	}
	own, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return nil, err
	}
	if err := unix.Setns(int(network.Fd()), unix.CLONE_NEWNET); err != nil {
		return nil, errors.Join(err, own.Close())
	}
	return func() error { return errors.Join(unix.Setns(int(own.Fd()), unix.CLONE_NEWNET), own.Close()) }, nil
}

// Serve runs scripts for any client of l until ctx ends. It enforces the policy itself, so a
// compromised clusterd gains no more than a pushed configuration. A script gets SIGTERM when its
// connection closes. Once renew is closed, Serve returns as soon as no script is running.
func Serve(ctx context.Context, l *net.UnixListener, policy *scriptpolicy.Policy, renew <-chan struct{},
	log *slog.Logger) error {
	s := New()
	s.Policy, s.runner = policy, nil
	defer s.Close()
	var busy sync.RWMutex // read-locked by each running script
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-ctx.Done():
		case <-renew:
			for !busy.TryLock() { // Lock would keep new ones from starting
				time.Sleep(10 * time.Millisecond)
			}
		}
		_ = l.Close()
	}()
	for {
		conn, err := l.AcceptUnix()
		switch {
		case errors.Is(err, net.ErrClosed):
			return nil
		case err != nil:
			log.Warn("cannot accept a request from clusterd to run a script", "error", err)
			time.Sleep(100 * time.Millisecond)
			continue
		}
		if !busy.TryRLock() { // the client retries
			_ = conn.Close()
			return nil
		}
		go func() {
			defer busy.RUnlock()
			defer func() { _ = conn.Close() }()
			s.serve(conn)
		}()
	}
}

// maxRequest exceeds any command line in a configuration.
const maxRequest = 1 << 20

func (s *Spawner) serve(conn *net.UnixConn) {
	o, files, err := readRequest(conn)
	if err != nil {
		closeAll(files)
		return
	}
	answers := json.NewEncoder(conn)
	id := Identity{User: o.OwnUser, group: o.OwnGroup, Secure: o.Secure, umask: o.Umask, network: files[0]}
	if len(files) > 1 {
		id.output = files[1]
	}
	p, err := Start(s, config.Command{Argv: o.Argv, User: o.User, Group: o.Group}, o.Extra, id)
	closeAll(files)
	if err != nil {
		r := reply{Error: err.Error(), Refusal: checker.RefusalOf(err)}
		if at := (*fs.PathError)(nil); errors.As(err, &at) && at.Op == "fork/exec" {
			if no := syscall.Errno(0); errors.As(at.Err, &no) {
				r.Path, r.Errno = at.Path, int(no)
			}
		}
		_ = answers.Encode(r)
		return
	}
	_ = answers.Encode(reply{Pid: p.PID})
	gone := make(chan struct{})
	go func() {
		_, _ = conn.Read(make([]byte, 1)) // returns when the client closes
		close(gone)
	}()
	select {
	case <-p.done:
		_ = answers.Encode(reply{Code: p.code, Text: p.text, Quiet: true})
	case <-gone:
		p.Abandon()
	}
}

// readRequest returns a request with at least one file. The caller closes the files, also after an error.
func readRequest(conn *net.UnixConn) (o request, files []*os.File, err error) {
	_ = conn.SetReadDeadline(time.Now().Add(5 * time.Second))
	defer func() { _ = conn.SetReadDeadline(time.Time{}) }()
	var text []byte
	buf := make([]byte, 64<<10)
	for len(text) == 0 || text[len(text)-1] != '\n' {
		n, more, err := receive(conn, buf)
		text, files = append(text, buf[:n]...), append(files, more...)
		if err != nil || n == 0 || len(text) > maxRequest || len(files) == 0 {
			return o, files, errors.New("invalid request")
		}
	}
	return o, files, json.Unmarshal(text, &o)
}

// receive reads into buf, and returns the up to two files that came with the data.
func receive(conn *net.UnixConn, buf []byte) (n int, files []*os.File, err error) {
	rights := make([]byte, unix.CmsgSpace(2*4))
	n, size, _, _, err := conn.ReadMsgUnix(buf, rights) // sets close-on-exec
	if err != nil {
		return 0, nil, err
	}
	messages, err := unix.ParseSocketControlMessage(rights[:size])
	for _, m := range messages {
		fds, _ := unix.ParseUnixRights(&m)
		for _, fd := range fds {
			files = append(files, os.NewFile(uintptr(fd), "received"))
		}
	}
	return n, files, err
}

func closeAll(files []*os.File) {
	for _, f := range files {
		_ = f.Close()
	}
}
