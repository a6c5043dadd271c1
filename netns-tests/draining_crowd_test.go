package netnstests

import (
	"errors"
	"fmt"
	"io"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"
)

// A crowd is more connections than a process may have file descriptors for. Both ends of each are kept in the
// queue of a socket pair, and taken out for their turn.
type crowd struct {
	*world
	count int
	shelf [2]int
}

// connEnds are the sockets of one connection.
type connEnds struct{ client, server int }

// crowdBatch is the number of connections in one message of the queue.
const crowdBatch = 125

// openCrowd connects the client behind the router to the IPv4 VIP on d1.
func (s drainingSite) openCrowd(count int) *crowd {
	const perAddress = 20_000
	c := &crowd{world: s.world, count: count}
	var listener int
	s.check(s.lab.Host("d1").Do(func() (err error) {
		listener, err = patientSocket() // accepted sockets inherit its timeout
		return errors.Join(err, unix.Bind(listener, &unix.SockaddrInet4{Port: manyPort}),
			unix.Listen(listener, 128))
	}))
	shelf, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	s.check(err)
	c.shelf = shelf
	s.Cleanup(func() { _, _, _ = unix.Close(shelf[0]), unix.Close(shelf[1]), unix.Close(listener) })
	s.check(unix.SetsockoptInt(shelf[0], unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, 1<<22))
	for n := 0; n < count; n += crowdBatch {
		from := netip.AddrFrom4([4]byte{203, 0, 113, byte(20 + n/perAddress)})
		if n%perAddress == 0 {
			s.ip("client", fmt.Sprintf("address add %v/24 dev eth0", from))
		}
		batch := make([]connEnds, crowdBatch)
		s.check(s.lab.Host("client").Do(func() (err error) {
			for k := 0; k < crowdBatch && err == nil; k++ {
				source := &unix.SockaddrInet4{Addr: from.As4(), Port: 10_000 + n%perAddress + k}
				batch[k], err = connectEnds(source, listener)
			}
			return err
		}))
		c.put(batch)
	}
	return c
}

func patientSocket() (int, error) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	limit := &unix.Timeval{Sec: 30}
	return fd, errors.Join(err, unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, limit))
}

func connectEnds(from unix.Sockaddr, listener int) (ends connEnds, err error) {
	if ends.client, err = patientSocket(); err != nil {
		return ends, err
	}
	err = errors.Join(unix.Bind(ends.client, from),
		unix.Connect(ends.client, &unix.SockaddrInet4{Addr: vip.As4(), Port: manyPort}))
	if err != nil {
		return ends, err
	}
	for err = unix.EINTR; errors.Is(err, unix.EINTR); {
		ends.server, _, err = unix.Accept4(listener, unix.SOCK_CLOEXEC)
	}
	return ends, err
}

func (c *crowd) put(batch []connEnds) {
	var fds []int
	for _, ends := range batch {
		fds = append(fds, ends.client, ends.server)
	}
	c.check(unix.Sendmsg(c.shelf[0], []byte{0}, unix.UnixRights(fds...), nil, 0))
	for _, fd := range fds {
		_ = unix.Close(fd)
	}
}

func (c *crowd) take() (batch []connEnds) {
	control := make([]byte, unix.CmsgSpace(2*crowdBatch*4))
	_, n, _, _, err := unix.Recvmsg(c.shelf[1], make([]byte, 1), control, unix.MSG_CMSG_CLOEXEC)
	c.check(err)
	messages, err := unix.ParseSocketControlMessage(control[:n])
	c.check(err)
	fds, err := unix.ParseUnixRights(&messages[0])
	c.check(err)
	for k := range crowdBatch {
		batch = append(batch, connEnds{fds[2*k], fds[2*k+1]})
	}
	return batch
}

// withSome lends the next n connections, which must be whole batches.
func (c *crowd) withSome(n int, use func([]connEnds)) {
	var some []connEnds
	for len(some) < n {
		some = append(some, c.take()...)
	}
	use(some)
	for ; len(some) > 0; some = some[crowdBatch:] {
		c.put(some[:crowdBatch])
	}
}

// exchange uses each connection once, and returns the CPU time of the calling thread for that.
func (c *crowd) exchange() (used time.Duration) {
	for range c.count / crowdBatch {
		c.withSome(crowdBatch, func(batch []connEnds) {
			before := clockTime(unix.CLOCK_THREAD_CPUTIME_ID)
			c.check(exchangeOn(batch))
			used += clockTime(unix.CLOCK_THREAD_CPUTIME_ID) - before
		})
	}
	return used
}

// exchangeOn sends a request of 100 bytes on all connections, and then answers each. The clients acknowledge
// at once, because a timer would do that outside the calling thread.
func exchangeOn(conns []connEnds) error {
	const acknowledgeOnce = 2 // an even value of TCP_QUICKACK keeps later acknowledgements delayed
	message := make([]byte, 100)
	send := func(fd int) error {
		_, err := unix.Write(fd, message)
		return err
	}
	receive := func(fd int) error {
		n, err := unix.Read(fd, message)
		for errors.Is(err, unix.EINTR) {
			n, err = unix.Read(fd, message)
		}
		if err == nil && n < len(message) {
			return io.ErrUnexpectedEOF
		}
		return err
	}
	for _, c := range conns {
		if err := send(c.client); err != nil {
			return err
		}
	}
	for _, c := range conns {
		if err := errors.Join(receive(c.server), send(c.server), receive(c.client),
			unix.SetsockoptInt(c.client, unix.IPPROTO_TCP, unix.TCP_QUICKACK, acknowledgeOnce)); err != nil {
			return err
		}
	}
	return nil
}
