package kernel

import (
	"fmt"
	"io"

	moby "github.com/moby/ipvs"
	"github.com/sirupsen/logrus"
	"github.com/vishvananda/netns"

	"quorate/ipvs"
)

// SetTimeouts changes those that are not 0. It uses moby/ipvs, and opens that library's handle only
// here because the library runs modprobe when it is first used.
func (n *Netlink) SetTimeouts(t ipvs.Timeouts) (before ipvs.Timeouts, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.c.fd < 0 {
		return before, ErrClosed
	}
	h, err := openMoby(n.namespace)
	if err != nil {
		return before, fmt.Errorf("cannot open a netlink socket to set the IPVS timeouts: %w", err)
	}
	defer h.Close()
	c, err := h.GetConfig()
	if err != nil {
		return before, fmt.Errorf("cannot read the IPVS timeouts: %w", err)
	}
	before = ipvs.Timeouts{TCP: c.TimeoutTCP, TCPFin: c.TimeoutTCPFin, UDP: c.TimeoutUDP}
	if t == (ipvs.Timeouts{}) {
		return before, nil
	}
	if err := h.SetConfig(&moby.Config{TimeoutTCP: t.TCP, TimeoutTCPFin: t.TCPFin, TimeoutUDP: t.UDP}); err != nil {
		return before, fmt.Errorf("cannot set the IPVS timeouts: %w", err)
	}
	return before, nil
}

// openMoby opens moby/ipvs in a network namespace. Entering a namespace needs CAP_SYS_ADMIN, so it
// is entered only if the calling thread is in another one.
func openMoby(namespace netns.NsHandle) (*moby.Handle, error) {
	// The library warns on standard error when modprobe fails, as it does in clusterd's sandbox.
	// IPVS is loaded already, or there would be no backend.
	logrus.SetOutput(io.Discard)
	current, err := netns.Get()
	if err != nil {
		return nil, err
	}
	defer func() { _ = current.Close() }()
	if current.Equal(namespace) {
		return moby.New("")
	}
	return moby.New(fmt.Sprintf("/proc/self/fd/%d", int(namespace)))
}
