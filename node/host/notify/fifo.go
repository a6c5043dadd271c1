package notify

import (
	"errors"
	"fmt"
	"os"
	"os/user"
	"slices"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/internal/scriptpolicy"
	"quorate/node"
	"quorate/node/host/internal/spawn"
)

// Fifos are the named pipes in which others read of notifications, one line each, in keepalived's
// format. A line that does not fit because nobody reads is lost and reported; nothing waits for a
// reader.
type Fifos struct {
	Trouble func(key string, err error)
	Start   func(config.Command, []string) (*spawn.Process, error)
	Policy  *scriptpolicy.Policy // of where pipes are made
	pipes   []*pipe
}

type pipe struct {
	cfg     config.Fifo
	fd      int
	created bool
	script  *spawn.Process
}

// Configure opens the pipes of a configuration and starts their scripts; those that go on are left
// alone.
func (f *Fifos) Configure(pipes []config.Fifo) {
	old := f.pipes
	f.pipes = nil
	for _, c := range pipes {
		same := func(p *pipe) bool { return p.cfg.Path.V == c.Path.V }
		if c.Path.V == "" || slices.ContainsFunc(f.pipes, same) {
			continue
		}
		if k := slices.IndexFunc(old, same); k >= 0 {
			f.pipes = append(f.pipes, old[k])
			old = slices.Delete(old, k, k+1)
			continue
		}
		var p *pipe
		path, err := f.Policy.Writes(c.Path.V)
		if err == nil {
			p, err = openPipe(c, path)
		}
		if f.Trouble("notify_fifo "+c.Path.V, err); err != nil {
			continue
		}
		if c.Script != nil {
			p.script, err = f.Start(*c.Script, []string{c.Path.V})
			f.Trouble("notify_fifo_script for "+c.Path.V, err)
		}
		f.pipes = append(f.pipes, p)
	}
	for _, p := range old {
		p.close()
	}
}

// Write tells of a notification.
func (f *Fifos) Write(n node.Notify) {
	for _, p := range f.pipes {
		_, err := unix.Write(p.fd, []byte(n.Line()))
		if errors.Is(err, unix.EAGAIN) {
			err = fmt.Errorf("dropped a line for notify_fifo %s: the pipe is full because no process reads it",
				p.cfg.Path.V)
		}
		f.Trouble("notify_fifo "+p.cfg.Path.V, err)
	}
}

// Close ends the scripts and removes the pipes that were made here.
func (f *Fifos) Close() { f.Configure(nil) }

// openPipe makes the pipe if it is not there. It is opened for both directions, so that it can be
// before anybody reads, and so that a reader may come and go.
func openPipe(c config.Fifo, path string) (*pipe, error) {
	fail := func(err error) (*pipe, error) { return nil, fmt.Errorf("notify_fifo %s: %w", path, err) }
	p := &pipe{cfg: c}
	switch err := unix.Mkfifo(path, 0o600); {
	case err == nil:
		p.created = true
	case !errors.Is(err, unix.EEXIST):
		return fail(err)
	}
	var err error
	if p.fd, err = unix.Open(path, unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC|unix.O_NOFOLLOW,
		0); err != nil {
		return fail(err)
	}
	var st unix.Stat_t
	if err := unix.Fstat(p.fd, &st); err != nil || st.Mode&unix.S_IFMT != unix.S_IFIFO {
		_ = unix.Close(p.fd)
		return fail(errors.New("the path exists but is not a named pipe: remove it or use another path"))
	}
	if p.created && c.User != "" {
		if err := chownTo(p.fd, c.User, c.Group); err != nil {
			p.close()
			return fail(err)
		}
	}
	return p, nil
}

func chownTo(fd int, name, group string) error {
	u, err := user.Lookup(name)
	if err != nil {
		return err
	}
	gid := u.Gid
	if group != "" {
		g, err := user.LookupGroup(group)
		if err != nil {
			return err
		}
		gid = g.Gid
	}
	un, err1 := strconv.Atoi(u.Uid)
	gn, err2 := strconv.Atoi(gid)
	return errors.Join(err1, err2, unix.Fchown(fd, un, gn))
}

func (p *pipe) close() {
	if p.script != nil {
		p.script.Signal(syscall.SIGTERM)
	}
	_ = unix.Close(p.fd)
	if p.created {
		_ = os.Remove(p.cfg.Path.V)
	}
}
