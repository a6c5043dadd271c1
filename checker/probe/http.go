package probe

import (
	"bufio"
	"context"
	"crypto/md5" // genhash's digest, to see a change and not an attack
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorate/checker"
	"quorate/config"
)

var (
	_ = register("HTTP_GET", pages)
	_ = register("SSL_GET", pages)
)

// Bounds for what a server may send.
const (
	maxPage = 16 << 20 // for a digest; nothing of it is kept
	maxText = 1 << 20  // for a regex
	maxHead = 64 << 10
)

// pages gets every url of a check, one after the other; all must be as the check wants them.
// keepalived waits delay_loop between the urls of a server that comes back, unless fast_recovery;
// here one attempt is always the whole list.
func pages(ctx context.Context, _ Host, c *config.Check) checker.Result {
	var r checker.Result
	for _, u := range c.HTTP.URLs {
		if r = page(ctx, c, u); !r.OK {
			return r
		}
	}
	return allPages(c, r)
}

// allPages is what a check says whose last page is good, as all before it.
func allPages(c *config.Check, last checker.Result) checker.Result {
	if n := len(c.HTTP.URLs); n > 1 {
		last.Detail = fmt.Sprintf("%d URLs checked; last result: %s", n, last.Detail)
	}
	return last
}

func page(ctx context.Context, c *config.Check, u *config.URL) (r checker.Result) {
	err := get(ctx, c, u, func(resp *http.Response) { r = judge(ctx, c, u, resp) })
	if err != nil {
		return noPage(ctx, c, u, err)
	}
	return r
}

func noPage(ctx context.Context, c *config.Check, u *config.URL, err error) checker.Result {
	return failed("%s%s", place(u), words(ctx, err, c))
}

func place(u *config.URL) string { return "GET " + u.ShownPath() + ": " }

// judge compares an answer with what the check wants.
func judge(ctx context.Context, c *config.Check, u *config.URL, resp *http.Response) checker.Result {
	if !wantedCode(u, resp.StatusCode) {
		return failed("%sstatus %d, expected %s", place(u), resp.StatusCode, codes(u))
	}
	return content(ctx, c, u, resp, place(u))
}

// get asks for a page and hands the answer on.
func get(ctx context.Context, c *config.Check, u *config.URL, use func(*http.Response)) error {
	conn, err := connect(ctx, c, u)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
	if _, err := conn.Write(request(nil, c, u)); err != nil {
		return err
	}
	return receive(conn, bufio.NewReaderSize(nil, pieceSize), use)
}

// pieceSize is how much of an answer is read at once.
const pieceSize = 4096

// receive reads what a server says and hands it on; of its body at most maxPage can be read.
func receive(from io.Reader, buf *bufio.Reader, use func(*http.Response)) error {
	head := &io.LimitedReader{R: from, N: maxHead}
	buf.Reset(head)
	resp, err := http.ReadResponse(buf, nil)
	for err == nil && resp.StatusCode/100 == 1 && resp.StatusCode != http.StatusSwitchingProtocols {
		resp, err = http.ReadResponse(buf, nil) // RFC 9110 15.2: the answer is still to come
	}
	switch {
	case err != nil && head.N == 0:
		return fmt.Errorf("the response has more than %d bytes of headers", maxHead)
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("the server closed the connection without an answer")
	case err != nil:
		return err
	}
	defer resp.Body.Close()
	head.N = maxPage
	use(resp)
	return nil
}

// Digest gets the first url of an HTTP_GET or SSL_GET, whatever its status, and returns what a
// digest line would have to say.
func Digest(ctx context.Context, c *config.Check) (digest string, status int, err error) {
	err = get(ctx, c, c.HTTP.URLs[0], func(resp *http.Response) {
		status = resp.StatusCode
		sum := md5.New()
		if _, rerr := io.Copy(sum, resp.Body); rerr != nil {
			err = rerr
			return
		}
		digest = hex.EncodeToString(sum.Sum(nil))
	})
	if err != nil {
		err = errors.New(words(ctx, err, c))
	}
	return digest, status, err
}

// content judges the body of an answer, if the check asks for that.
func content(ctx context.Context, c *config.Check, u *config.URL, resp *http.Response,
	at string) checker.Result {
	status := fmt.Sprintf("%sstatus %d", at, resp.StatusCode)
	if u.Digest.V == "" && u.Regex.V == "" {
		// The page may say anything and be shorter than promised, but the server must not hang or
		// reset the connection meanwhile. So it is with keepalived (read in its source).
		n, err := io.Copy(io.Discard, io.LimitReader(resp.Body, maxText))
		if broken := (net.Error)(nil); errors.As(err, &broken) {
			return failed("%safter %d bytes: %s", at, n, words(ctx, err, c))
		}
		return good(status)
	}
	sum := md5.New()
	body := io.TeeReader(io.LimitReader(resp.Body, maxPage), sum)
	text, err := io.ReadAll(io.LimitReader(body, maxText))
	if err == nil {
		var n int64
		if n, err = io.Copy(io.Discard, body); n+int64(len(text)) >= maxPage {
			return failed("%sthe response body exceeds %d MiB", at, maxPage>>20)
		}
	}
	if err != nil {
		return failed("%safter %d bytes: %s", at, len(text), words(ctx, err, c))
	}
	if got := hex.EncodeToString(sum.Sum(nil)); u.Digest.V != "" && !strings.EqualFold(got, u.Digest.V) {
		return failed("%sdigest %s, expected %s", at, got, u.Digest.V)
	}
	if u.Regex.V != "" {
		found, err := match(u, string(text))
		switch {
		case err != nil:
			return failed("%sregex %q: %v", at, u.Regex.V, err)
		case found == u.NoMatch:
			return failed("%sthe page %s regex %q", at,
				map[bool]string{true: "matches", false: "does not match"}[found], u.Regex.V)
		}
	}
	return good(status)
}

// steady renews the deadline with every piece that is read or written, up to an end.
type steady struct {
	net.Conn
	step time.Duration
	end  time.Time
	err  error // of the first Read that failed: the kernel tells of a reset only once
}

func (s *steady) renew() {
	at := time.Now().Add(s.step)
	if at.After(s.end) {
		at = s.end
	}
	_ = s.SetDeadline(at)
}

// Read waits for at most one connect_timeout, as keepalived does for each step.
func (s *steady) Read(b []byte) (n int, err error) {
	if s.err != nil {
		return 0, s.err
	}
	s.renew()
	n, s.err = s.Conn.Read(b)
	return n, s.err
}

func connect(ctx context.Context, c *config.Check, u *config.URL) (net.Conn, error) {
	step := c.ConnectTimeout.V
	raw, err := dial(ctx, c)
	if err != nil {
		return nil, err
	}
	conn := &steady{Conn: raw, step: step, end: time.Now().Add(max(c.DelayLoop.V, 2*step))}
	conn.renew()
	if c.Kind != "SSL_GET" {
		return conn, nil
	}
	conf, err := tlsOf(c, u)
	if err != nil {
		_ = raw.Close()
		return nil, err
	}
	t := tls.Client(conn, conf)
	if err := t.HandshakeContext(ctx); err != nil {
		_ = raw.Close()
		return nil, fmt.Errorf("TLS: %w", err)
	}
	return t, nil
}

// tlsOf: the server's certificate is not judged, as keepalived does not: a client of the service
// judges it, and an expired one is no reason to send everybody to the servers that are left, which
// have the same.
func tlsOf(c *config.Check, u *config.URL) (*tls.Config, error) {
	// a server of any age may be well
	conf := &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS10}
	h := c.HTTP
	if h.SNI.V || h.SNIName.Set {
		if conf.ServerName = h.SNIName.V; conf.ServerName == "" {
			conf.ServerName = virtualHost(c, u)
		}
		if _, err := netip.ParseAddr(conf.ServerName); err == nil {
			conf.ServerName = "" // RFC 6066 3: no addresses
		}
	}
	if f := h.TLS; f != nil && f.Certificate.V != "" {
		pair, err := tls.LoadX509KeyPair(f.Certificate.V, f.Key.V)
		if err != nil {
			return nil, fmt.Errorf("cannot load the certificate from the SSL block: %w", err)
		}
		conf.Certificates = []tls.Certificate{pair}
	}
	return conf, nil
}

func virtualHost(c *config.Check, u *config.URL) string {
	if u.VirtualHost.V != "" {
		return u.VirtualHost.V
	}
	return c.HTTP.VirtualHost.V
}

// request appends the question for a page. It is written by hand: net/http has no HTTP/1.0, which
// is what keepalived speaks unless told otherwise and what servers that are checked for years
// expect.
func request(b []byte, c *config.Check, u *config.URL) []byte {
	version, closes := strings.CutSuffix(c.HTTP.Protocol.V, "C")
	add := func(list ...string) {
		for _, s := range list {
			b = append(b, s...)
		}
	}
	add("GET ", u.Path.V, " HTTP/", version, "\r\n")
	if !slices.ContainsFunc(c.Headers, func(h config.Header) bool {
		return strings.EqualFold(h.Name, "User-Agent")
	}) {
		add("User-Agent: KeepAliveClient\r\n")
	}
	add("Host: ")
	usual := 80
	if c.Kind == "SSL_GET" {
		usual = 443
	}
	switch host := virtualHost(c, u); {
	case host != "":
		add(host)
	case c.ConnectPort.V != usual:
		b = c.Target().AppendTo(b)
	case c.ConnectIP.V.Is6():
		add("[", c.ConnectIP.V.String(), "]")
	default:
		b = c.ConnectIP.V.AppendTo(b)
	}
	add("\r\n")
	for _, h := range c.Headers {
		add(h.Name, ": ", h.Value, "\r\n")
	}
	if version == "1.1" || closes {
		add("Connection: close\r\n")
	}
	add("\r\n")
	return b
}

func wantedCode(u *config.URL, code int) bool {
	if len(u.Codes) == 0 {
		return code >= 200 && code <= 299
	}
	return slices.ContainsFunc(u.Codes, func(r [2]int) bool { return code >= r[0] && code <= r[1] })
}

func codes(u *config.URL) string {
	if len(u.Codes) == 0 {
		return "200-299"
	}
	var list []string
	for _, r := range u.Codes {
		s := strconv.Itoa(r[0])
		if r[1] != r[0] {
			s += "-" + strconv.Itoa(r[1])
		}
		list = append(list, s)
	}
	return strings.Join(list, " ")
}
