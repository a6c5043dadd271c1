package spawn

import (
	"errors"
	"io"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// upgradePoll is how often a drain process that has outlived its Spawner looks for a new program file.
	upgradePoll = 500 * time.Millisecond
	// handOverLimit is how long the successor has to accept a pipe.
	handOverLimit = 10 * time.Second
)

// heldPipes are the pipes that the drain process reads.
type heldPipes struct {
	readers sync.WaitGroup

	mu   sync.Mutex
	open map[int][]int // the descriptors of each message, by the first one
}

// runDrain is the drain process. It receives pipes on its standard input.
//
// It can outlive any number of upgrades. needrestart restarts a service in which a process runs a deleted program,
// which would move the VIPs. The process therefore passes its pipes to the new program.
func runDrain() {
	signal.Ignore(syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	_ = os.WriteFile("/proc/self/comm", []byte(drainName), 0)
	path, _ := os.Executable()
	tried, _ := os.Stat(ownProgram)
	pipes := &heldPipes{open: map[int][]int{}}
	pipes.receive()
	ended := make(chan struct{})
	go func() { pipes.readers.Wait(); close(ended) }()
	for {
		if installed, err := os.Stat(path); err == nil && !isSameVersion(installed, tried) {
			if tried = installed; pipes.handOver(path) {
				return
			}
		}
		select {
		case <-ended:
			return
		case <-time.After(upgradePoll):
		}
	}
}

// isSameVersion also tells a file that is still being written from the finished one.
func isSameVersion(a, b os.FileInfo) bool {
	return os.SameFile(a, b) && a.Size() == b.Size() && a.Mode() == b.Mode()
}

// receive starts a reader for each message, until the sender has closed the socket.
func (p *heldPipes) receive() {
	data, control := make([]byte, 1), make([]byte, unix.CmsgSpace(2*4))
	for {
		n, size, _, _, err := unix.Recvmsg(0, data, control, unix.MSG_CMSG_CLOEXEC)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil || n == 0 {
			return
		}
		messages, err := unix.ParseSocketControlMessage(control[:size])
		if err != nil || len(messages) != 1 {
			continue
		}
		if fds, _ := unix.ParseUnixRights(&messages[0]); len(fds) > 0 {
			p.mu.Lock()
			p.open[fds[0]] = fds
			p.mu.Unlock()
			p.readers.Go(func() { p.discard(fds) })
		}
	}
}

// discard reads first the gate and then the output to its end.
func (p *heldPipes) discard(fds []int) {
	var files []*os.File
	for _, fd := range slices.Backward(fds) {
		f := os.NewFile(uintptr(fd), "pipe")
		_, _ = io.Copy(io.Discard, f)
		files = append(files, f)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.open, fds[0])
	for _, f := range files {
		_ = f.Close()
	}
}

// handOver starts another program as a drain process, and reports whether that has accepted all pipes. It uses the
// Spawner's protocol, so the program may be of an earlier release.
func (p *heldPipes) handOver(program string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.open) == 0 {
		return true
	}
	var next drain
	if next.restart(program) != nil {
		return false
	}
	defer next.close()
	for _, fds := range p.open {
		if next.send(fds...) != nil || !next.awaitReceipt() {
			return false
		}
	}
	return true
}

// awaitReceipt reports whether the drain process has read all that was sent to it, and still runs.
func (d *drain) awaitReceipt() bool {
	fd := int(d.socket.Fd())
	for began := time.Now(); time.Since(began) < handOverLimit; time.Sleep(time.Millisecond) {
		if unread, err := unix.IoctlGetInt(fd, unix.SIOCOUTQ); err != nil || unread == 0 {
			hungUp, pollErr := unix.Poll([]unix.PollFd{{Fd: int32(fd)}}, 0) // its exit empties the queue too
			return errors.Join(err, pollErr) == nil && hungUp == 0
		}
	}
	return false
}
