package advert

import (
	"errors"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/internal/base/nowait"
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
// batches packets, because a wake-up costs more than a packet.
type Poller struct {
	epoll   *nowait.Epoll
	sockets map[int]*Socket // by descriptor
	taken   chan struct{}   // the signalled sockets were read
	pause   *clock.Alarm    // for batching; Run closes it
	gather  atomic.Int64    // nanoseconds; see gatherFor
}

// NewPoller returns a Poller without sockets.
func NewPoller() (*Poller, error) {
	epoll, err := nowait.NewEpoll()
	if err != nil {
		return nil, err
	}
	pause, err := clock.NewAlarm()
	if err != nil {
		_ = epoll.Close()
		return nil, err
	}
	return &Poller{epoll: epoll, pause: pause, sockets: map[int]*Socket{}, taken: make(chan struct{}, 1)}, nil
}

// Add starts watching a socket.
func (a *Poller) Add(s *Socket) error {
	a.sockets[s.listener()] = s
	return a.epoll.Arm(unix.EPOLL_CTL_ADD, s.listener())
}

// Remove must be called before a socket is closed.
func (a *Poller) Remove(s *Socket) { delete(a.sockets, s.listener()) }

// rearm allows a descriptor to be signalled again, immediately if data is left. A closed descriptor
// is ignored.
func (a *Poller) rearm(fd int) { _ = a.epoll.Arm(unix.EPOLL_CTL_MOD, fd) }

// wait returns the descriptors with pending data or errors, or os.ErrClosed.
func (a *Poller) wait() (fds []int, err error) {
	var events [64]unix.EpollEvent
	n, err := a.epoll.Wait(events[:])
	for _, ev := range events[:n] {
		fds = append(fds, int(ev.Fd))
	}
	return fds, err
}

// Close stops Run.
func (a *Poller) Close() { _ = a.epoll.Close() }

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
