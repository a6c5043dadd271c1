package netns

import (
	"errors"
	"fmt"
	"net"
	"os"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Cable is the far end of a card that [Host.Cable] has made: frames that the host sends are read
// from it, and what is written to it arrives there, one frame each.
type Cable struct {
	*os.File
	far    netlink.Link // in the switch's namespace
	fabric *Host
}

// Cable gives the host a card whose far end is not on the switch but in this process: a veth pair
// with a packet socket. It is for where TAP devices are not allowed. The card is down, with an
// Ethernet address of chance. A read fails with ENETDOWN once each time the card or the cable goes
// down.
func (h *Host) Cable(card string) (*Cable, error) {
	l := h.lab
	name, err := h.addVeth(card)
	if err != nil {
		return nil, fmt.Errorf("lab: host %s: veth %s: %w", h.name, card, err)
	}
	c := &Cable{fabric: l.fabric}
	fd := -1
	c.far, err = l.fabric.nl.LinkByName(name)
	if err == nil {
		// The far end is no host: it says nothing itself.
		err = l.fabric.disableIPv6(name)
	}
	if err == nil {
		err = l.fabric.nl.LinkSetUp(c.far)
	}
	if err == nil {
		err = l.fabric.Do(func() (err error) { fd, err = packetSocket(c.far.Attrs().Index); return err })
	}
	if err == nil {
		err = unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1)
	}
	if err != nil {
		if fd >= 0 {
			err = errors.Join(err, unix.Close(fd))
		}
		return nil, fmt.Errorf("lab: host %s: cable of %s: %w", h.name, card, err)
	}
	c.File = os.NewFile(uintptr(fd), h.name+" "+card)
	return c, nil
}

// Carrier plugs the cable in or pulls it.
func (c *Cable) Carrier(up bool) error {
	if up {
		return c.fabric.nl.LinkSetUp(c.far)
	}
	return c.fabric.nl.LinkSetDown(c.far)
}

// addVeth gives the host a card whose peer is in the switch's namespace, and returns the peer's name.
func (h *Host) addVeth(card string) (peer string, err error) {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = fmt.Sprintf("cable%d", h.lab.cables.Add(1))
	err = h.lab.fabric.nl.LinkAdd(&netlink.Veth{LinkAttrs: attrs, PeerName: card,
		PeerNamespace: netlink.NsFd(h.ns.Fd())})
	if err == nil {
		err = h.Do(func() error { return checksumInSoftware(card) })
	}
	return attrs.Name, err
}

// disableIPv6 turns IPv6 off on a device, or on "all" or "default". A kernel without IPv6 is no error.
func (h *Host) disableIPv6(device string) error {
	if err := h.Sysctl("net.ipv6.conf."+device+".disable_ipv6", "1"); !errors.Is(err, errNoSysctl) {
		return err
	}
	return nil
}

// Wire gives the host a card whose cable leads to a device of this process's own namespace, as the
// network device of a virtual machine is: what the host sends leaves by the device, and what
// arrives there reaches the host. The device moves to the namespace of the switch; the card is
// down. carrier plugs the cable in or pulls it.
func (h *Host) Wire(card, device string) (carrier func(up bool) error, err error) {
	l, nl := h.lab, h.lab.fabric.nl
	fail := func(err error) (func(bool) error, error) {
		return nil, fmt.Errorf("lab: host %s: wire %s to %s: %w", h.name, card, device, err)
	}
	// Neither end of the cable is a host: they say nothing themselves.
	if err := l.fabric.disableIPv6("default"); err != nil {
		return fail(err)
	}
	outside, err := netlink.LinkByName(device)
	if err != nil {
		return fail(err)
	}
	if err := netlink.LinkSetNsFd(outside, int(l.fabric.ns.Fd())); err != nil {
		return fail(err)
	}
	// A switch with two ports that knows nothing: what comes in at one goes out at the other.
	snooping := false
	br := &netlink.Bridge{LinkAttrs: netlink.NewLinkAttrs(), MulticastSnooping: &snooping}
	br.Name, br.HardwareAddr = fmt.Sprintf("hub%d", l.cables.Add(1)), net.HardwareAddr{0x02, 0, 0, 0, 0, 0x02}
	if err := nl.LinkAdd(br); err != nil {
		return fail(err)
	}
	near, err := h.addVeth(card)
	if err != nil {
		return fail(err)
	}
	var cable netlink.Link
	for _, name := range []string{device, near} {
		port, err := nl.LinkByName(name)
		if err == nil {
			err = nl.LinkSetMaster(port, br)
		}
		if err == nil {
			err = nl.LinkSetLearning(port, false)
		}
		if err == nil {
			err = nl.LinkSetUp(port)
		}
		if err != nil {
			return fail(err)
		}
		cable = port
	}
	if err := nl.LinkSetUp(br); err != nil {
		return fail(err)
	}
	return (&Cable{far: cable, fabric: l.fabric}).Carrier, nil
}
