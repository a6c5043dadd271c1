package userfile

import (
	"errors"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

var (
	errNamedPipe = errors.New("is a named pipe")
	errNoWriter  = errors.New("is a named pipe that no program writes to; start that program first")
)

// Open opens a file for reading. It refuses a named pipe, but not the pipe of a shell's <(command), which
// always has a writer.
func Open(path string) (*os.File, error) {
	return open(path, func(int) error { return errNamedPipe })
}

// writerWait is the time that the writer of a named pipe has to open it, as in "cmd >pipe & clusterctl".
const writerWait = time.Second

// OpenPiped is like Open, but accepts a named pipe once it has a writer, however slow that writer is. It
// waits for one for a second, and again whenever keepWaiting, which may be nil, returns true.
func OpenPiped(path string, keepWaiting func() bool) (*os.File, error) {
	return open(path, func(fd int) error {
		for end := time.Now().Add(writerWait); ; time.Sleep(10 * time.Millisecond) {
			if ok, err := hasWriter(fd); ok || err != nil {
				return err
			}
			if time.Now().After(end) {
				if keepWaiting == nil || !keepWaiting() {
					return errNoWriter
				}
				end = time.Now().Add(writerWait)
			}
		}
	})
}

// open opens a file without blocking. If it is a named pipe, admit decides.
func open(path string, admit func(fd int) error) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	var on unix.Statfs_t
	if st, err := f.Stat(); err != nil || st.Mode()&fs.ModeNamedPipe == 0 ||
		unix.Statfs(path, &on) != nil || on.Type == unix.PIPEFS_MAGIC {
		return f, nil //nolint:nilerr // the first read reports what is wrong
	}
	var refused error
	raw, err := f.SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) { refused = admit(int(fd)) })
	}
	if err = errors.Join(err, refused); err != nil {
		_ = f.Close()
		return nil, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	return f, nil
}

// hasWriter reports whether a pipe has or had a writer, without taking data from it.
func hasWriter(fd int) (bool, error) {
	if n, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0); n > 0 {
		return true, nil // data, or a writer has come and gone
	}
	var scratch [2]int
	if err := unix.Pipe2(scratch[:], unix.O_CLOEXEC); err != nil {
		return false, err
	}
	defer func() { _, _ = unix.Close(scratch[0]), unix.Close(scratch[1]) }()
	// On an empty pipe, tee(2) would block only if there is a writer.
	n, err := unix.Tee(fd, scratch[1], 1, unix.SPLICE_F_NONBLOCK)
	if errors.Is(err, unix.EAGAIN) {
		return true, nil
	}
	return n > 0, err
}
