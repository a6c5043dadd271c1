package probe

import (
	"bufio"
	"bytes"
	"crypto/md5"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"syscall"
	"testing"
	"testing/iotest"

	"quorate/config"
)

// keepalivedStatus matches a status line that keepalived accepts with a 2xx code.
var keepalivedStatus = regexp.MustCompile(`^[^ \r]* 2\d\d `)

// FuzzResponse compares the parser with two references. A page passes with the digest of the body that net/http
// reads, and with the digest that keepalived computes. How the response is split into packets makes no difference.
func FuzzResponse(f *testing.F) {
	for _, seed := range []string{
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n0\r\nX: y\r\n\r\n",
		"HTTP/1.1 200 OK\r\nContent-Length: 2\r\ncontent-length: 2\r\n\r\nabc",
		"HTTP/1.0 204\nContent-Length:\n 1\n\nab", "x\nICY 200 OK\r\nno colon\r\n\r\nab",
		"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\n\r\nab",
	} {
		f.Add([]byte(seed))
	}
	length := regexp.MustCompile(`^[ \t]*(\d{1,9})(\r|\n|$)`)
	f.Fuzz(func(t *testing.T, data []byte) {
		passes := func(body []byte) bool {
			c, u := &config.Check{Kind: "HTTP_GET"}, &config.URL{}
			u.Digest.V = fmt.Sprintf("%x", md5.Sum(body))
			var verdicts [2]bool
			for i, from := range []io.Reader{bytes.NewReader(data), iotest.OneByteReader(bytes.NewReader(data))} {
				resp, err := readResponse(from, bufio.NewReaderSize(nil, pieceSize), u, true)
				verdicts[i] = err == nil && judge(t.Context(), c, u, resp).OK
			}
			return verdicts[0] && verdicts[1]
		}
		passes(nil) // must not panic
		if len(data) >= pieceSize {
			return
		}
		resp, err := http.ReadResponse(bufio.NewReader(bytes.NewReader(data)), nil)
		if err == nil && resp.StatusCode/100 == 2 {
			defer resp.Body.Close()
			if body, err := io.ReadAll(resp.Body); err == nil && !passes(body) {
				t.Errorf("net/http reads the body %q", body)
			}
		}
		head, body, found := bytes.Cut(data, []byte("\r\n\r\n"))
		if !found || !keepalivedStatus.Match(head) {
			return
		}
		if _, value, found := bytes.Cut(head, []byte("Content-Length:")); found {
			m := length.FindSubmatch(value)
			if m == nil {
				return // TestLikeKeepalived covers malformed lengths
			}
			n, _ := strconv.Atoi(string(m[1]))
			body = body[:min(n, len(body))]
		}
		if !passes(body) {
			t.Errorf("keepalived hashes %q", body)
		}
	})
}

// FuzzPage lets a response arrive in any pieces and end in any way, for every kind of expectation. A regex must agree
// with keepalived's: a check passes if keepalived's does, and never on text that is neither there nor in the body.
func FuzzPage(f *testing.F) {
	for _, seed := range []string{
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1;x=y\r\nO\r\n1\r\nK\r\n0\r\nX: y\r\n\r\n",
		"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nsick OK", "HTTP/1.0 200 OK\r\n\r\nsick",
		"HTTP/1.1 103 x\r\n\r\nHTTP/1.0 200\nContent-Length:\n 2\n\nOK", "HTTP/1.1 200 x\r\nX: ~\r\n\r\n~",
	} {
		for mode := range uint8(12) {
			f.Add([]byte(seed), []byte{19, 1}, mode)
		}
	}
	f.Fuzz(func(t *testing.T, data, sizes []byte, mode uint8) {
		// A tilde stands for more than a buffer, so that short inputs reach the limits.
		data = bytes.Replace(data, []byte("~"), bytes.Repeat([]byte("~"), pieceSize+1), 20)
		c, u := &config.Check{Kind: "HTTP_GET"}, &config.URL{NoMatch: mode%4 == 1}
		switch mode % 4 {
		case 0, 1:
			u.Regex.V = "OK"
		case 2:
			u.Digest.V = fmt.Sprintf("%x", md5.Sum([]byte("OK")))
		}
		end := []error{io.EOF, os.ErrDeadlineExceeded, syscall.ECONNRESET}[mode/4%3]
		head, body, found := bytes.Cut(data, []byte("\r\n\r\n"))
		searched := data // by keepalived
		var pieces []io.Reader
		rest := data
		for _, n := range sizes {
			piece := rest[:min(int(n), len(rest))]
			pieces, rest = append(pieces, bytes.NewReader(piece)), rest[len(piece):]
			if len(rest) == len(body) {
				searched = body
			}
		}
		if len(body) == 0 {
			searched = nil
		}
		from := io.MultiReader(append(pieces, bytes.NewReader(rest), endsWith{end})...)
		resp, err := readResponse(from, bufio.NewReaderSize(nil, pieceSize), u, u.Digest.V != "")
		if err != nil {
			return
		}
		r := judge(t.Context(), c, u, resp)
		if r.Detail == "" || resp.decoded.size > int64(len(data)) {
			t.Errorf("%+v after %d bytes of the body", r, resp.decoded.size)
		}
		if u.Regex.V == "" || !found || !keepalivedStatus.Match(head) || len(data) >= pieceSize {
			return
		}
		there := bytes.Contains(searched, []byte("OK"))
		if there != u.NoMatch && errors.Is(end, io.EOF) && !r.OK {
			t.Errorf("keepalived passes %q: %s", searched, r.Detail)
		}
		if r.OK && !u.NoMatch && !there && !bytes.Contains(resp.decoded.text, []byte("OK")) {
			t.Errorf("passed, but keepalived searches only %q", searched)
		}
		if r.OK && u.NoMatch && there && len(sizes) == 0 {
			t.Errorf("passed, but keepalived finds the pattern in %q", searched)
		}
	})
}

// endsWith is a connection that has ended.
type endsWith struct{ err error }

func (e endsWith) Read([]byte) (int, error) { return 0, e.err }

// A Batch evaluates every response with this code, so its allocations add to the CPU time of each check.
func TestResponseAllocations(t *testing.T) {
	text := []byte("HTTP/1.1 200 OK\r\nServer: nginx\r\nContent-Type: text/plain\r\nContent-Length: 3\r\n" +
		"Connection: close\r\n\r\nok\n")
	c, u := &config.Check{Kind: "HTTP_GET"}, &config.URL{}
	u.Path.V = "/health"
	from, resp := bytes.NewReader(nil), &response{buf: bufio.NewReaderSize(nil, pieceSize)}
	allocations := testing.AllocsPerRun(100, func() {
		from.Reset(text)
		if err := resp.read(from, u, false); err != nil {
			t.Fatal(err)
		}
		if r := judge(t.Context(), c, u, resp); r.Detail != "GET /health: status 200" {
			t.Fatal(r)
		}
	})
	if allocations > 1 {
		t.Errorf("%v allocations, want only that of the result's text", allocations)
	}
}
