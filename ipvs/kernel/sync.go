package kernel

import (
	"bufio"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"

	"quorate/internal/base/nowait"
	"quorate/ipvs"
	"quorate/ipvs/connsync"
)

// Sync speaks with the kernel's two sync daemons in place of other directors: the master tells it
// of this host's connections, and it tells the backup of others. Both must run as
// ipvs.LocalDaemons says; whether they start before or after OpenSync does not matter.
//
//	s, err := kernel.OpenSync()
//	entries, count, err := s.Read(buf)            in one goroutine
//	err = s.Inject(ctx, entries, count)           in another one
//	err = s.Kick(ctx, backend)                    in a third one
//
// It belongs to the network namespace of the thread that called OpenSync.
type Sync struct {
	// Unguarded is why other users of this host than root can tell its kernel of connections; nil:
	// they cannot.
	Unguarded error

	reports *os.File      // outside Go's poller, which would wake the process for every message
	in      *nowait.Epoll // waits for reports
	buf     [4096]byte    // of one message: the master sends short ones, see ipvs.LocalDaemons
	receive func(socket int) ([]byte, error)
	garbled atomic.Uint64

	out     *os.File
	to      unix.SockaddrInet4
	mark    byte
	writer  connsync.Writer
	sockets *os.File // /proc/net/udp
	lines   bufio.Reader
	backup  string // its address there
	taker   taker  // as it was last

	kick    kicker
	markers markers
}

const (
	// syncBuffer has room for 400,000 connections that are told at once. The memory is used only
	// then.
	syncBuffer = 16 << 20
	// loopback is the index of lo in every network namespace.
	loopback = 1
)

// syncGroup is where daemons multicast by default.
var syncGroup = [4]byte{224, 0, 0, 81}

// OpenSync opens the sockets, and has the firewall guard them. IPVS must be loaded, which Open
// does. See RemoveSync.
func OpenSync() (*Sync, error) {
	s, _, err := OpenSyncWith(nil, nil)
	return s, err
}

// OpenSyncWith is OpenSync for a process that continues the work of another. It reads the reports from that one's
// socket unless that is nil, and returns the socket in use, which belongs to the Sync. Unless receive is nil, it replaces
// recv(2) on that socket, and must fail with EAGAIN instead of waiting.
func OpenSyncWith(reports *os.File, receive func(socket int) ([]byte, error)) (*Sync, *os.File, error) {
	s, err := openSyncOn(reports)
	if receive != nil {
		s.receive = receive
	}
	if err == nil {
		err = s.kick.open()
	}
	if err != nil {
		_ = s.Close()
		return nil, nil, fmt.Errorf("cannot open the sockets used to reach the kernel's IPVS sync daemons: %w", err)
	}
	return s, s.reports, nil
}

func openSyncOn(reports *os.File) (*Sync, error) {
	master, backup := ipvs.LocalDaemons()
	s := &Sync{backup: procAddress(syncGroup, backup.Port),
		to:     unix.SockaddrInet4{Addr: syncGroup, Port: backup.Port},
		writer: connsync.Writer{ID: byte(backup.ID), Max: injectMessage}, reports: reports}
	s.receive = s.recv
	if guardLoopback() != nil {
		s.Unguarded = guard()
	}
	// The kernel does not report an address again that the previous process has just used.
	first := markerCount + rand.Uint32N(markerCount)
	s.markers.sent.Store(first)
	s.markers.read.Store(first)
	var err error
	if reports == nil {
		s.reports, err = listenWith(syncGroup, master.Port, 0)
	}
	if err == nil {
		s.in, err = nowait.NewEpoll()
	}
	if err == nil {
		err = control(s.reports, func(fd int) error { return s.in.Arm(unix.EPOLL_CTL_ADD, fd) })
	}
	if err == nil { // the address tells it from the daemon's in /proc/net/udp
		s.out, err = listen([4]byte{}, backup.Port)
	}
	if err == nil {
		err = control(s.out, takeOnlyGroup)
	}
	if err == nil { // as long as it is open it shows this namespace
		s.sockets, err = os.Open("/proc/thread-self/net/udp")
	}
	return s, err
}

// listen opens a socket that gets what is multicast to a port on lo. It does not block, so that
// Close ends a Read.
func listen(addr [4]byte, port int) (*os.File, error) {
	return listenWith(addr, port, unix.SOCK_NONBLOCK)
}

func listenWith(addr [4]byte, port, flags int) (*os.File, error) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|flags, 0)
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, syncBuffer) // it works with less, too
	err = errors.Join(
		// The daemon has the same port, and so has a worker that has not ended yet.
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1),
		unix.BindToDevice(fd, "lo"),
		unix.SetsockoptInt(fd, unix.SOL_IP, unix.IP_MULTICAST_ALL, 0),
		unix.SetsockoptIPMreqn(fd, unix.SOL_IP, unix.IP_ADD_MEMBERSHIP,
			&unix.IPMreqn{Multiaddr: syncGroup, Ifindex: loopback}),
		unix.SetsockoptIPMreqn(fd, unix.SOL_IP, unix.IP_MULTICAST_IF, &unix.IPMreqn{Ifindex: loopback}),
		unix.Bind(fd, &unix.SockaddrInet4{Addr: addr, Port: port}))
	if err != nil {
		_ = unix.Close(fd)
		return nil, err
	}
	return os.NewFile(uintptr(fd), "sync"), nil
}

// Close ends Read and Inject.
func (s *Sync) Close() error {
	var errs []error
	if s.in != nil {
		errs = append(errs, s.in.Close())
	}
	for _, f := range []*os.File{s.reports, s.out, s.sockets, s.kick.socket, s.kick.stats} {
		if f != nil {
			errs = append(errs, f.Close())
		}
	}
	return errors.Join(errs...)
}

// Read waits until the kernel tells of connections, and returns all that it has told, as they are
// in a message, see connsync.Entries. They are in b, of which it uses the capacity: 64 KB serve
// well.
func (s *Sync) Read(b []byte) (entries []byte, count int, err error) {
	entries = b[:0]
	for marked := false; ; {
		err = control(s.reports, func(fd int) error {
			for len(entries)+len(s.buf) <= cap(entries) || count == 0 {
				message, err := s.receive(fd)
				if errors.Is(err, unix.EAGAIN) && count == 0 && !marked {
					return s.in.Arm(unix.EPOLL_CTL_MOD, fd)
				} else if errors.Is(err, unix.EAGAIN) {
					return nil
				} else if err != nil {
					return os.NewSyscallError("recv", err)
				}
				m, err := connsync.Open(message)
				for e := m.Next(); e != nil; e = m.Next() {
					if !isKick(e) {
						entries = connsync.AppendEntry(entries, e)
						count++
					} else if s.markers.note(e) {
						marked = true
					}
				}
				if err != nil || m.Err() != nil {
					s.garbled.Add(1)
				}
			}
			return nil
		})
		if err != nil || count > 0 || marked {
			s.kick.reports.Add(uint64(count))
			return entries, count, err
		}
		var event [1]unix.EpollEvent
		if _, err := s.in.Wait(event[:]); err != nil {
			return nil, 0, err
		}
	}
}

func (s *Sync) recv(fd int) ([]byte, error) {
	n, err := nowait.Receive(fd, s.buf[:], 0)
	return s.buf[:max(n, 0)], err
}

// Lost is how many messages the kernel had no room for, because nobody has read those before, and
// how many could not be understood.
func (s *Sync) Lost() (unread, garbled uint64) {
	garbled = s.garbled.Load()
	raw, err := s.reports.SyscallConn()
	if err != nil {
		return 0, garbled
	}
	_ = raw.Control(func(fd uintptr) {
		var info [9]uint32 // SK_MEMINFO_*, the last one is SK_MEMINFO_DROPS
		size := uint32(unsafe.Sizeof(info))
		if _, _, no := unix.Syscall6(unix.SYS_GETSOCKOPT, fd, unix.SOL_SOCKET, unix.SO_MEMINFO,
			uintptr(unsafe.Pointer(&info)), uintptr(unsafe.Pointer(&size)), 0); no == 0 {
			unread = uint64(info[8])
		}
	})
	return unread, garbled
}
