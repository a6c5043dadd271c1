package sim

import (
	"fmt"
	"net/netip"

	"quorate/sim/scenario"
	"quorate/sim/wire"
	"quorate/vrrp"
)

func (b backend) NIC(c scenario.NIC) error {
	h, err := b.host(c.Host)
	if err != nil {
		return err
	}
	n, err := h.card(c.Card)
	if err != nil {
		return err
	}
	h.setHalf(n, c.State == "deaf", c.State == "mute")
	h.setNIC(n, c.State != "down")
	return nil
}

func (b backend) Wires(change func([]scenario.Segment) error) error {
	defer b.w.judge.look()
	segments := make([]scenario.Segment, len(b.w.lans))
	for i, lan := range b.w.lans {
		segments[i] = scenario.Segment{LAN: lan, Card: b.w.hosts[0].nics[i].name}
	}
	return change(segments)
}

// IGMP says what switches do with multicast.
func (b backend) IGMP(c scenario.IGMP) error {
	b.w.querier++
	for i, lan := range b.w.lans {
		lan.Snoop(c.Age)
		if c.Query > 0 {
			b.w.query(i, c.Query)
		}
	}
	b.w.judge.look()
	return nil
}

// STP sets what spanning tree costs: ports are blocked that long after their link came up.
func (b backend) STP(c scenario.STP) error {
	b.w.stp = c.For
	return nil
}

// Addr does what an operator does with ip addr, or a second machine with the same address.
func (b backend) Addr(c scenario.Addr) error {
	h, err := b.host(c.Host)
	if err != nil {
		return err
	}
	n, err := h.card(c.Card)
	switch {
	case err != nil:
		return err
	case !h.on:
		return fmt.Errorf("%s has crashed: start it first", h.Name)
	case c.Do == "add" && !n.add(c.Addr):
		return fmt.Errorf("%s already has the address %v", h.Name, c.Addr)
	case c.Do == "del" && !n.remove(c.Addr):
		return fmt.Errorf("%s has no address %v on %s", h.Name, c.Addr, n.name)
	}
	b.w.note(h.Name, EventKernel, fmt.Sprintf("ip addr %s %v dev %s", c.Do, c.Addr, n.name))
	h.addressChanged(n)
	return nil
}

// GARP announces an address from a host, whether or not it has it.
func (b backend) GARP(c scenario.GARP) error {
	h, err := b.host(c.Host)
	if err != nil {
		return err
	}
	n, err := h.card(c.Card)
	if err != nil {
		return err
	}
	b.w.transmit(h, n, b.w.build.Announcement(n.mac, c.Addr))
	return nil
}

// Advert sends forged or merely foreign adverts, with nothing of a protocol machine behind them.
func (b backend) Advert(c scenario.Advert) error {
	h, err := b.host(c.Host)
	if err != nil {
		return err
	}
	n := h.nics[0]
	forged, err := Forge(c, n.base.Addr(), n.mac)
	if err != nil {
		return err
	}
	var send func(left int)
	send = func(left int) {
		h.ipID++
		forged.IP.ID = h.ipID
		b.w.transmit(h, n, forged.Frame(b.w.build))
		if left > 1 {
			b.w.after(c.Every, func() { send(left - 1) })
		}
	}
	if c.Count > 0 {
		send(c.Count)
	}
	return nil
}

// Forged is an advert that no protocol machine is behind.
type Forged struct {
	IP      wire.IP
	mac     wire.MAC
	payload []byte
}

// Forge makes one for a host with that address and card.
func Forge(c scenario.Advert, own netip.Addr, mac wire.MAC) (Forged, error) {
	a := vrrp.Advert{Version: c.Version, VRID: c.VRID, Priority: c.Prio, Interval: c.Int, Addrs: c.VIPs}
	if c.Auth != "" {
		a.AuthType, a.AuthData = vrrp.AuthPass, vrrp.Password(c.Auth)
	}
	dst := vrrp.Group(len(c.VIPs) > 0 && c.VIPs[0].Is6())
	src := c.Src
	switch {
	case src.IsValid():
	case dst.Is6():
		src = mac.LinkLocal()
	default:
		src = own
	}
	payload, err := a.Append(nil, src, dst, false)
	if err != nil {
		return Forged{}, fmt.Errorf("this advert cannot be built: %w", err)
	}
	return Forged{wire.IP{TOS: vrrp.TOS, TTL: c.TTL, Protocol: vrrp.ProtocolNumber, Src: src, Dst: dst}, mac,
		payload}, nil
}

// Frame puts it on the wire.
func (f Forged) Frame(b *wire.Builder) []byte {
	return b.Packet(wire.MulticastMAC(f.IP.Dst), f.mac, f.IP, f.payload)
}
