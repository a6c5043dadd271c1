package netns

import (
	"context"
	"net"
	"os"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
)

// A card that is wired to a device of this process's namespace is on the network behind that:
// frames pass both ways with their addresses, nothing else says anything there, and the card loses
// its carrier with its cable.
func TestWire(t *testing.T) {
	_, h := newLab(t, 1)
	attrs := netlink.NewLinkAttrs()
	attrs.Name = "inside"
	if err := netlink.LinkAdd(&netlink.Veth{LinkAttrs: attrs, PeerName: "outside"}); err != nil {
		t.Fatal(err)
	}
	outside, err := netlink.LinkByName("outside")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = netlink.LinkDel(outside) })
	carrier, err := h[0].Wire("eth1", "inside")
	if err != nil {
		t.Fatal(err)
	}
	fd, err := packetSocket(outside.Attrs().Index)
	if err != nil {
		t.Fatal(err)
	}
	heard := os.NewFile(uintptr(fd), "outside")
	defer func() { _ = heard.Close() }()
	if err := netlink.LinkSetUp(outside); err != nil {
		t.Fatal(err)
	}
	onCard := func(f func(netlink.Link) error) {
		t.Helper()
		if err := h[0].Do(func() error {
			card, err := netlink.LinkByName("eth1")
			if err != nil {
				return err
			}
			return f(card)
		}); err != nil {
			t.Fatal(err)
		}
	}
	if err := h[0].AddAddress("eth1", "10.8.0.1/24"); err != nil {
		t.Fatal(err)
	}
	mac := net.HardwareAddr{2, 0, 10, 8, 0, 1}
	onCard(func(card netlink.Link) error { return netlink.LinkSetHardwareAddr(card, mac) })
	onCard(netlink.LinkSetUp)
	// IFF_UP without IFF_RUNNING is what ip link shows as NO-CARRIER.
	state := func(want net.Flags) func() bool {
		return func() (ok bool) {
			onCard(func(card netlink.Link) error {
				ok = card.Attrs().Flags&(net.FlagUp|net.FlagRunning) == want
				return nil
			})
			return ok
		}
	}
	eventually(t, "eth1 up", state(net.FlagUp|net.FlagRunning))
	addr, err := netlink.ParseAddr("10.8.0.2/24")
	if err == nil {
		err = netlink.AddrAdd(outside, addr)
	}
	if err != nil {
		t.Fatal(err)
	}
	ln, err := net.Listen("tcp4", "10.8.0.2:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = ln.Close() }()
	// The bridge ports may start to forward later than eth1 comes up.
	eventually(t, "a connection over the wire", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		conn, err := h[0].DialContext(ctx, "tcp4", ln.Addr().String())
		return err == nil && conn.Close() == nil
	})
	if err := carrier(false); err != nil {
		t.Fatal(err)
	}
	eventually(t, "eth1 without carrier", state(net.FlagUp))
	if err := carrier(true); err != nil {
		t.Fatal(err)
	}
	eventually(t, "eth1 up again", state(net.FlagUp|net.FlagRunning))
	_ = heard.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
	buf := make([]byte, 2000)
	for {
		n, err := heard.Read(buf)
		if err != nil {
			break
		}
		if from := net.HardwareAddr(buf[6:12]).String(); from != mac.String() &&
			from != outside.Attrs().HardwareAddr.String() {
			t.Errorf("a frame from %s: %x", from, buf[:n])
		}
	}
}
