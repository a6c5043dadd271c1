package probe

import (
	"bufio"
	"io"
	"strings"
	"testing"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"quorate/checker"
	"quorate/config"
)

// FuzzPathReply: a packet is an answer only if it acknowledges the SYN, however long its IP header
// says it is.
func FuzzPathReply(f *testing.F) {
	f.Add([]byte{0x45}, uint32(1))
	f.Add(append([]byte{0x4f}, make([]byte, 79)...), uint32(0xffffffff))
	f.Add(append([]byte{0x45}, make([]byte, 39)...), uint32(0xffffffff))
	f.Fuzz(func(t *testing.T, p []byte, seq uint32) {
		if flags, ok := reply(p, seq); !ok && flags != 0 || ok && len(p) < 20 {
			t.Errorf("flags %x of %d bytes, %t", flags, len(p), ok)
		}
	})
}

// FuzzPieces: a page that a Batch judges before all of it has come is judged the same with the
// rest. One whose connection has ended is judged in any case.
func FuzzPieces(f *testing.F) {
	f.Add([]byte("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nab"), 20, false)
	f.Add([]byte("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 404 Not found\r\n\r\n"), 30, false)
	f.Add([]byte("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n"), 50, true)
	f.Add([]byte("HTTP/1.0 200 OK\r\n\r\nab"), 20, true)
	b := &Batch{response: response{buf: bufio.NewReaderSize(nil, pieceSize)}}
	judge := func(digest bool, text []byte, end error) (r checker.Result, enough bool) {
		u := &config.URL{Path: config.Value[string]{V: "/"}}
		if digest {
			u.Digest.V = "187ef4436122d1cc2f40dc2b92f0eba0" // of ab
		}
		c := &config.Check{Kind: "HTTP_GET", HTTP: &config.HTTPCheck{URLs: []*config.URL{u}}}
		b.answers, b.free = nil, nil
		if !b.judge(&dialog{Attempt: Attempt{Check: c}, fd: -1, at: -1}, text, end) {
			return r, false
		}
		return b.answers[0].Result, true
	}
	f.Fuzz(func(t *testing.T, text []byte, cut int, digest bool) {
		whole, enough := judge(digest, text, io.EOF)
		_, reset := judge(digest, text, unix.ECONNRESET)
		if !enough || !reset {
			t.Fatal("no verdict at the end")
		}
		if cut < 0 || cut > len(text) {
			return
		}
		if early, enough := judge(digest, text[:cut], nil); enough && early != whole {
			t.Errorf("after %d bytes %+v, after all %+v", cut, early, whole)
		}
	})
}

// FuzzRegexOffsets: regex_min_offset and regex_max_offset count the bytes of a page, whatever a
// regex takes for a character.
func FuzzRegexOffsets(f *testing.F) {
	f.Add("\xe4\xf6\xfcx", uint16(0), uint16(3), false)
	f.Add("äöüx", uint16(2), uint16(6), true)
	f.Fuzz(func(t *testing.T, page string, from, to uint16, utf bool) {
		if utf && (!utf8.ValidString(page) || int(from) < len(page) && !utf8.RuneStart(page[from])) {
			return
		}
		u := &config.URL{Regex: config.Value[string]{V: "x"}}
		if utf {
			u.Options = []string{"utf"}
		}
		u.MinOffset.V, u.MaxOffset = int(from), config.Value[int]{V: int(to), Set: true}
		want := false
		if int(from) <= len(page) {
			at := strings.IndexByte(page[from:], 'x')
			want = at >= 0 && int(from)+at <= int(to)
		}
		if got, err := match(u, page, regexLimit); got != want || err != nil {
			t.Errorf("%t %v, want %t", got, err, want)
		}
	})
}
