package notify

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/internal/program/scriptpolicy"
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
	// Do runs a function in the goroutine that calls the methods. If it is nil, Configure waits for restarts.
	Do    func(func())
	pipes []*pipe
}

type pipe struct {
	cfg     config.Fifo
	path    string // as the policy resolved it
	fd      int
	created bool
	script  *spawn.Process

	ended chan struct{} // not nil during a restart, and closed when the old script has exited
	held  []string      // lines for the next script
}

const (
	// readGrace is how long a script that is about to be stopped may take to read the lines in its pipe.
	readGrace = 250 * time.Millisecond
	maxHeld   = 4096 // lines; more than fit into a pipe
)

// Configure opens the pipes of a configuration and starts their scripts. Like keepalived, it restarts a script
// at every call, because scripts read the configuration when they start. The pipe stays open meanwhile,
// and the new script gets the lines that the old one has not read.
func (f *Fifos) Configure(pipes []config.Fifo) {
	old := f.pipes
	f.pipes = nil
	for _, c := range pipes {
		same := func(p *pipe) bool { return p.cfg.Path.V == c.Path.V }
		if c.Path.V == "" || slices.ContainsFunc(f.pipes, same) {
			continue
		}
		p := &pipe{fd: -1}
		if k := slices.IndexFunc(old, same); k >= 0 {
			p = old[k]
			old = slices.Delete(old, k, k+1)
		}
		p.cfg = c
		f.pipes = append(f.pipes, p)
		f.restart(p)
	}
	for _, p := range old {
		p.close()
	}
}

// restart stops the pipe's script, and starts the configured one when that has exited. Two scripts that read
// at the same time would each get parts of a line.
func (f *Fifos) restart(p *pipe) {
	if p.ended != nil {
		return // the restart under way uses the latest configuration
	}
	if p.script == nil || p.script.Exited() {
		f.start(p)
		return
	}
	script, ended := p.script, make(chan struct{})
	fd, err := unix.FcntlInt(uintptr(p.fd), unix.F_DUPFD_CLOEXEC, 0) // p may be closed meanwhile
	p.ended = ended
	stop := func() {
		if err == nil {
			awaitRead(fd, script)
			_ = unix.Close(fd)
		}
		script.Terminate()
		close(ended)
	}
	if f.Do == nil {
		stop()
		f.finish(p)
		return
	}
	go func() {
		stop()
		f.Do(func() { f.finish(p) })
	}()
}

// awaitRead waits until the script has emptied the pipe and has had a moment for the last line.
func awaitRead(fd int, script *spawn.Process) {
	for end := time.Now().Add(readGrace); !script.Exited() && time.Now().Before(end); {
		unread, _ := unix.IoctlGetInt(fd, unix.TIOCINQ)
		time.Sleep(readGrace / 10)
		if unread == 0 {
			return
		}
	}
}

// finish completes a restart, unless that has been done or the pipe was closed.
func (f *Fifos) finish(p *pipe) {
	if p.ended == nil {
		return
	}
	held := p.held
	p.ended, p.held = nil, nil
	f.start(p)
	for _, line := range held {
		f.write(p, line)
	}
}

// start opens the pipe if necessary, and starts its script.
func (f *Fifos) start(p *pipe) {
	p.script = nil
	c := p.cfg
	var err error
	if !p.inPlace() { // some scripts remove the pipe when they exit
		p.closeFile()
		if p.path, err = f.Policy.Writes(c.Path.V); err == nil {
			err = p.open()
		}
	}
	if err == nil && p.created && c.User != "" {
		if err = chownTo(p.fd, c.User, c.Group); err != nil {
			err = fmt.Errorf("notify_fifo %s: %w", p.path, err)
			p.closeFile()
		}
	}
	if f.Trouble("notify_fifo "+c.Path.V, err); err != nil {
		return
	}
	if c.Script != nil {
		p.script, err = f.Start(*c.Script, []string{c.Path.V})
	}
	f.Trouble("notify_fifo_script for "+c.Path.V, err)
}

// Write tells of a notification.
func (f *Fifos) Write(n node.Notify) {
	for _, p := range f.pipes {
		f.write(p, n.Line())
	}
}

func (f *Fifos) write(p *pipe, line string) {
	var err error
	switch {
	case p.fd < 0: // start has reported why
		return
	case p.ended == nil:
		_, err = unix.Write(p.fd, []byte(line))
	case len(p.held) < maxHeld:
		p.held = append(p.held, line)
	default:
		err = unix.EAGAIN
	}
	if errors.Is(err, unix.EAGAIN) {
		err = fmt.Errorf("dropped a line for notify_fifo %s: the pipe is full because no process reads it",
			p.cfg.Path.V)
	}
	f.Trouble("notify_fifo "+p.cfg.Path.V, err)
}

// Flush completes the restarts that are under way, and lets the scripts read their last lines. It waits only
// briefly. Call it before Close, while scripts can still be started.
func (f *Fifos) Flush() {
	for _, p := range f.pipes {
		if p.ended != nil {
			select {
			case <-p.ended:
				f.finish(p)
			case <-time.After(2 * readGrace):
			}
		}
		if p.script != nil && p.ended == nil {
			awaitRead(p.fd, p.script)
		}
	}
}

// Close ends the scripts and removes the pipes that were made here.
func (f *Fifos) Close() { f.Configure(nil) }

// open makes the pipe if it is not there. It is opened for both directions, so that it can be
// before anybody reads, and so that a reader may come and go.
func (p *pipe) open() error {
	fail := func(err error) error { return fmt.Errorf("notify_fifo %s: %w", p.path, err) }
	err := unix.Mkfifo(p.path, 0o600)
	if p.created = err == nil; err != nil && !errors.Is(err, unix.EEXIST) {
		return fail(err)
	}
	fd, err := unix.Open(p.path, unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC|unix.O_NOFOLLOW, 0)
	if err != nil {
		return fail(err)
	}
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil || st.Mode&unix.S_IFMT != unix.S_IFIFO {
		_ = unix.Close(fd)
		return fail(errors.New("the path exists but is not a named pipe: remove it or use another path"))
	}
	if !p.mayBelongTo(st.Uid) {
		_ = unix.Close(fd)
		return fail(fmt.Errorf("the named pipe belongs to another user (UID %d): remove it, or write that "+
			"user's name after the path; then reload", st.Uid))
	}
	p.fd = fd
	return nil
}

// mayBelongTo reports whether a user may own the pipe. The owner can feed lines to the pipe's script, and anybody
// can create a pipe in a directory such as /tmp.
func (p *pipe) mayBelongTo(uid uint32) bool {
	if uid == 0 || int(uid) == os.Geteuid() {
		return true
	}
	owner, err := spawn.Credential(config.Command{User: p.cfg.User}, spawn.Identity{})
	return err == nil && owner != nil && owner.Uid == uid
}

// inPlace reports whether the pipe is open and its path still leads to it.
func (p *pipe) inPlace() bool {
	var open, named unix.Stat_t
	return p.fd >= 0 && unix.Fstat(p.fd, &open) == nil && unix.Lstat(p.path, &named) == nil &&
		open.Dev == named.Dev && open.Ino == named.Ino
}

func chownTo(fd int, name, group string) error {
	owner, err := spawn.Credential(config.Command{User: name, Group: group}, spawn.Identity{})
	if owner == nil {
		return err
	}
	return unix.Fchown(fd, int(owner.Uid), int(owner.Gid))
}

func (p *pipe) close() {
	for _, line := range p.held { // for another reader, if there is one
		_, _ = unix.Write(p.fd, []byte(line))
	}
	p.ended, p.held = nil, nil
	if p.script != nil {
		p.script.Signal(syscall.SIGTERM)
	}
	p.closeFile()
}

func (p *pipe) closeFile() {
	if p.created && p.inPlace() {
		_ = os.Remove(p.path)
	}
	if p.fd >= 0 {
		_ = unix.Close(p.fd)
	}
	p.fd = -1
}
