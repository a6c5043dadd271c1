package kernel

import (
	"errors"
	"net"
	"net/netip"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"quorate/internal/harness/testenv"
	"quorate/ipvs/ipvstest"
)

// TestArrived calls ports at which nobody listens: the kernel resets such connections, but not of
// an address that has just come.
func TestArrived(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	withFirewall(t)
	isReset := func(host string) bool {
		t.Helper()
		a := netip.MustParseAddr(host)
		family, to := unix.AF_INET, unix.Sockaddr(&unix.SockaddrInet4{Port: 9, Addr: [4]byte{127, 0, 0, 1}})
		if a.Is6() {
			family, to = unix.AF_INET6, &unix.SockaddrInet6{Port: 9, Addr: a.As16()}
		} else {
			to.(*unix.SockaddrInet4).Addr = a.As4()
		}
		fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0) // of this thread's namespace
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = unix.Close(fd) }()
		err = errors.Join(unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_SNDTIMEO,
			&unix.Timeval{Usec: 100_000}),
			unix.Connect(fd, to))
		if !errors.Is(err, unix.ECONNREFUSED) && !errors.Is(err, unix.EINPROGRESS) {
			t.Fatalf("%s: %v", net.JoinHostPort(host, "9"), err)
		}
		return errors.Is(err, unix.ECONNREFUSED)
	}
	const old, came, came6 = "127.0.0.1", "127.0.0.2", "::1"
	const lasts = 2 * time.Second
	if !isReset(came) || !isReset(came6) {
		t.Fatal("nothing is reset before")
	}
	for range 2 {
		both := map[netip.Addr]time.Duration{netip.MustParseAddr(came): lasts, netip.MustParseAddr(came6): lasts}
		if err := SetArrived(both); err != nil {
			t.Fatal(err)
		}
	}
	if isReset(came) || isReset(came6) {
		t.Error("clients of an address that has just come are reset")
	}
	if !isReset(old) {
		t.Error("so are not those of another one")
	}
	time.Sleep(lasts)
	if !isReset(came) || !isReset(came6) {
		t.Error("the rule has no end")
	}
	for _, remove := range []func() error{RemoveArrived, func() error { return RemoveSync(ipvstest.New(nil)) }} {
		if err := errors.Join(SetArrived(map[netip.Addr]time.Duration{netip.MustParseAddr(came): lasts}), remove()); err != nil {
			t.Fatal(err)
		}
		if !isReset(came) {
			t.Error("the rule is left")
		}
	}
}
