package probe

import (
	"bufio"
	"bytes"
	"crypto/md5"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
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
