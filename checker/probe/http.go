package probe

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"quorate/checker"
	"quorate/config"
)

var (
	_ = register("HTTP_GET", pages)
	_ = register("SSL_GET", pages)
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
	err := get(ctx, c, u, u.Digest.V != "", func(resp *response) error {
		r = judge(ctx, c, u, resp)
		return nil
	})
	if err != nil {
		return noPage(ctx, c, u, err)
	}
	return r
}

func noPage(ctx context.Context, c *config.Check, u *config.URL, err error) checker.Result {
	r := failure(ctx, c, place(u), err)
	r.Unanswered = unanswered(err)
	return r
}

// unanswered reports whether an error means that the server is stopped or stalled.
func unanswered(err error) bool {
	if netErr, ok := errors.AsType[net.Error](err); ok && netErr.Timeout() {
		return true
	}
	return slices.ContainsFunc([]error{syscall.ECONNREFUSED, syscall.ECONNRESET, syscall.EPIPE, io.EOF,
		io.ErrUnexpectedEOF, errNoAnswer}, func(target error) bool { return errors.Is(err, target) })
}

func place(u *config.URL) string { return "GET " + u.ShownPath() + ": " }

// get requests a page and passes the response to use. See readResponse for hashed.
func get(ctx context.Context, c *config.Check, u *config.URL, hashed bool, use func(*response) error) error {
	fetch := func(conn io.ReadWriter, hangUp func(), err error) error {
		if err != nil {
			return err
		}
		defer hangUp()
		if _, err := conn.Write(request(nil, c, u)); err != nil {
			return err
		}
		resp, err := readResponse(conn, bufio.NewReaderSize(nil, pieceSize), u, hashed)
		if err != nil {
			return err
		}
		return use(resp)
	}
	if c.Kind != "SSL_GET" {
		return fetch(dialSteady(ctx, c))
	}
	d := tlsDialer{check: c}
	err := fetch(d.connect(ctx, u))
	if rejectedAfterHandshake(err) {
		err = fetch(d.handshake(ctx, lenientTLS(c, u)))
	}
	return err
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
	if version == "1.1" || closes {
		add("Connection: close\r\n")
	}
	add("Host: ")
	if host := virtualHost(c, u); host != "" {
		add(host)
	} else { // keepalived includes even the default port
		b = netip.AddrPortFrom(c.ConnectIP.V.WithZone(""), c.Target().Port()).AppendTo(b)
	}
	add("\r\n")
	for _, h := range c.Headers {
		add(h.Name, ": ", h.Value, "\r\n")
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
