package netnstests

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"quorate/sim/netns"
)

// pgConn speaks enough of PostgreSQL's protocol for simple queries without a password.
type pgConn struct {
	net.Conn
	in *bufio.Reader
}

// exchange sends a message and returns the first column of each row of the answer. A warning is an
// error, because that is how PostgreSQL reports a commit that stopped waiting for the standby.
func (c pgConn) exchange(kind, body string) (rows []string, err error) {
	message := append(binary.BigEndian.AppendUint32([]byte(kind), uint32(len(body)+5)), body+"\x00"...)
	if err := c.SetDeadline(time.Now().Add(2 * time.Second)); err != nil {
		return nil, err
	}
	if _, err := c.Write(message); err != nil {
		return nil, err
	}
	for {
		var head [5]byte
		if _, err := io.ReadFull(c.in, head[:]); err != nil {
			return nil, err
		}
		data := make([]byte, binary.BigEndian.Uint32(head[1:])-4)
		if _, err := io.ReadFull(c.in, data); err != nil {
			return nil, err
		}
		switch head[0] {
		case 'D':
			rows = append(rows, string(data[6:]))
		case 'E', 'N':
			return nil, fmt.Errorf("%q", data)
		case 'Z':
			return rows, nil
		}
	}
}

// pgClient inserts rows through the VIP. On each new connection to a primary, it checks that all
// acknowledged rows are there.
type pgClient struct {
	t      testing.TB
	host   *netns.Host
	acked  []string
	tried  int
	count  atomic.Int64 // of acknowledged inserts
	forget atomic.Bool  // the next primary may lack rows
}

func (c *pgClient) run(ctx context.Context) {
	for ctx.Err() == nil {
		_ = c.session(ctx) // outages are expected; the test waits for count to grow
		time.Sleep(200 * time.Millisecond)
	}
}

func (c *pgClient) session(ctx context.Context) error {
	dial, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	conn, err := c.host.DialContext(dial, "tcp", net.JoinHostPort(vip.String(), "5432"))
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	pg := pgConn{conn, bufio.NewReader(conn)}
	if _, err := pg.exchange("", "\x00\x03\x00\x00user\x00postgres\x00"); err != nil {
		return err
	}
	if rows, err := pg.exchange("Q", "SELECT 1 WHERE pg_is_in_recovery()"); err != nil || len(rows) > 0 {
		return errors.Join(err, errors.New("no primary"))
	}
	rows, err := pg.exchange("Q", "TABLE orders")
	if err != nil {
		return err
	}
	before := len(c.acked)
	c.acked = slices.DeleteFunc(c.acked, func(id string) bool { return !slices.Contains(rows, id) })
	if !c.forget.Swap(false) && len(c.acked) < before {
		c.t.Errorf("%d of %d acknowledged rows are lost", before-len(c.acked), before)
	}
	for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		c.tried++
		id := strconv.Itoa(c.tried)
		if _, err := pg.exchange("Q", "INSERT INTO orders VALUES ("+id+")"); err != nil {
			return err
		}
		c.acked = append(c.acked, id)
		c.count.Add(1)
	}
	return nil
}
