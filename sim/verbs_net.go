package sim

import (
	"fmt"
	"net/netip"

	"quorate/config"
	"quorate/sim/internal/kernel"
	"quorate/sim/scenario"
	"quorate/sim/wire"
	"quorate/vrrp"
)

func (b backend) NIC(c scenario.NIC) error {
	h, n, err := b.hostCard(c.Host, c.Card)
	if err != nil {
		return err
	}
	h.k.SetOneWay(n, c.State == "deaf", c.State == "mute")
	h.setCarrier(n, c.State != "down")
	return nil
}

func (b backend) Wires(change func([]scenario.Segment) error) error {
	defer b.w.check.Look()
	segments := make([]scenario.Segment, len(b.w.net.LANs))
	for i, lan := range b.w.net.LANs {
		segments[i] = scenario.Segment{LAN: lan, Card: b.w.hosts[0].k.NICs()[i].Name}
	}
	return change(segments)
}

// IGMP says what switches do with multicast.
func (b backend) IGMP(c scenario.IGMP) error {
	b.w.net.SetSnooping(c.Age, c.Query)
	return nil
}

// STP sets what spanning tree costs: ports are blocked that long after their link came up.
func (b backend) STP(c scenario.STP) error {
	b.w.net.STP = c.For
	return nil
}

// Addr does what an operator does with ip addr, or a second machine with the same address.
func (b backend) Addr(c scenario.Addr) error {
	h, n, err := b.hostCard(c.Host, c.Card)
	switch {
	case err != nil:
		return err
	case !h.k.On():
		return fmt.Errorf("%s has crashed: start it first", h.Name)
	case c.Do == "add" && !h.k.AddAddress(n, config.Address{Prefix: c.Addr}):
		return fmt.Errorf("%s already has the address %v", h.Name, c.Addr)
	case c.Do == "del" && !h.k.RemoveAddress(n, config.Address{Prefix: c.Addr}):
		return fmt.Errorf("%s has no address %v on %s", h.Name, c.Addr, n.Name)
	}
	return nil
}

// GARP announces an address from a host, whether or not it has it.
func (b backend) GARP(c scenario.GARP) error {
	h, n, err := b.hostCard(c.Host, c.Card)
	if err != nil {
		return err
	}
	h.k.Announce(n, c.Addr)
	return nil
}

// Advert sends forged or merely foreign adverts, with nothing of a protocol machine behind them.
func (b backend) Advert(c scenario.Advert) error {
	h, err := b.host(c.Host)
	if err != nil {
		return err
	}
	n := h.k.NICs()[0]
	forged, err := Forge(c, n.Base.Addr(), n.MAC)
	if err != nil {
		return err
	}
	var send func(left int)
	send = func(left int) {
		h.k.SendIP(n, wire.MulticastMAC(forged.IP.Dst), forged.IP, forged.payload)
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

// hostCard returns a host and its named interface, or its first if card is empty.
func (b backend) hostCard(host, card string) (*Host, *kernel.NIC, error) {
	h, err := b.host(host)
	if err != nil {
		return nil, nil, err
	}
	for _, n := range h.k.NICs() {
		if card == "" || card == n.Name {
			return h, n, nil
		}
	}
	return nil, nil, fmt.Errorf("%s has no interface %q", h.Name, card)
}

// PortPause makes a switch port drop everything for a while.
func (b backend) PortPause(c scenario.PortPause) error {
	h, n, err := b.hostCard(c.Host, c.Card)
	if err != nil {
		return err
	}
	h.k.PausePort(n, c.For)
	return nil
}

// AddrFlush removes all addresses from an interface and restores the host's own later.
func (b backend) AddrFlush(c scenario.AddrFlush) error {
	h, n, err := b.hostCard(c.Host, c.Card)
	if err != nil {
		return err
	}
	if err := h.running(); err != nil {
		return err
	}
	h.k.FlushAddresses(n, c.For)
	return nil
}

// ARPCache sets how long a host trusts its neighbor entries.
func (b backend) ARPCache(c scenario.ARPCache) error {
	h, err := b.host(c.Host)
	if err == nil {
		h.k.SetARPTimeout(c.Timeout)
	}
	return err
}

// Filter switches the packet filter of a host.
func (b backend) Filter(c scenario.Filter) error {
	h, err := b.host(c.Host)
	if err != nil {
		return err
	}
	if !h.director {
		return fmt.Errorf("%s is not a director and has no adverts to filter", h.Name)
	}
	h.k.SetFilter(c.On, c.Closed)
	b.w.check.Look()
	return nil
}
