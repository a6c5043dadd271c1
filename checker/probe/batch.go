package probe

import (
	"bufio"
	"container/heap"
	"context"
	"errors"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"quorate/checker"
	"quorate/config"
)

// Attempt asks a Batch to carry out a check once.
type Attempt struct {
	ID     string
	Check  *config.Check
	Server netip.Addr // completes a shared Check; see config.Check.For

	url   int // of an HTTP_GET: how many are good already
	began time.Time
}

func (a *Attempt) target() netip.AddrPort { return a.Check.For(a.Server).Target() }

// Answer is what came of the Attempt with the same ID.
type Answer struct {
	ID   string
	Took time.Duration
	checker.Result
}

// Batch carries out TCP_CHECK and HTTP_GET, of which a director may have tens of thousands. One
// goroutine does so for all, with few system calls and few wake-ups. See [Fits] for which; the
// answers are those of [Run].
//
// The third packet of a handshake is held back until there is something to say. A TCP_CHECK has
// nothing to say: when the server has answered it gives up the connection, as HAProxy does. The
// server's kernel forgets it, and its program, which might count clients that come and say nothing,
// never hears of it. That also halves the cost, most of which is the kernel's. A server that takes
// longer to answer sees a connection that is closed at once.
//
// After an HTTP_GET the connection is given up, too, if the server has closed its end: that leaves
// no TIME_WAIT on either host. Otherwise the server gets a FIN.
type Batch struct {
	out    func([]Answer)
	limit  int // connections at the same time
	fd     int // of epoll(7)
	poll   *os.File
	rc     syscall.RawConn
	ctx    context.Context // of the goroutines for long answers
	cancel context.CancelFunc

	mu     sync.Mutex // and for the deadline of poll: what is new must end a wait
	queue  []Attempt
	aside  int // attempts that have a goroutine of their own
	closed bool

	// of the goroutine
	open    []*dialog // by file descriptor
	ends    dialogs   // those that are waited for
	free    []*dialog
	fresh   []unix.PollFd // those that begin
	idle    [2][]int      // sockets that can connect again, of IPv4 and IPv6
	answers []Answer
	events  [256]unix.EpollEvent
	buf     [maxShort]byte

	// Reused for every response, to avoid allocations.
	received beginning
	response response
}

// Fits reports whether a Batch can carry out a check.
func Fits(c *config.Check) bool {
	if c.Bind != nil || !c.Target().IsValid() || c.Target().Addr().Zone() != "" {
		return false
	}
	// What a regex searches depends on the reads in which the response arrives, and a Batch reads late to merge them.
	if c.HTTP != nil && slices.ContainsFunc(c.HTTP.URLs, func(u *config.URL) bool { return u.Regex.V != "" }) {
		return false
	}
	said := 0
	for _, h := range c.Headers {
		said += len(h.Name) + len(h.Value)
	}
	// a longer question may not fit into a socket
	return c.Kind == "TCP_CHECK" || c.Kind == "HTTP_GET" && said < maxShort/2
}

// NewBatch returns one that has at most limit connections at the same time. It calls out from
// several goroutines.
func NewBatch(limit int, out func([]Answer)) (*Batch, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("epoll_create1", err)
	}
	if err := unix.SetNonblock(fd, true); err != nil { // so that the runtime waits for it, and no thread
		_ = unix.Close(fd)
		return nil, os.NewSyscallError("fcntl", err)
	}
	b := &Batch{out: out, limit: limit, fd: fd, poll: os.NewFile(uintptr(fd), "checks"),
		response: response{buf: bufio.NewReaderSize(nil, pieceSize)}}
	if b.rc, err = b.poll.SyscallConn(); err == nil {
		err = b.poll.SetReadDeadline(time.Time{})
	}
	if err != nil {
		_ = b.poll.Close()
		return nil, err
	}
	b.ctx, b.cancel = context.WithCancel(context.Background())
	go b.run()
	return b, nil
}

// Start adds attempts. It does not wait, and does not keep list.
func (b *Batch) Start(list []Attempt) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.queue = append(b.queue, list...)
	b.wake()
}

// Close ends all attempts without an answer.
func (b *Batch) Close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	b.cancel()
	b.wake()
}

func (b *Batch) wake() { _ = b.poll.SetReadDeadline(time.Unix(1, 0)) }

func (b *Batch) run() {
	defer b.poll.Close()
	for {
		b.mu.Lock()
		room := b.limit - len(b.ends) - b.aside
		closed, some := b.closed, len(b.queue) > 0 && room > 0
		var list []Attempt
		if some {
			n := min(len(b.queue), room, len(b.events))
			list = b.queue[:n:n]
			if b.queue = b.queue[n:]; len(b.queue) == 0 {
				b.queue = nil
			}
		} else {
			var next time.Time
			if len(b.ends) > 0 {
				next = b.ends[0].ends
			}
			_ = b.poll.SetReadDeadline(next)
		}
		b.mu.Unlock()
		switch {
		case closed:
			for _, d := range b.ends {
				b.close(d)
			}
			for _, fd := range slices.Concat(b.idle[0], b.idle[1]) {
				closeRaw(fd)
			}
			return
		case some:
			b.begin(list)
		default:
			n := 0
			if err := b.rc.Read(func(uintptr) bool {
				n = epollRaw(b.fd, b.events[:])
				return n > 0
			}); err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
				return // cannot be: only this goroutine closes it
			}
			now := time.Now()
			for _, ev := range b.events[:n] {
				if d := b.open[ev.Fd]; d != nil {
					b.serve(d, ev.Events, now)
				}
			}
			if n > 0 {
				time.Sleep(pause)
			}
		}
		for now := time.Now(); len(b.ends) > 0 && !b.ends[0].ends.After(now); {
			b.fail(b.ends[0], os.ErrDeadlineExceeded)
		}
		if len(b.answers) > 0 {
			b.out(b.answers)
			b.answers = nil
		}
	}
}

const (
	soon = time.Millisecond // when most servers have answered a SYN
	// when most have answered a question, and between two looks at those that take longer: to wake
	// up for each costs more than to serve it
	pause = 4 * time.Millisecond
	// The kernel sends the third packet after 200 ms in any case (TCP_DELACK_MAX), and from then on
	// the server would see an error.
	givenUp = 100 * time.Millisecond
)

// begin connects. Who answers soon costs one look at all of them; the others are waited for.
func (b *Batch) begin(list []Attempt) {
	now := time.Now()
	b.answers = slices.Grow(b.answers, len(list))
	b.fresh = b.fresh[:0]
	for _, a := range list {
		if a.began.IsZero() { // else another page was good
			a.began = now
		}
		var d *dialog
		if n := len(b.free); n > 0 {
			d, b.free = b.free[n-1], b.free[:n-1]
		} else {
			d = new(dialog)
		}
		*d = dialog{Attempt: a, fd: -1, at: -1, ends: now.Add(a.Check.ConnectTimeout.V)}
		if err := b.connect(d); err != nil {
			b.fail(d, err)
			continue
		}
		b.fresh = append(b.fresh, unix.PollFd{Fd: int32(d.fd), Events: unix.POLLOUT})
	}
	began := now
	for round := 0; round < 2 && len(b.fresh) > 0; round++ { // connected, answered
		if round == 0 {
			sleepRaw(soon)
		} else {
			time.Sleep(pause)
		}
		pollRaw(b.fresh)
		now = time.Now()
		left := b.fresh[:0]
		for _, p := range b.fresh {
			d := b.open[p.Fd]
			d.unheard = p.Revents == unix.POLLOUT && d.Check.Kind == "TCP_CHECK" && d.Check.Proxy.V == "" &&
				now.Sub(began) < givenUp
			if p.Revents != 0 {
				b.serve(d, uint32(p.Revents), now)
			}
			if b.open[p.Fd] != d {
				continue // it is over
			}
			if d.asked {
				p.Events = unix.POLLIN | unix.POLLRDHUP
			}
			left = append(left, p)
		}
		b.fresh = left
	}
	for _, p := range b.fresh {
		d := b.open[p.Fd]
		heap.Push(&b.ends, d)
		events := uint32(unix.EPOLLIN | unix.EPOLLRDHUP | unix.EPOLLET)
		if !d.asked {
			events |= unix.EPOLLOUT
		}
		if no := epollCtlRaw(b.fd, unix.EPOLL_CTL_ADD, d.fd, events); no != 0 {
			b.fail(d, no)
		}
	}
}

func (b *Batch) connect(d *dialog) error {
	to, from := d.target(), d.Check.BindTo.V
	fd, err := b.socket(to.Addr().Is4(), from.IsValid())
	if err != nil {
		return err
	}
	d.fd = fd
	for len(b.open) <= fd {
		b.open = append(b.open, nil)
	}
	b.open[fd] = d
	if from.IsValid() {
		setRaw(fd, unix.SOL_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1) // else there is one connection for each port
		if err := unix.Bind(fd, sockaddr(from, 0)); err != nil {
			return err
		}
	}
	if no := connectRaw(fd, to); no != unix.EINPROGRESS && no != 0 {
		return no
	}
	return nil
}

// socket takes an idle one if there is one.
func (b *Batch) socket(four, fresh bool) (int, error) {
	idle, family := &b.idle[1], unix.AF_INET6
	if four {
		idle, family = &b.idle[0], unix.AF_INET
	}
	if n := len(*idle); n > 0 && !fresh {
		fd := (*idle)[n-1]
		*idle = (*idle)[:n-1]
		return fd, nil
	}
	fd, no := socketRaw(family)
	if no != 0 {
		return 0, no
	}
	setRaw(fd, unix.SOL_TCP, unix.TCP_DEFER_ACCEPT, 1) // of a client: to hold back the third packet
	return fd, nil
}

// close ends the connection of a dialog. If nobody hears of it, it is given up, and the socket can
// connect again.
func (b *Batch) close(d *dialog) {
	if d.fd < 0 {
		return
	}
	b.open[d.fd] = nil
	idle := &b.idle[1]
	if d.target().Addr().Is4() {
		idle = &b.idle[0]
	}
	if d.unheard && !d.Check.BindTo.V.IsValid() && len(*idle) < len(b.events) &&
		connectRaw(d.fd, netip.AddrPort{}) == 0 {
		if d.at >= 0 { // it was waited for, and will be waited for again
			_ = epollCtlRaw(b.fd, unix.EPOLL_CTL_DEL, d.fd, 0)
		}
		*idle = append(*idle, d.fd)
		return
	}
	closeRaw(d.fd)
}
