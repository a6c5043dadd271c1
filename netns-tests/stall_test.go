package netnstests

import (
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

	"quorate/internal/harness/lab"
)

// While a failed server's connections stall, clients connect from the ports of their ended connections to that server.
// The new connections are synced, although the other director has entries for the same ports.
func TestReusedPortsDuringStall(t *testing.T) {
	if !inGuest(t) {
		return
	}
	s := newCutSite(t)
	s.startCluster()
	s.open()
	fromEachPort := func(use func(net.Conn)) {
		for n := range 20 {
			dialer := net.Dialer{LocalAddr: &net.TCPAddr{Port: 20000 + n}, Timeout: 5 * time.Second}
			to := netip.AddrPortFrom(vip, []uint16{80, 83}[n/10]) // NAT and DR
			var conn net.Conn
			s.check(s.lab.Host("client").Do(func() (err error) {
				conn, err = dialer.DialContext(s.ctx, "tcp", to.String())
				return err
			}))
			use(conn)
		}
	}
	fromEachPort(func(conn net.Conn) { // the server closes first, so the client's port is free at once
		defer conn.Close()
		_, err := io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n")
		s.check(err)
		_, err = io.ReadAll(conn)
		s.check(err)
	})

	s.inSwitch("ip link set in-rs1 down")
	s.awaitServers("d1", 2)
	s.awaitServers("d2", 2)
	fromEachPort(func(conn net.Conn) {
		c := lab.NewConn(conn)
		s.Cleanup(func() { _ = c.Close() })
		s.check(c.Ask())
		s.held = append(s.held, c)
	})
	s.shared(len(s.held), pair...)
	s.fail("d1")
	s.owned(30*time.Second, "d2", vip, "d2")
	s.inSwitch("ip link set in-rs1 up")
	s.awaitServers("d2", 4)
	s.survive("a failover during the stall")
}
