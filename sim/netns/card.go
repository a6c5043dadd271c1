package netns

import (
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
)

// FirstSwitch is the name of the switch on which every host has eth0.
const FirstSwitch = bridgeName

// switchPort is the far end of one of a host's cards.
type switchPort struct{ link, bridge netlink.Link }

// AddCard gives the host another card, which is up and has no address, and plugs it into the named switch.
// The first card on a switch creates it.
func (h *Host) AddCard(card, switchName string) error {
	if err := h.addCard(card, switchName); err != nil {
		return fmt.Errorf("lab: host %s: card %s on switch %s: %w", h.name, card, switchName, err)
	}
	return nil
}

func (h *Host) addCard(card, switchName string) error {
	l, nl := h.lab, h.lab.fabric.nl
	l.mu.Lock()
	defer l.mu.Unlock()
	bridge, err := nl.LinkByName(switchName)
	if _, missing := errors.AsType[netlink.LinkNotFoundError](err); missing {
		bridge, err = l.makeBridge(switchName)
	}
	if err != nil {
		return err
	}
	name, err := h.addVeth(card)
	if err != nil {
		return err
	}
	port, err := nl.LinkByName(name)
	if err != nil {
		return err
	}
	h.morePorts = append(h.morePorts, switchPort{port, bridge})
	own, err := h.nl.LinkByName(card)
	if err != nil {
		return err
	}
	if err := errors.Join(nl.LinkSetMaster(port, bridge), nl.LinkSetUp(port), h.nl.LinkSetUp(own)); err != nil {
		return err
	}
	return errors.Join(waitUp(h.nl, card), waitUp(nl, name))
}

// ports returns the switch ports of eth0 and of the cards from AddCard.
func (h *Host) ports() []switchPort {
	return append([]switchPort{{h.port, h.lab.bridge}}, h.morePorts...)
}

// Link plugs the host's cables in or pulls them out at the switches: its cards stay up and lose their carrier.
func (h *Host) Link(up bool) error {
	set := h.lab.fabric.nl.LinkSetDown
	if up {
		set = h.lab.fabric.nl.LinkSetUp
	}
	for _, p := range h.ports() {
		if err := set(p.link); err != nil {
			return fmt.Errorf("lab: host %s: cable: %w", h.name, err)
		}
	}
	return nil
}

// Forward blocks or unblocks the host's ports on the named switches, or on all if none is named. A blocked
// port passes no frames and keeps its carrier.
func (h *Host) Forward(on bool, switches ...string) error {
	for _, p := range h.ports() {
		if len(switches) > 0 && !slices.Contains(switches, p.bridge.Attrs().Name) {
			continue
		}
		bridge := 0
		if on {
			bridge = p.bridge.Attrs().Index
		}
		if err := h.lab.fabric.nl.LinkSetMasterByIndex(p.link, bridge); err != nil {
			return fmt.Errorf("lab: host %s: switch port: %w", h.name, err)
		}
	}
	return nil
}
