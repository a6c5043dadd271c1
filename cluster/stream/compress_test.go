package stream

import (
	"bufio"
	"bytes"
	"fmt"
	"math/rand/v2"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"quorate/cluster"
)

type countedConn struct {
	net.Conn
	read int
}

func (c *countedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.read += n
	return n, err
}

// A repeated report fits into one packet while compression is on. An older release gets plain frames.
func TestCompression(t *testing.T) {
	report := make([]byte, 6000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(report)
	for _, inflates := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			s, peer := New(Config{Self: 2}), cluster.Member{ID: 1, Name: "d1"}
			defer s.Close()
			s.SetMembers([]cluster.Member{peer})
			near, far := net.Pipe()
			go s.Handle(near, peer)
			wire := &countedConn{Conn: far}
			in := decoder{plain: bufio.NewReader(wire)}
			greeting := frame{kind: kindHello}
			if inflates {
				greeting.kind = kindInflates
			}
			for second := range 200 {
				out := bufio.NewWriter(far)
				if writeFrame(out, greeting) != nil || out.Flush() != nil {
					t.Fatal("the connection has ended")
				}
				if synctest.Wait(); second%100 == 10 {
					s.Compress()
				}
				sent, before := fmt.Appendf(bytes.Clone(report), "%d", second), wire.read
				err := s.Publish("report", sent)
				var got frame
				for err == nil && got.kind != kindState {
					got, err = in.read()
				}
				if err != nil || !bytes.Equal(got.data, sent) {
					t.Fatalf("second %d: got %d bytes, error %v", second, len(got.data), err)
				}
				small := inflates && second%100 > 10 && second%100 < 70
				if size := wire.read - before; size < 200 != small {
					t.Fatalf("inflates %t, second %d: the report took %d bytes", inflates, second, size)
				}
				time.Sleep(time.Second)
			}
		})
	}
}
