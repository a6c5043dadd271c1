package probe

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"quorate/checker"
	"quorate/config"
)

var _ = register("UDP_CHECK", datagram)

// defaultPayload is what keepalived sends, and what servers may expect.
const defaultPayload = "keepalived check - keepalived ch"

// sendDatagram returns a socket on which replies can be read for one connect_timeout.
func sendDatagram(ctx context.Context, c *config.Check, payload []byte) (conn net.Conn, hangUp func(), err error) {
	if conn, err = dialer(c, "udp").DialContext(ctx, "udp", c.Target().String()); err != nil {
		return nil, nil, err
	}
	_ = conn.SetDeadline(time.Now().Add(c.ConnectTimeout.V))
	if _, err := conn.Write(payload); err != nil {
		_ = conn.Close()
		return nil, nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	return conn, func() {
		stop()
		_ = conn.Close()
	}, nil
}

// datagram sends one. Without require_reply a server is down only if it, or a router, says that
// nobody is there: silence is good then, as to keepalived.
func datagram(ctx context.Context, _ Host, c *config.Check) checker.Result {
	payload, err := hex.DecodeString(c.UDP.Payload.V)
	if err != nil {
		return failed("the payload is invalid: %v", err)
	}
	if len(payload) == 0 {
		payload = []byte(defaultPayload)
	}
	conn, hangUp, err := sendDatagram(ctx, c, payload)
	if err != nil {
		return failed("%s", words(ctx, err, c))
	}
	defer hangUp()
	reply := make([]byte, 65536)
	n, err := conn.Read(reply)
	wanted := c.UDP.Reply.Set
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded) && !wanted && ctx.Err() == nil:
		return good("no ICMP error within " + c.ConnectTimeout.V.String() + " (this check does not require a reply)")
	case err != nil:
		return failed("%s", words(ctx, err, c))
	case !wanted:
		return good(fmt.Sprintf("received a reply (%d bytes)", n))
	case c.UDP.Reply.V == "" && n < c.UDP.MinReply.V:
		return failed("the reply has %d bytes; lower min_reply_length (now %d)", n, c.UDP.MinReply.V)
	case c.UDP.Reply.V == "" && c.UDP.MaxReply.Set && n > c.UDP.MaxReply.V:
		return failed("the reply has %d bytes; raise max_reply_length (now %d)", n, c.UDP.MaxReply.V)
	case c.UDP.Reply.V == "": // keepalived applies the default maximum only together with a pattern
	case n < c.UDP.MinReply.V || n > c.UDP.MaxReply.V:
		return failed("the reply has %d bytes, expected %d to %d", n, c.UDP.MinReply.V, c.UDP.MaxReply.V)
	case !like(reply[:n], c.UDP.Reply.V):
		return failed("the reply begins with %x, expected %s", reply[:min(n, len(c.UDP.Reply.V)/2)],
			c.UDP.Reply.V)
	}
	return good(fmt.Sprintf("received the expected reply (%d bytes)", n))
}

// like compares the beginning of a reply with hexadecimal digits, of which x stands for any. As in keepalived,
// a reply may be shorter than the pattern; min_reply_length rules that out.
func like(reply []byte, want string) bool {
	got := hex.EncodeToString(reply)
	for k, d := range strings.ToLower(want[:min(len(want), len(got))]) {
		if d != 'x' && byte(d) != got[k] {
			return false
		}
	}
	return true
}
