package kernel

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"quorate/ipvs/connsync"
)

const (
	// injectWindow is how many bytes the backup daemon gets before it has read those before. Its
	// socket has room for twice as much with the kernel's defaults.
	injectWindow = 48 << 10
	// injectMessage is the most that one message has: a socket's buffer is charged up to twice the
	// size.
	injectMessage = 16 << 10
	// injectAttempts is how often connections are sent that the kernel has lost.
	injectAttempts = 5
	// injectPause is between two looks at what the daemon has read. It gets longer.
	injectPause = 50 * time.Microsecond
	// injectPatience is how long the daemon may read nothing.
	injectPatience = 5 * time.Second
)

var (
	// ErrNoDaemon means that there is no backup daemon as ipvs.LocalDaemons has it.
	ErrNoDaemon = errors.New("no sync daemon is listening on the loopback interface; check with \"ipvsadm " +
		"-L --daemon\"")
	// ErrLost means that the kernel has lost connections again and again: somebody else floods the
	// daemon.
	ErrLost = errors.New("the kernel's sync daemon keeps dropping connection sync messages")
)

// Inject gives connections to the kernel, which follow each other as in a message, and returns
// when it has them. Those of services and real servers that it does not know yet must be injected
// again later: it does not find them by itself.
func (s *Sync) Inject(ctx context.Context, entries []byte, count int) error {
	for m, attempts := connsync.Entries(entries, count), 0; count > 0; {
		rest, left, err := s.send(m, count, injectWindow>>attempts)
		if err == nil {
			err = s.waitForMark(ctx)
		}
		var now taker
		if err == nil {
			now, err = s.drain(ctx)
		}
		if err != nil {
			return fmt.Errorf("cannot add synced connections to IPVS: %w", err)
		}
		if now == s.taker {
			m, count, attempts = rest, left, 0
			continue
		}
		s.taker = now // it has lost something, or is another daemon
		if attempts++; attempts == injectAttempts {
			return ErrLost
		}
	}
	return nil
}

// send sends as much as fits into a window, and returns the rest.
func (s *Sync) send(m connsync.Message, count, window int) (rest connsync.Message, left int, err error) {
	for sent := 0; count > 0 && sent < window; {
		for rest = m; count > 0; count-- {
			e := m.Next()
			if e == nil {
				return m, 0, m.Err()
			}
			if !s.writer.Add(e) {
				break
			}
			rest = m
		}
		m = rest
		b := s.writer.Message()
		if err := s.write(b); err != nil {
			return m, count, err
		}
		sent += len(b)
	}
	return m, count, nil
}

func (s *Sync) write(b []byte) error {
	raw, err := s.out.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	err = raw.Write(func(fd uintptr) bool {
		failed = unix.Sendto(int(fd), b, 0, &s.to)
		return !errors.Is(failed, unix.EAGAIN)
	})
	return errors.Join(err, os.NewSyscallError("sendto", failed))
}

// waitForMark sends a message without connections, and waits until it comes back. It goes to all
// who listen, so the daemon has it too, and in its socket are all that were sent before: on a busy
// host that takes a while. The daemon ignores it, since its ID is another one each time.
func (s *Sync) waitForMark(ctx context.Context) error {
	if s.mark++; s.mark <= s.writer.ID {
		s.mark = s.writer.ID + 1
	}
	if err := errors.Join(s.out.SetReadDeadline(time.Now().Add(injectPatience)),
		s.write(connsync.Empty(s.mark))); err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { _ = s.out.SetReadDeadline(time.Unix(0, 1)) })
	defer stop()
	for b := [connsync.HeaderSize + 1]byte{}; ; {
		n, err := s.out.Read(b[:])
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil && !errors.Is(err, io.EOF): // that is an empty datagram
			return err
		case n == connsync.HeaderSize && b[1] == s.mark:
			return nil
		}
	}
}

// taker is the socket of a backup daemon. It is another one when the daemon has lost something.
type taker struct{ inode, drops uint64 }

// drain waits until the daemon has read everything.
func (s *Sync) drain(ctx context.Context) (taker, error) {
	began, last := time.Now(), uint64(0)
	for pause := injectPause; ; pause = min(2*pause, 10*time.Millisecond) {
		t, unread, err := s.findTaker()
		if err != nil || unread == 0 {
			return t, err
		}
		if unread != last {
			began, last = time.Now(), unread
		} else if time.Since(began) > injectPatience {
			return t, fmt.Errorf("the kernel's sync daemon has been unresponsive for %v", injectPatience)
		}
		select {
		case <-ctx.Done():
			return t, ctx.Err()
		case <-time.After(pause):
		}
	}
}

// findTaker looks for the daemon's socket in /proc/net/udp, and returns how many bytes wait there.
func (s *Sync) findTaker() (t taker, unread uint64, err error) {
	if _, err := s.sockets.Seek(0, io.SeekStart); err != nil {
		return t, 0, err
	}
	for s.lines.Reset(s.sockets); ; {
		line, err := s.lines.ReadSlice('\n')
		if errors.Is(err, io.EOF) {
			return t, 0, ErrNoDaemon
		}
		if err != nil {
			return t, 0, err
		}
		if !bytes.Contains(line, []byte(s.backup)) {
			continue
		}
		// number, local address, remote one, state, bytes to send and to read, timer,
		// retransmissions, user, timeout, inode, references, pointer, drops
		f := strings.Fields(string(line))
		if len(f) < 13 || f[1] != s.backup {
			continue
		}
		_, waits, _ := strings.Cut(f[4], ":")
		var errs [3]error
		unread, errs[0] = strconv.ParseUint(waits, 16, 64)
		t.inode, errs[1] = strconv.ParseUint(f[9], 10, 64)
		t.drops, errs[2] = strconv.ParseUint(f[12], 10, 64)
		return t, unread, errors.Join(errs[:]...)
	}
}

// procAddress is an address as in /proc/net/udp.
func procAddress(ip [4]byte, port int) string {
	return fmt.Sprintf("%08X:%04X", binary.NativeEndian.Uint32(ip[:]), port)
}
