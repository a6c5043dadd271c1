package advert

import (
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/node/host/clock"
	"quorate/node/host/internal/loop"
)

const (
	gatherLeast = time.Millisecond
	gatherMost  = 10 * time.Millisecond
	gatherPart  = 10 // divisor of the shortest advert interval
)

// gatherFor returns how long packets are batched under load. Batching delays the reply to an advert
// and the restart of the master-down timer.
func gatherFor(c *config.Config) time.Duration {
	return max(gatherLeast, loop.ShortestInterval(c, gatherMost*gatherPart)/gatherPart)
}

// Poller signals readable sockets but never reads them: a packet held by another goroutine would be
// invisible when the machine is about to declare a timeout. Only the event loop reads, adds and
// removes sockets. A socket is signalled once and then not until it is rearmed. Under load this
// batches packets, because a wake-up costs more than a packet. Go's poller wakes for every packet
// even when nobody waits, so it only watches the epoll descriptor.
type Poller struct {
	f       *os.File // the epoll descriptor
	rc      syscall.RawConn
	sockets map[int]*Socket // by descriptor
	taken   chan struct{}   // the signalled sockets were read
	pause   *clock.Alarm    // for batching; Run closes it
	gather  atomic.Int64    // nanoseconds; see gatherFor
	closed  atomic.Bool
}

// NewPoller returns a Poller without sockets.
func NewPoller() (*Poller, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("epoll: %w", err)
	}
	if err := unix.SetNonblock(fd, true); err != nil { // required by Go's poller
		_ = unix.Close(fd)
		return nil, fmt.Errorf("epoll: %w", err)
	}
	a := &Poller{f: os.NewFile(uintptr(fd), "arrivals"), sockets: map[int]*Socket{},
		taken: make(chan struct{}, 1)}
	if a.rc, err = a.f.SyscallConn(); err != nil {
		_ = a.f.Close()
		return nil, fmt.Errorf("epoll: %w", err)
	}
	if a.pause, err = clock.NewAlarm(); err != nil {
		_ = a.f.Close()
		return nil, err
	}
	return a, nil
}

// Add starts watching a socket.
func (a *Poller) Add(s *Socket) error {
	a.sockets[s.listener()] = s
	return a.control(unix.EPOLL_CTL_ADD, s.listener())
}

// Remove must be called before a socket is closed.
func (a *Poller) Remove(s *Socket) { delete(a.sockets, s.listener()) }

// rearm allows a descriptor to be signalled again, immediately if data is left. A closed descriptor
// is ignored.
func (a *Poller) rearm(fd int) { _ = a.control(unix.EPOLL_CTL_MOD, fd) }

func (a *Poller) control(op, fd int) error {
	var cerr error
	err := a.rc.Control(func(epoll uintptr) {
		cerr = unix.EpollCtl(int(epoll), op, fd, &unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLONESHOT,
			Fd: int32(fd)})
	})
	if err = errors.Join(err, cerr); err != nil {
		return fmt.Errorf("epoll: %w", err)
	}
	return nil
}

// wait returns the descriptors with pending data or errors, or os.ErrClosed.
func (a *Poller) wait() (fds []int, err error) {
	var events [64]unix.EpollEvent
	var n int
	var werr error
	err = a.rc.Read(func(fd uintptr) bool {
		// A raw call, because with a timeout of 0 it never waits: see package nowait.
		r, _, errno := unix.RawSyscall6(unix.SYS_EPOLL_PWAIT, fd, uintptr(unsafe.Pointer(&events)),
			uintptr(len(events)), 0, 0, 0)
		if n, werr = int(r), nil; errno != 0 {
			n, werr = 0, errno
		}
		return n > 0 || werr != nil && !errors.Is(werr, unix.EINTR)
	})
	if a.closed.Load() {
		return nil, os.ErrClosed
	}
	if err == nil {
		err = werr
	}
	for _, ev := range events[:max(n, 0)] {
		fds = append(fds, int(ev.Fd))
	}
	return fds, err
}

// Close stops Run.
func (a *Poller) Close() {
	a.closed.Store(true)
	_ = a.f.Close()
}

// Configure adapts batching to the advert intervals of a configuration.
func (a *Poller) Configure(c *config.Config) { a.gather.Store(int64(gatherFor(c))) }

// Run calls ready with the readable descriptors, and waits for the matching Read, until the Poller
// is closed or done is. It calls failed when waiting fails, and with nil when it works again.
func (a *Poller) Run(done <-chan struct{}, ready func(fds []int), failed func(error)) {
	defer a.pause.Close()
	var before time.Time
	trouble := false
	for {
		fds, err := a.wait()
		if err != nil {
			if errors.Is(err, os.ErrClosed) {
				return
			}
			failed(err)
			time.Sleep(time.Second) // the worker still polls before a timeout
			trouble = true
			continue
		}
		if trouble {
			failed(nil)
			trouble = false
		}
		woke := time.Now()
		ready(fds)
		select {
		case <-a.taken:
		case <-done:
			return
		}
		if gather := time.Duration(a.gather.Load()); woke.Sub(before) <= 2*gather { // under load
			a.pause.Sleep(gather)
		}
		before = woke
		for _, fd := range fds {
			a.rearm(fd)
		}
	}
}

// Read calls receive for each signalled socket that is still open, and lets Run continue.
func (a *Poller) Read(fds []int, receive func(*Socket)) {
	for _, fd := range fds {
		if s := a.sockets[fd]; s != nil {
			receive(s)
		}
	}
	a.taken <- struct{}{}
}
