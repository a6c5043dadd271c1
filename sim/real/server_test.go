package real

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/sim/netns"
)

// A server that is down accepts no connection, not even the first one, and can come up again.
func TestServerStates(t *testing.T) {
	testenv.NeedRoot(t)
	lab, err := netns.New(netns.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = lab.Close() }()
	ns, err := lab.AddHost("rs1", "10.9.0.1/24")
	if err != nil {
		t.Fatal(err)
	}
	h := &host{ns: ns, name: "rs1", s: &session{ctx: t.Context()}, ports: map[int]*program{80: {}}}
	at := netip.MustParseAddrPort("10.9.0.1:80")
	for _, state := range []string{"down", "up", "down", "refuse"} {
		if err := h.serve(80, state, 0); err != nil {
			t.Fatal(err)
		}
		timeout := time.Minute
		if state == "down" {
			timeout = 200 * time.Millisecond
		}
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		conn, err := ns.DialContext(ctx, "tcp4", at.String())
		cancel()
		got := "up"
		var failed net.Error
		switch {
		case err == nil:
			_ = conn.Close()
		case errors.Is(err, syscall.ECONNREFUSED):
			got = "refuse"
		case errors.As(err, &failed) && failed.Timeout():
			got = "down"
		default:
			t.Fatal(err)
		}
		if got != state {
			t.Errorf("a server in state %s behaves as in state %s", state, got)
		}
	}
}
