package spawn

import (
	"bytes"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// output collects the last line that a script prints.
type output struct {
	read, write *os.File
	release     *os.File // closing it hands the pipe over to the drain process
	last        lastLine // belongs to the copying goroutine until copied is closed
	copied      chan struct{}
}

// newOutput creates the pipe for one run of a script.
func newOutput(d *drain) (*output, error) {
	var pipe [2]int
	if err := unix.Pipe2(pipe[:], unix.O_CLOEXEC); err != nil {
		return nil, err
	}
	o := &output{copied: make(chan struct{})}
	err := unix.SetNonblock(pipe[0], true)
	if err == nil {
		o.release, err = d.hold(pipe[0])
	}
	if err != nil {
		_, _ = unix.Close(pipe[0]), unix.Close(pipe[1])
		return nil, err
	}
	o.read, o.write = os.NewFile(uintptr(pipe[0]), "output"), os.NewFile(uintptr(pipe[1]), "output")
	go func() {
		defer close(o.copied)
		_, _ = io.Copy(&o.last, o.read)
	}()
	return o, nil
}

// finish returns the last line after the script has exited. It reads what is in the pipe and does
// not wait for background programs that still have it open.
func (o *output) finish() string {
	if o == nil {
		return ""
	}
	_ = o.read.SetReadDeadline(time.Now())
	<-o.copied
	_ = o.read.SetReadDeadline(time.Time{})
	if raw, err := o.read.SyscallConn(); err == nil {
		unread := 0
		_ = raw.Control(func(fd uintptr) { unread, _ = unix.IoctlGetInt(int(fd), unix.TIOCINQ) })
		_, _ = io.CopyN(&o.last, o.read, int64(unread))
	}
	_, _ = o.read.Close(), o.release.Close()
	return o.last.String()
}

// lastLine keeps the last non-empty line of an output, at most 200 bytes of it.
type lastLine struct {
	line []byte // complete
	part []byte // not ended yet
}

const lineLimit = 200

func (l *lastLine) Write(b []byte) (int, error) {
	n := len(b)
	for len(b) > 0 {
		piece, rest, ended := bytes.Cut(b, []byte("\n"))
		l.part = append(l.part, piece[:min(lineLimit-len(l.part), len(piece))]...)
		if ended {
			if len(bytes.TrimSpace(l.part)) > 0 {
				l.line = append(l.line[:0], l.part...)
			}
			l.part = l.part[:0]
		}
		b = rest
	}
	return n, nil
}

func (l *lastLine) String() string {
	b := l.line
	if len(bytes.TrimSpace(l.part)) > 0 {
		b = l.part
	}
	text := strings.Map(func(r rune) rune { // for logs and terminals: no control characters
		if r < ' ' || r == 0x7f {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(string(b), "?"))
	return strings.TrimSpace(text)
}
