package probe

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"quorate/checker"
	"quorate/config"
)

var _ = register("UDP_CHECK", datagram)

// datagram sends one. Without require_reply a server is down only if it, or a router, says that
// nobody is there: silence is good then, as to keepalived.
func datagram(ctx context.Context, _ Host, c *config.Check) checker.Result {
	payload, err := hex.DecodeString(c.UDP.Payload.V)
	if err != nil {
		return failed("payload: %v", err)
	}
	if len(payload) == 0 { // any data will do, and random data wakes no cache
		payload = make([]byte, 16)
		_, _ = rand.Read(payload)
	}
	conn, err := dialer(c, "udp").DialContext(ctx, "udp", c.Target().String())
	if err != nil {
		return failed("%s", words(ctx, err, c))
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
	_ = conn.SetDeadline(time.Now().Add(c.ConnectTimeout.V))
	if _, err := conn.Write(payload); err != nil {
		return failed("%s", words(ctx, err, c))
	}
	reply := make([]byte, 65536)
	n, err := conn.Read(reply)
	wanted := c.UDP.Reply.Set
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded) && !wanted && ctx.Err() == nil:
		return good("no error within " + c.ConnectTimeout.V.String())
	case err != nil:
		return failed("%s", words(ctx, err, c))
	case !wanted:
		return good(fmt.Sprintf("received a reply (%d bytes)", n))
	case n < c.UDP.MinReply.V || n > c.UDP.MaxReply.V:
		return failed("the reply has %d bytes, expected %d to %d", n, c.UDP.MinReply.V, c.UDP.MaxReply.V)
	case !like(reply[:n], c.UDP.Reply.V):
		return failed("the reply begins with %x, expected %s", reply[:min(n, len(c.UDP.Reply.V)/2)],
			c.UDP.Reply.V)
	}
	return good(fmt.Sprintf("received the expected reply (%d bytes)", n))
}

// like compares the beginning of a reply with hexadecimal digits, of which x stands for any.
func like(reply []byte, want string) bool {
	got := hex.EncodeToString(reply)
	if len(got) < len(want) {
		return false
	}
	for k, d := range strings.ToLower(want) {
		if d != 'x' && byte(d) != got[k] {
			return false
		}
	}
	return true
}
