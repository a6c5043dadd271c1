package fleet

import (
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// Errors of the socket options are ignored, so only the kernel can say whether they took effect.
func TestBothEndsAreTuned(t *testing.T) {
	l, err := Listen(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	dialed, err := Dialer(time.Minute).DialContext(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer dialed.Close()
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	for end, c := range map[string]net.Conn{"dialed": dialed, "accepted": accepted} {
		if got, want := tcpOption(t, c, unix.TCP_USER_TIMEOUT), int(deadAfter.Milliseconds()); got != want {
			t.Errorf("%s: TCP_USER_TIMEOUT is %d, want %d", end, got, want)
		}
		if tcpOption(t, c, unix.TCP_THIN_LINEAR_TIMEOUTS) != 1 {
			t.Errorf("%s: TCP_THIN_LINEAR_TIMEOUTS is off", end)
		}
	}
}

func tcpOption(t *testing.T, c net.Conn, option int) int {
	t.Helper()
	f, err := c.(*net.TCPConn).File()
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	value, err := unix.GetsockoptInt(int(f.Fd()), unix.IPPROTO_TCP, option)
	if err != nil {
		t.Fatal(err)
	}
	return value
}
