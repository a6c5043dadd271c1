package supervisor

import (
	"bufio"
	"os"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"quorate/internal/base/nowait"
)

// lifelineEnd is the watchdog's end of a Lifeline. Once the worker is ready it is kept out of Go's
// poller and read at each look, so that a sign of life wakes nobody.
type lifelineEnd struct {
	mu sync.Mutex
	fd int // -1 before the worker is ready, and after its end

	early atomic.Uint32 // signs of life that were read together with the first line
}

// follow reads the pipe r until the worker has ended. It calls ready after the first line.
func (l *lifelineEnd) follow(r *os.File, ended <-chan struct{}, ready func()) {
	said := bufio.NewReader(r)
	_, err := said.ReadSlice('\n') // fails also if the worker says too much
	l.early.Add(uint32(said.Buffered()))
	fd := -1
	if err == nil {
		fd = detach(r)
	}
	_ = r.Close()
	if err != nil {
		return
	}
	l.set(fd)
	ready()
	<-ended
	l.set(-1)
}

// detach returns a non-blocking duplicate of a pipe, or -1.
func detach(r *os.File) (fd int) {
	fd = -1
	if raw, err := r.SyscallConn(); err == nil {
		_ = raw.Control(func(of uintptr) { fd, _ = unix.FcntlInt(of, unix.F_DUPFD_CLOEXEC, 3) })
	}
	return fd
}

func (l *lifelineEnd) set(fd int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.fd >= 0 {
		_ = unix.Close(l.fd)
	}
	l.fd = fd
}

// beats returns how many signs of life have come since the last call.
func (l *lifelineEnd) beats() uint32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.fd < 0 {
		return 0
	}
	var signs [4 << 10]byte
	n, _ := nowait.Read(l.fd, signs[:])
	return l.early.Swap(0) + uint32(max(n, 0))
}
