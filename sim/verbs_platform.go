package sim

import (
	"fmt"

	"quorate/sim/scenario"
)

func (b backend) hostCard(host, card string) (*Host, *nic, error) {
	h, err := b.host(host)
	if err != nil {
		return nil, nil, err
	}
	n, err := h.card(card)
	return h, n, err
}

// PortPause makes a switch port drop everything for a while.
func (b backend) PortPause(c scenario.PortPause) error {
	_, n, err := b.hostCard(c.Host, c.Card)
	if err != nil {
		return err
	}
	resume := n.lan.PausePort(n.port)
	b.w.judge.look()
	b.w.after(c.For, func() {
		resume()
		b.w.disturbed = b.w.now
		b.w.judge.look()
	})
	return nil
}

// AddrFlush removes all addresses from an interface and restores the host's own later.
func (b backend) AddrFlush(c scenario.AddrFlush) error {
	h, n, err := b.hostCard(c.Host, c.Card)
	if err != nil {
		return err
	}
	if !h.on {
		return fmt.Errorf("%s has crashed: start it first", h.Name)
	}
	if err := h.scheduled(); err != nil {
		return err
	}
	n.addrs = nil
	b.w.note(h.Name, EventKernel, "ip addr flush dev "+n.name)
	h.addressChanged(n)
	h.kernelTimer(c.For, func() {
		restored := false
		for _, p := range n.own() {
			if h.on && n.add(p) {
				restored = true
				b.w.note(h.Name, EventKernel, fmt.Sprintf("ip addr add %v dev %s", p, n.name))
			}
		}
		if restored {
			b.w.disturbed = b.w.now
			h.addressChanged(n)
		}
	})
	return nil
}

// ARPCache sets how long a host trusts its neighbor entries.
func (b backend) ARPCache(c scenario.ARPCache) error {
	h, err := b.host(c.Host)
	if err == nil {
		h.arpTimeout = c.Timeout
	}
	return err
}
