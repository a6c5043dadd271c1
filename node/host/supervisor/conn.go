package supervisor

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"quorate/internal/base/nowait"
)

// MaxMessage is the largest packet Send accepts, in bytes of JSON.
const MaxMessage = 64<<10 - 1

// Errors of a Conn. Test with errors.Is.
var (
	// ErrFull means that the other worker is dead, stopped or slow and its queue is
	// full. The message is gone; whatever matters is said again later.
	ErrFull = errors.New("message dropped: the receiving worker's queue is full")
	// ErrTooLarge means that the message does not fit into MaxMessage; see SplitStatus.
	ErrTooLarge = errors.New("message is too large")
)

// Conn is one end of a SOCK_SEQPACKET pair between two workers. The watchdog holds both
// ends open for as long as it lives: a worker that is killed and started again finds the
// same pair, and the other worker notices nothing but a second KindHello.
//
// Send may be called from several goroutines, Recv from one.
type Conn struct {
	f       *os.File
	rc      rawConn
	buf     []byte
	dropped atomic.Uint64
	garbled atomic.Uint64
	closed  atomic.Bool
	raw     atomic.Bool // see envelope

	alive []byte   // see SendAlive
	heard struct { // the last KindAlive that Recv has decoded
		packet []byte
		alive  Message
	}
}

type rawConn interface {
	Read(func(fd uintptr) bool) error
	Control(func(fd uintptr)) error
}

// NewPair makes a connected pair. Both files are close-on-exec; pass them on with
// exec.Cmd.ExtraFiles.
func NewPair() (a, b *os.File, err error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("socketpair: %w", err)
	}
	// Best effort: room for a few whole statuses.
	for _, fd := range fds {
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, 4<<20)
	}
	return os.NewFile(uintptr(fds[0]), "ipc-a"), os.NewFile(uintptr(fds[1]), "ipc-b"), nil
}

// OpenConn makes a Conn of an inherited file. The Conn works on a duplicate, so f may be closed or
// kept.
func OpenConn(f *os.File) (*Conn, error) {
	fd, err := unix.FcntlInt(f.Fd(), unix.F_DUPFD_CLOEXEC, 3)
	if err != nil {
		return nil, fmt.Errorf("duplicate %s: %w", f.Name(), err)
	}
	if typ, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TYPE); err != nil ||
		typ != unix.SOCK_SEQPACKET {
		_ = unix.Close(fd)
		return nil, fmt.Errorf("%s is not a SOCK_SEQPACKET socket", f.Name())
	}
	// The flag belongs to the open file, which os/exec switched to blocking when it
	// passed it on; without it Recv could not be cancelled.
	if err := unix.SetNonblock(fd, true); err != nil {
		_ = unix.Close(fd)
		return nil, fmt.Errorf("%s: %w", f.Name(), err)
	}
	d := os.NewFile(uintptr(fd), f.Name())
	rc, err := d.SyscallConn()
	if err != nil {
		_ = d.Close()
		return nil, fmt.Errorf("%s: %w", f.Name(), err)
	}
	return &Conn{f: d, rc: rc, buf: make([]byte, MaxMessage+1)}, nil
}

// Send hands one message to the kernel and never waits: with no room it fails with ErrFull and
// counts.
func (c *Conn) Send(m Message) error {
	buffer, _ := packets.Get().(*[]byte)
	defer packets.Put(buffer)
	b, err := c.encode(buffer, m)
	if err != nil {
		return fmt.Errorf("encode %s message: %w", m.Kind, err)
	}
	return c.send(m.Kind, b)
}

// SendAlive sends a KindAlive of this process. It encodes the message only once, and Recv decodes it
// only once. It may be called from one goroutine.
func (c *Conn) SendAlive(worker string) (err error) {
	if c.alive == nil {
		if c.alive, err = json.Marshal(Message{Kind: KindAlive, Worker: worker, PID: os.Getpid()}); err != nil {
			return fmt.Errorf("encode %s message: %w", KindAlive, err)
		}
	}
	return c.send(KindAlive, c.alive)
}

func (c *Conn) send(kind Kind, b []byte) error {
	if len(b) > MaxMessage {
		c.dropped.Add(1)
		return fmt.Errorf("%s message of %d bytes: %w", kind, len(b), ErrTooLarge)
	}
	var serr error
	cerr := c.rc.Control(func(fd uintptr) { _, serr = nowait.Send(int(fd), b) })
	switch {
	case cerr != nil:
		return cerr
	case serr == nil:
		return nil
	case errors.Is(serr, unix.EAGAIN), errors.Is(serr, unix.ENOBUFS):
		c.dropped.Add(1)
		return ErrFull
	}
	c.dropped.Add(1)
	return fmt.Errorf("send %s message: %w", kind, serr)
}

// Recv waits for the next message. It fails with ctx's error, io.EOF when no process holds the
// other end, or os.ErrClosed after Close. A packet that is no message is skipped and counted.
func (c *Conn) Recv(ctx context.Context) (Message, error) {
	if err := ctx.Err(); err != nil {
		return Message{}, err
	}
	if err := c.f.SetReadDeadline(time.Time{}); err != nil {
		return Message{}, err
	}
	fired := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		_ = c.f.SetReadDeadline(time.Unix(1, 0))
		close(fired)
	})
	defer func() {
		if !stop() {
			<-fired // or it would cut short the next Recv
		}
	}()
	for {
		b, err := c.packet()
		if err != nil {
			if c.closed.Load() {
				return Message{}, os.ErrClosed
			}
			if ctx.Err() != nil {
				return Message{}, ctx.Err()
			}
			return Message{}, err
		}
		if b != nil && bytes.Equal(b, c.heard.packet) {
			return c.heard.alive, nil
		}
		m, ok := c.decode(b)
		if !ok {
			c.garbled.Add(1)
			continue
		}
		if m.Kind == KindAlive {
			c.heard.packet, c.heard.alive = bytes.Clone(b), m
		}
		return m, nil
	}
}

// packet reads one packet; nil without an error is one that was empty or longer than the buffer.
func (c *Conn) packet() ([]byte, error) {
	var n int
	var rerr error
	err := c.rc.Read(func(fd uintptr) bool {
		n, rerr = nowait.Receive(int(fd), c.buf, unix.MSG_TRUNC) // n is the length of the whole packet
		return !errors.Is(rerr, unix.EAGAIN)
	})
	switch {
	case err != nil:
		return nil, err
	case rerr != nil:
		return nil, fmt.Errorf("receive: %w", rerr)
	case n == 0 && c.hungUp():
		return nil, io.EOF
	case n == 0: // an empty packet looks the same
		return nil, nil
	case n > len(c.buf):
		return nil, nil
	}
	return c.buf[:n], nil
}

// hungUp says whether nothing will come any more.
func (c *Conn) hungUp() (is bool) {
	_ = c.rc.Control(func(fd uintptr) {
		p := []unix.PollFd{{Fd: int32(fd), Events: unix.EPOLLRDHUP}}
		_, err := unix.Poll(p, 0)
		is = err == nil && p[0].Revents&(unix.EPOLLRDHUP|unix.POLLHUP) != 0
	})
	return is
}

// maxDrained is more than a queue has room for: whoever goes on sending does not keep Drain.
const maxDrained = 1 << 16

// Drain throws away what waits. A worker that starts calls it before it says hello: what
// is queued was meant for its predecessor.
func (c *Conn) Drain() (n int) {
	_ = c.rc.Control(func(fd uintptr) {
		for n < maxDrained {
			got, _, _, _, err := unix.Recvmsg(int(fd), c.buf, nil, unix.MSG_DONTWAIT)
			if errors.Is(err, unix.EINTR) {
				continue
			}
			if err != nil || got == 0 && c.hungUp() {
				return
			}
			n++
		}
	})
	return n
}

// Dropped counts messages that Send could not deliver.
func (c *Conn) Dropped() uint64 { return c.dropped.Load() }

// Garbled counts received packets that were no messages.
func (c *Conn) Garbled() uint64 { return c.garbled.Load() }

// Close ends this end; a waiting Recv returns os.ErrClosed.
func (c *Conn) Close() error {
	c.closed.Store(true)
	return c.f.Close()
}

// The watchdog tells a worker about inherited files in these variables: comma separated
// PEER=FD, and the file descriptor of the readiness pipe.
const (
	envConns = "QUORATE_CONNS"
	EnvReady = "QUORATE_READY_FD"
)

// InheritedConn returns the connection to another worker that the watchdog handed to
// this process, or nil when there is none: standalone, or started by hand.
func InheritedConn(peer string) (*Conn, error) {
	f, err := inheritedFile(peer)
	if f == nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	return OpenConn(f)
}

// inheritedFile returns nil when there is none.
func inheritedFile(name string) (*os.File, error) {
	for _, w := range strings.Split(os.Getenv(envConns), ",") {
		is, num, ok := strings.Cut(w, "=")
		if !ok || is != name {
			continue
		}
		fd, err := strconv.Atoi(num)
		if err != nil || fd < 3 {
			return nil, fmt.Errorf("%s=%q: bad file descriptor", envConns, os.Getenv(envConns))
		}
		return os.NewFile(uintptr(fd), "ipc-"+name), nil
	}
	return nil, nil
}

// SealInherited keeps files that this process inherited, from the watchdog or whoever started that,
// from the scripts it starts.
func SealInherited() {
	if unix.CloseRange(3, 1<<31-1, unix.CLOSE_RANGE_CLOEXEC) == nil {
		return
	}
	fds, err := os.ReadDir("/proc/self/fd") // before Linux 5.11
	if err != nil {
		return
	}
	for _, e := range fds {
		if fd, err := strconv.Atoi(e.Name()); err == nil && fd >= 3 {
			unix.CloseOnExec(fd)
		}
	}
}

// NotifyReady tells the watchdog, once, that this worker is up. Without a watchdog it does nothing.
func NotifyReady() error {
	l, err := OpenLifeline()
	l.Close()
	return err
}

// Lifeline is where a worker tells the watchdog that it is up, and then that its event loop goes
// round. nil: there is no watchdog.
type Lifeline struct{ fd int }

// OpenLifeline takes it from the parent; without one all its methods do nothing.
func OpenLifeline() (*Lifeline, error) {
	v := os.Getenv(EnvReady)
	if v == "" {
		return nil, nil
	}
	if err := os.Unsetenv(EnvReady); err != nil {
		return nil, err
	}
	fd, err := strconv.Atoi(v)
	if err != nil || fd < 3 {
		return nil, fmt.Errorf("%s=%q: bad file descriptor", EnvReady, v)
	}
	l := &Lifeline{fd}
	unix.CloseOnExec(fd)
	return l, errors.Join(unix.SetNonblock(fd, true), l.say("ready\n"))
}

func (l *Lifeline) say(what string) error {
	_, err := nowait.Write(l.fd, []byte(what))
	return err
}

// Beat is a sign of life. One that is lost, because nobody reads, is missed by nobody.
func (l *Lifeline) Beat() {
	if l != nil {
		_ = l.say(".")
	}
}

func (l *Lifeline) Close() {
	if l != nil {
		_ = unix.Close(l.fd)
	}
}
