package probe

import (
	"bytes"
	"context"
	"fmt"
	"net/textproto"
	"strconv"
	"strings"

	"quorate/checker"
	"quorate/config"
)

var _ = register("SMTP_CHECK", smtp)

// defaultHelo is what keepalived says without a helo_name, and what servers may have in their
// lists.
const defaultHelo = "smtpchecker.keepalived.org"

// smtp reads the greeting, says HELO and QUIT (RFC 5321 4.1.1). With host blocks every one of them
// must answer.
func smtp(ctx context.Context, _ Host, c *config.Check) checker.Result {
	if len(c.SMTP.Hosts) == 0 {
		return greet(ctx, c)
	}
	var r checker.Result
	for _, h := range c.SMTP.Hosts {
		one := *c
		if h.IP.Set {
			one.ConnectIP = h.IP
		}
		if h.Port.Set {
			one.ConnectPort = h.Port
		}
		if h.BindTo.Set {
			one.BindTo = h.BindTo
		}
		if h.BindPort.Set || h.BindIface.Set || h.FWMark.Set {
			one.Bind = &config.CheckBind{Port: h.BindPort, Iface: h.BindIface, FWMark: h.FWMark}
		}
		if h.ConnectTimeout.Set {
			one.ConnectTimeout = h.ConnectTimeout
		}
		if r = greet(ctx, &one); !r.OK {
			if one.Target() != c.Target() { // which everybody names who tells of it
				r.Detail = one.Target().String() + ": " + r.Detail
			}
			return r
		}
	}
	return r
}

func greet(ctx context.Context, c *config.Check) checker.Result {
	t, hangUp, err := converse(ctx, c)
	if err != nil {
		return failure(ctx, c, "", err)
	}
	defer hangUp()
	if err := replied(t, 220); err != nil {
		return failure(ctx, c, "greeting: ", err)
	}
	helo := c.SMTP.Helo.V
	if helo == "" {
		helo = defaultHelo
	}
	hello := "HELO " + helo
	dropSurplus(t, "250")
	if err = t.PrintfLine("%s", hello); err == nil {
		err = replied(t, 250)
	}
	if err != nil {
		return failure(ctx, c, hello+": ", err)
	}
	if err = t.PrintfLine("QUIT"); err == nil {
		_, err = t.ReadLine() // keepalived accepts any reply
	}
	if err != nil {
		return failure(ctx, c, "QUIT: ", err)
	}
	return good(fmt.Sprintf("HELO %s accepted", helo))
}

// dropSurplus discards what arrived together with the last reply, as keepalived does, unless it is the next reply.
func dropSurplus(t *textproto.Conn, next string) {
	if surplus, _ := t.R.Peek(t.R.Buffered()); !bytes.HasPrefix(surplus, []byte(next)) {
		_, _ = t.R.Discard(len(surplus))
	}
}

// replied reads the lines of an answer (RFC 5321 4.2.1). textproto would wait for more of one that
// is not SMTP at all.
func replied(t *textproto.Conn, want int) error {
	for {
		line, err := t.ReadLine()
		if err != nil {
			return err
		}
		code, err := strconv.Atoi(line[:min(3, len(line))])
		switch {
		case err != nil || code < 100 || code > 999:
			return fmt.Errorf("the reply is not valid SMTP: %q", line)
		case len(line) > 3 && line[3] == '-': // there are more
		case code != want:
			return &textproto.Error{Code: code, Msg: strings.TrimSpace(line[3:])}
		default:
			return nil
		}
	}
}
