package sim

import (
	"fmt"
	"slices"

	"quorate/node"
	"quorate/sim/scenario"
	"quorate/sim/wire"
	"quorate/vrrp"
)

// Filter switches the packet filter of a host.
func (b backend) Filter(c scenario.Filter) error {
	h, err := b.host(c.Host)
	if err != nil {
		return err
	}
	if !h.director {
		return fmt.Errorf("%s is not a director and has no adverts to filter", h.Name)
	}
	h.filtered, h.closed = c.On, c.Closed
	b.w.judge.look()
	return nil
}

// dropInput discards a packet at a closed firewall. The daemon's monitor sees adverts before that.
func (h *Host) dropInput(n *nic, f wire.Frame) {
	h.drops["firewall"]++
	if f.IP.Protocol == wire.ProtoVRRP && n.hears(f.IP, false) {
		h.hearsOf(n, f)
	}
}

// letOut asks the packet filter about an advert. The kernel refuses to send one that it drops,
// which the process is told, as it is when one gets out again.
func (h *Host) letOut(a node.SendAdvert) bool {
	p := h.proc
	if p == nil || !h.filtered && len(p.mute) == 0 {
		return true
	}
	m := muteOf(a.Interface, a.Packet)
	at := slices.Index(p.mute, m)
	switch {
	case h.filtered && at < 0:
		p.mute = append(p.mute, m)
	case !h.filtered && at >= 0:
		p.mute = slices.Delete(p.mute, at, at+1)
	case !h.filtered:
		return true
	}
	if h.filtered {
		m.Why = "operation not permitted"
	}
	p.pending = append(p.pending, m)
	return !h.filtered
}

func muteOf(iface string, p vrrp.Packet) node.Mute {
	vrid, _, _ := p.VRID()
	return node.Mute{Interface: iface, VRID: vrid, IPv6: p.Src.Is6()}
}

// tries reports whether an advert is the first to get out again, by which a backup becomes owner.
func (h *Host) tries(n *nic, p vrrp.Packet) bool {
	return h.proc != nil && len(h.proc.pending) > 0 && slices.Contains(h.proc.pending,
		node.Event(muteOf(n.name, p)))
}
