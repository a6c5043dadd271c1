package probe

import (
	"bufio"
	"bytes"
	"crypto/md5" // genhash's digest, which detects a change and not an attack
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"math"
	"net/http"
	"net/http/httputil"
	"slices"
	"strconv"
	"strings"

	"quorate/config"
)

// Limits on what a server may send.
const (
	maxPage = 16 << 20 // read for a digest or a regex
	maxText = 1 << 20  // searched by a regex
	maxHead = 64 << 10
)

// pieceSize is how much of a response is read at once. It is also keepalived's limit for the headers.
const pieceSize = 4096

// limitError means that a server was still sending when the check reached one of its limits.
type limitError string

func (e limitError) Error() string { return string(e) }

var errNoAnswer = errors.New("the server closed the connection without an answer")

var errLongPage error = limitError(fmt.Sprintf(`the response body exceeds %d MiB; set "path" to `+
	`a smaller page`, maxPage>>20))

// response is an HTTP response whose headers have been read. net/http is too strict for health checks: keepalived
// needs only a status code and an empty line, and status scripts often get little else right.
//
// The body has two readings. decoded is the content as RFC 9112 defines it, and raw is what keepalived sees.
type response struct {
	status  int
	decoded body
	raw     *rawBody // nil if the check ignores the body, or after an interim response

	from    io.Reader
	left    int64 // bytes that may still be read
	buf     *bufio.Reader
	chunked bool
	length  int64 // of the body; negative if the end of the connection marks its end
}

// readResponse reads the status line and the headers. If hashed is set, it prepares the digests of the body.
func readResponse(from io.Reader, buf *bufio.Reader, u *config.URL, hashed bool) (*response, error) {
	r := &response{buf: buf}
	return r, r.read(from, u, hashed)
}

// read is readResponse for a response that is reused. Only r.buf must be set.
func (r *response) read(from io.Reader, u *config.URL, hashed bool) error {
	*r = response{from: from, left: maxHead, buf: r.buf}
	if hashed || u.Regex.V != "" {
		r.decoded, r.raw = newBody(u.Regex.V != ""), &rawBody{body: newBody(u.Regex.V != "")}
	}
	r.buf.Reset(r)
	err := r.readHead()
	// An interim response precedes the real one (RFC 9110, section 15.2). keepalived takes its status code.
	for err == nil && r.status/100 == 1 && r.status != http.StatusSwitchingProtocols && !wantedCode(u, r.status) {
		r.raw = nil
		err = r.readHead()
	}
	switch {
	case errors.Is(err, errLongPage):
		return fmt.Errorf("the response has more than %d KiB of headers", maxHead>>10)
	case isEOF(err) && r.left == maxHead:
		return errNoAnswer
	case isEOF(err):
		return errors.New("the response ends before the empty line that must follow its headers")
	case err != nil:
		return err
	}
	r.left = maxPage
	return nil
}

func isEOF(err error) bool { return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) }

// Read feeds r.buf. It enforces the size limit, and copies all bytes to r.raw.
func (r *response) Read(p []byte) (int, error) {
	if r.left <= 0 {
		return 0, errLongPage
	}
	n, err := r.from.Read(p[:min(int64(len(p)), r.left)])
	r.left -= int64(n)
	if r.raw != nil {
		r.raw.add(p[:n])
	}
	return n, err
}

// readLine returns a line without its LF, valid until the next read. It drops what exceeds the buffer.
func (r *response) readLine() ([]byte, error) {
	line, err := r.buf.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		line = bytes.Clone(line)
	}
	for errors.Is(err, bufio.ErrBufferFull) {
		_, err = r.buf.ReadSlice('\n')
	}
	return bytes.TrimSuffix(line, []byte("\n")), err
}

func endsHeaders(line []byte) bool { return len(line) == 0 || string(line) == "\r" }

// readStatusLine takes the three digits after the first space, whatever precedes it, as keepalived does.
func (r *response) readStatusLine() (mayChunk bool, err error) {
	var line []byte
	for !bytes.ContainsAny(line, " \r") {
		if line, err = r.readLine(); err != nil {
			return false, err
		}
	}
	line = bytes.TrimSuffix(line, []byte("\r"))
	protocol, rest, _ := bytes.Cut(line, []byte(" "))
	code, _, _ := bytes.Cut(bytes.TrimLeft(rest, " "), []byte(" "))
	if r.status, err = strconv.Atoi(string(code)); err != nil || len(code) != 3 || r.status < 0 {
		return false, fmt.Errorf("malformed HTTP response %q", line)
	}
	return string(protocol) > "HTTP/1.0", nil
}

// readHead reads up to an empty line. It ignores all headers except the two that delimit the body.
func (r *response) readHead() error {
	mayChunk, err := r.readStatusLine()
	if err != nil {
		return err
	}
	var length, encoding string
	for value := (*string)(nil); ; {
		line, err := r.readLine()
		if err != nil {
			return err
		}
		if endsHeaders(line) {
			break
		}
		name, rest, _ := bytes.Cut(line, []byte(":"))
		switch {
		case line[0] == ' ' || line[0] == '\t': // continues the previous header
			if value != nil && *value == "" {
				*value = string(bytes.TrimSpace(line))
			}
		case bytes.EqualFold(name, []byte("Content-Length")):
			value, length = &length, string(bytes.TrimSpace(rest))
		case bytes.EqualFold(name, []byte("Transfer-Encoding")):
			value, encoding = &encoding, string(bytes.TrimSpace(rest))
		default:
			value = nil
		}
	}
	r.chunked = mayChunk && strings.EqualFold(encoding, "chunked")
	if r.length, err = strconv.ParseInt(length, 10, 64); err != nil {
		r.length = -1
	}
	if r.status/100 == 1 || r.status == http.StatusNoContent || r.status == http.StatusNotModified {
		r.chunked, r.length = false, 0
	}
	return nil
}

// readBody fills r.decoded with at most limit bytes. It does not wait for the server to close the connection if the
// headers delimit the body.
func (r *response) readBody(limit int64) error {
	var from io.Reader = r.buf
	want := int64(0)
	switch {
	case r.chunked:
		from = httputil.NewChunkedReader(r.buf)
	case r.length >= 0:
		limit = min(limit, r.length)
		want = limit
	}
	if !r.chunked && limit <= int64(r.buf.Buffered()) { // the usual case, which needs no allocation
		text, _ := r.buf.Peek(int(limit))
		_, _ = r.decoded.Write(text)
		_, err := r.buf.Discard(len(text))
		return err
	}
	n, err := io.Copy(io.Discard, io.TeeReader(io.LimitReader(from, limit), &r.decoded))
	switch {
	case err == nil && n < want:
		return io.ErrUnexpectedEOF
	case err == nil && n < limit && r.chunked:
		for line := []byte("trailer"); err == nil && !endsHeaders(line); {
			line, err = r.readLine()
		}
	}
	return err
}

// drain reads until the server closes the connection, as keepalived does.
func (r *response) drain() error {
	_, err := io.Copy(io.Discard, r.buf)
	return err
}

// body collects what a digest and a regex need. The zero value only counts bytes.
type body struct {
	size     int64
	sum      hash.Hash
	hashed   int64 // the digest covers at most this many bytes
	keepText bool
	text     []byte // the first maxText bytes
}

func newBody(keepText bool) body {
	return body{sum: md5.New(), hashed: math.MaxInt64, keepText: keepText}
}

// Write implements io.Writer. It never fails.
func (b *body) Write(p []byte) (int, error) {
	if b.sum != nil && b.size < b.hashed {
		b.sum.Write(p[:min(int64(len(p)), b.hashed-b.size)])
	}
	if b.keepText {
		b.text = append(b.text, p[:min(len(p), maxText-len(b.text))]...)
	}
	b.size += int64(len(p))
	return len(p), nil
}

func (b *body) digest() string { return hex.EncodeToString(b.sum.Sum(nil)) }

// rawBody is the body as keepalived sees it: every byte after the first CRLF CRLF, including chunk framing.
// Content-Length limits its digest, but not its text.
type rawBody struct {
	body
	head    []byte
	started bool
	joined  bool // the read that ended the headers also held body bytes
}

// found reports whether keepalived would have found the end of the headers.
func (b *rawBody) found() bool { return b != nil && b.started }

// searched returns the body with the text that keepalived searches. That includes the status line and the headers
// only if they arrived together with the start of the body.
func (b *rawBody) searched() *body {
	whole := b.body
	if b.joined && b.keepText {
		whole.text = slices.Concat(b.head, b.text)
	}
	return &whole
}

func (b *rawBody) add(p []byte) {
	if !b.started {
		if len(b.head) >= pieceSize {
			return
		}
		b.head = append(b.head, p...)
		var head []byte
		if head, p, b.started = bytes.Cut(b.head, []byte("\r\n\r\n")); !b.started {
			return
		}
		b.head, b.hashed, b.joined = b.head[:len(b.head)-len(p)], rawLength(string(head)), len(p) > 0
	}
	_, _ = b.Write(p)
}

// rawLength is the Content-Length that keepalived finds: the first occurrence of that exact spelling anywhere in the
// headers, if nothing follows the number.
func rawLength(head string) int64 {
	_, value, found := strings.Cut(head, "Content-Length:")
	number := strings.TrimLeft(value, " \t\r\n\v\f")
	if end := strings.IndexAny(number, "\r\n"); end >= 0 {
		number = number[:end]
	}
	n, err := strconv.ParseInt(number, 10, 64)
	switch {
	case err == nil && n >= 0:
		return n
	case found && err != nil && (value == "" || value[0] == '\r' || value[0] == '\n'):
		return 0
	}
	return math.MaxInt64
}
