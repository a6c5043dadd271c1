package probe

import (
	"bufio"
	"bytes"
	"container/heap"
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"quorate/checker"
	"quorate/config"
)

// What an answer may have to be judged by the goroutine of a Batch. Whatever is longer, or comes in
// more pieces, gets a goroutine of its own, and with it the bounds of [Run].
const (
	maxShort  = 32 << 10
	maxPieces = 8
)

// dialog is one connection of an attempt.
type dialog struct {
	Attempt
	fd       int
	at       int // in Batch.ends; -1: not there
	ends     time.Time
	last     time.Time // what comes later than this does not count, however steadily the server sends
	answered []byte    // the beginning of an answer that comes in pieces
	pieces   int
	asked    bool
	unheard  bool // the server does not notice how the connection ends
}

func (d *dialog) page() *config.URL { return d.Check.HTTP.URLs[d.url] }

// question is what the server is told first.
func (d *dialog) question(b []byte) []byte {
	if v := d.Check.Proxy.V; v != "" {
		var from netip.AddrPort
		if sa, err := unix.Getsockname(d.fd); err == nil {
			switch sa := sa.(type) {
			case *unix.SockaddrInet4:
				from = netip.AddrPortFrom(netip.AddrFrom4(sa.Addr), uint16(sa.Port))
			case *unix.SockaddrInet6:
				from = netip.AddrPortFrom(netip.AddrFrom16(sa.Addr), uint16(sa.Port))
			}
		}
		b = append(b, preamble(v, from, d.target())...)
	}
	if d.Check.HTTP != nil {
		b = request(b, d.Check.For(d.Server), d.page())
	}
	return b
}

// serve goes on with a connection that has news: events of poll(2) or epoll(7), which are the same.
func (b *Batch) serve(d *dialog, news uint32, now time.Time) {
	if d.asked {
		d.unheard = news == unix.EPOLLIN|unix.EPOLLRDHUP
		b.read(d, now)
		return
	}
	if news&(unix.EPOLLERR|unix.EPOLLHUP) != 0 {
		if no, err := unix.GetsockoptInt(d.fd, unix.SOL_SOCKET, unix.SO_ERROR); err == nil && no != 0 {
			b.fail(d, unix.Errno(no))
			return
		}
	}
	if text := d.question(b.buf[:0]); len(text) > 0 {
		if _, no := writeRaw(d.fd, text); no != 0 {
			b.fail(d, no)
			return
		}
	}
	if d.Check.HTTP == nil {
		b.end(d, good(Connected)) // closed as any client's, see tcp
		return
	}
	d.asked, d.last = true, now.Add(totalTime(d.Check))
	b.renew(d, now)
}

// read takes what has come of an answer, and judges it as soon as that is enough.
func (b *Batch) read(d *dialog, now time.Time) {
	for had := copy(b.buf[:], d.answered); ; {
		n, no := readRaw(d.fd, b.buf[had:])
		var end error
		switch {
		case no == unix.EAGAIN:
			d.answered = append(d.answered, b.buf[len(d.answered):had]...)
			return
		case no == unix.EINTR:
			continue
		case no != 0:
			end = no
		case n == 0:
			end = io.EOF
		}
		had += n
		d.pieces++
		text := b.buf[:had]
		if b.judge(d, text, end) {
			return
		}
		if had == len(b.buf) || d.pieces == maxPieces {
			b.leave(d, bytes.Clone(text))
			return
		}
		b.renew(d, now)
	}
}

// judge ends a dialog if the answer is long enough to judge it. That may be so before its end.
func (b *Batch) judge(d *dialog, text []byte, end error) bool {
	b.received = beginning{text: text, end: end}
	from, resp := &b.received, &b.response
	ctx, c, u := context.Background(), d.Check, d.page()
	var r checker.Result
	if err := resp.read(from, u, u.Digest.V != ""); err != nil {
		r = noPage(ctx, c, u, err)
	} else {
		r = judge(ctx, c, u, resp)
	}
	if from.short {
		return false
	}
	b.judged(d, r)
	return true
}

// judged ends a dialog, and begins the next if the check wants more pages.
func (b *Batch) judged(d *dialog, r checker.Result) {
	a := d.Attempt
	b.forget(d)
	if next, more := a.next(r); more {
		b.Start(next)
		return
	}
	b.answers = append(b.answers, a.answer(r))
}

// next is what has to be done yet when a page was judged.
func (a Attempt) next(r checker.Result) ([]Attempt, bool) {
	a.url++
	return []Attempt{a}, r.OK && a.url < len(a.Check.HTTP.URLs)
}

func (a Attempt) answer(r checker.Result) Answer {
	if r.OK && a.Check.HTTP != nil {
		r = allPages(a.Check, r)
	}
	r.Detail = plain(r.Detail)
	return Answer{a.ID, time.Since(a.began), r}
}

// leave has a goroutine read the rest of an answer.
func (b *Batch) leave(d *dialog, text []byte) {
	// its socket gets another number, and would be heard of under this one
	_ = epollCtlRaw(b.fd, unix.EPOLL_CTL_DEL, d.fd, 0)
	f := os.NewFile(uintptr(d.fd), "check")
	b.open[d.fd], d.fd = nil, -1
	conn, err := net.FileConn(f)
	_ = f.Close()
	if err != nil {
		b.fail(d, err)
		return
	}
	from := io.MultiReader(bytes.NewReader(text), &steady{Conn: conn, ctx: b.ctx, check: d.Check, end: d.last})
	a, u := d.Attempt, d.page()
	b.forget(d)
	b.mu.Lock()
	b.aside++
	b.mu.Unlock()
	go func() {
		defer conn.Close()
		defer context.AfterFunc(b.ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
		var r checker.Result
		if resp, err := readResponse(from, bufio.NewReaderSize(nil, pieceSize), u, u.Digest.V != ""); err != nil {
			r = noPage(b.ctx, a.Check, u, err)
		} else {
			r = judge(b.ctx, a.Check, u, resp)
		}
		next, more := a.next(r)
		if !more {
			next = nil
		}
		b.mu.Lock()
		b.aside--
		b.mu.Unlock()
		b.Start(next) // also if there is none: an attempt may wait for the place
		if !more && b.ctx.Err() == nil {
			b.out([]Answer{a.answer(r)})
		}
	}()
}

// errMore: the end of what has come is not the end of the answer.
var errMore = errors.New("more is to come")

// beginning is what has come of an answer.
type beginning struct {
	text  []byte
	end   error // what came after it; nil: nothing yet
	short bool  // more was wanted
}

// Read implements io.Reader.
func (b *beginning) Read(p []byte) (int, error) {
	switch {
	case len(b.text) > 0:
		n := copy(p, b.text)
		b.text = b.text[n:]
		return n, nil
	case b.end != nil:
		return 0, b.end
	}
	b.short = true
	return 0, errMore
}

// renew gives a server that has said something time for more.
func (b *Batch) renew(d *dialog, now time.Time) {
	d.ends = now.Add(d.Check.ConnectTimeout.V)
	if d.ends.After(d.last) {
		d.ends = d.last
	}
	if d.at >= 0 {
		heap.Fix(&b.ends, d.at)
	}
}

func (b *Batch) fail(d *dialog, err error) {
	ctx := context.Background()
	if d.asked && d.ends.Equal(d.last) && errors.Is(err, os.ErrDeadlineExceeded) {
		err = tooSlow(d.Check)
	}
	switch {
	case d.Check.HTTP == nil:
		b.end(d, failure(ctx, d.Check.For(d.Server), "", err))
	case len(d.answered) > 0: // which may say more than the error
		if !b.judge(d, d.answered, err) {
			panic("an answer with an end is not enough")
		}
	default:
		b.end(d, noPage(ctx, d.Check.For(d.Server), d.page(), err))
	}
}

func (b *Batch) end(d *dialog, r checker.Result) {
	b.answers = append(b.answers, d.answer(r))
	b.forget(d)
}

func (b *Batch) forget(d *dialog) {
	b.close(d)
	if d.at >= 0 {
		heap.Remove(&b.ends, d.at)
	}
	*d = dialog{}
	b.free = append(b.free, d)
}

// dialogs is a heap, the first to end first.
type dialogs []*dialog

func (l dialogs) Len() int           { return len(l) }
func (l dialogs) Less(i, j int) bool { return l[i].ends.Before(l[j].ends) }
func (l dialogs) Swap(i, j int) {
	l[i], l[j] = l[j], l[i]
	l[i].at, l[j].at = i, j
}

// Push is for package heap.
func (l *dialogs) Push(x any) {
	d := x.(*dialog)
	d.at = len(*l)
	*l = append(*l, d)
}

// Pop is for package heap.
func (l *dialogs) Pop() any {
	old := *l
	d := old[len(old)-1]
	old[len(old)-1] = nil
	*l = old[:len(old)-1]
	return d
}
