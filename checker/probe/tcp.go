package probe

import (
	"context"
	"io"
	"net/textproto"

	"quorate/checker"
	"quorate/config"
)

// Connected is the detail of a successful TCP_CHECK.
const Connected = "connected"

var _ = register("TCP_CHECK", tcp)

// tcp connects and closes the connection again, as any client would, with a FIN: to the server a
// reset is an error, which many write to a log at every check. See [Batch] for how most checks are
// carried out.
func tcp(ctx context.Context, _ Host, c *config.Check) checker.Result {
	conn, err := dial(ctx, c)
	if err != nil {
		return failure(ctx, c, "", err)
	}
	// The server may have gone between the handshake and now; it has answered all the same.
	_ = conn.Close()
	return good(Connected)
}

// converse connects for a conversation in lines. Each step of it may take one connect_timeout, as
// to keepalived.
func converse(ctx context.Context, c *config.Check) (t *textproto.Conn, hangUp func(), err error) {
	conn, hangUp, err := dialSteady(ctx, c)
	if err != nil {
		return nil, nil, err
	}
	return textproto.NewConn(struct {
		io.Reader
		io.Writer
		io.Closer
	}{io.LimitReader(conn, maxHead), conn, conn}), hangUp, nil
}
