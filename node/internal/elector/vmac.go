package elector

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"quorate/config"
	"quorate/node/internal/admission"
	"quorate/node/internal/event"
	"quorate/vrrp"
)

// vmacNames are the virtual interfaces of one instance.
type vmacNames struct {
	own string // of use_vmac; empty without it
	// on maps a parent interface, prefixed with 6 for IPv6, to the virtual interface of addresses with
	// use_vmac or use_vmac_addr.
	on map[string]string
}

func (n vmacNames) equal(m vmacNames) bool { return n.own == m.own && maps.Equal(n.on, m.on) }

// dev returns the interface of an address. Addresses of the other family, or with their own dev, ignore
// use_vmac (keepalived 2.2.7, measured).
func (n vmacNames) dev(c *config.Instance, a config.Address) string {
	base := c.Interface.V
	dev := cmp.Or(a.Dev, base)
	if n.own != "" && (dev == base || dev == n.own) && a.Prefix.Addr().Is6() == admission.Is6(c) {
		return n.own
	}
	if on := n.on[onKey(dev, a)]; on != "" && ownVMAC(c, a) {
		return on
	}
	return dev
}

// ownVMAC reports whether an address has a virtual interface other than its instance's.
func ownVMAC(c *config.Instance, a config.Address) bool {
	return a.UseVMAC || c.VMACAddr.V && a.Dev != "" && a.Dev != c.Interface.V
}

func onKey(dev string, a config.Address) string {
	if a.Prefix.Addr().Is6() {
		return "6" + dev
	}
	return dev
}

// VirtualInterfaces returns the virtual interfaces that a configuration needs.
func VirtualInterfaces(c *config.Config) []event.VMAC {
	_, list := nameVMACs(c)
	return list
}

// nameVMACs names the virtual interfaces of a configuration as keepalived does: PREFIX.VRID, with a
// 6 behind the prefix if that is taken by the one for IPv4; after that the prefix is numbered
// (2.2.7, measured).
func nameVMACs(c *config.Config) (names map[*config.Instance]vmacNames, list []event.VMAC) {
	names = map[*config.Instance]vmacNames{}
	taken := map[string]bool{}
	for _, i := range c.Instances {
		if i.UseVMAC != nil && i.UseVMAC.Name != "" {
			taken[i.UseVMAC.Name] = true
		}
	}
	free := func(prefix string, vrid int, six bool) string {
		name := fmt.Sprintf("%s.%d", prefix, vrid)
		if taken[name] && six {
			prefix += "6"
			name = fmt.Sprintf("%s.%d", prefix, vrid)
		}
		for k := 1; taken[name]; k++ {
			name = fmt.Sprintf("%s%d.%d", prefix, k, vrid)
		}
		taken[name] = true
		return name
	}
	prefix := cmp.Or(c.Global.VMACPrefix.V, "vrrp")
	addrPrefix := cmp.Or(c.Global.VMACAddrPrefix.V, prefix)
	for _, i := range c.Instances {
		n := vmacNames{on: map[string]string{}}
		if v := i.UseVMAC; v != nil {
			if n.own = v.Name; n.own == "" {
				n.own = free(prefix, i.VRID.V, admission.Is6(i))
			}
			own := event.VMAC{Name: n.own, Parent: i.Interface.V, MAC: virtualMAC(i, admission.Is6(i)), IPv6: admission.Is6(i),
				Group: v.Group, Instance: i.Name}
			if v.IPVLAN != "" {
				own.MAC, own.IPVLAN, own.Addr = [6]byte{}, v.IPVLAN, v.Addr
			}
			list = append(list, own)
		}
		for _, a := range i.Addresses() {
			dev := n.dev(i, a)
			if !ownVMAC(i, a) || dev == n.own || n.on[onKey(dev, a)] != "" ||
				slices.ContainsFunc(list, func(v event.VMAC) bool { return v.Name == dev }) {
				continue
			}
			six := a.Prefix.Addr().Is6()
			name := free(addrPrefix, i.VRID.V, six)
			n.on[onKey(dev, a)] = name
			list = append(list, event.VMAC{Name: name, Parent: dev, MAC: virtualMAC(i, six), IPv6: six,
				Instance: i.Name})
		}
		names[i] = n
	}
	return names, list
}

// virtualMAC returns the MAC address of RFC 9568 7.3, or the configured one. If that has five octets, the
// VRID is the sixth (keepalived 2.2.7, measured).
func virtualMAC(c *config.Instance, six bool) [6]byte {
	mac := [6]byte{0, 0, 0x5e, 0, 1, uint8(c.VRID.V)}
	if six {
		mac[4] = 2
	}
	if c.UseVMAC == nil || c.UseVMAC.MAC == "" {
		return mac
	}
	for k, s := range strings.SplitN(c.UseVMAC.MAC, ":", 6) {
		b, _ := strconv.ParseUint(s, 16, 8) // validated by the parser
		mac[k] = byte(b)
	}
	return mac
}

// transmitMAC returns the source MAC address of adverts; zero means that of the interface.
func (i *instance) transmitMAC() [6]byte {
	if i.names.own == "" || i.cfg.VMACXmitBase.V || i.cfg.UseVMAC.IPVLAN != "" {
		return [6]byte{}
	}
	return i.virtualMAC()
}

// advertMAC is transmitMAC for one advert. The last advert of an owner that yields follows the new
// owner's first. From the virtual MAC address, it would make the switch send the clients back here.
func (i *instance) advertMAC(p vrrp.Packet) [6]byte {
	if prio, _ := p.Priority(); prio != vrrp.PriorityStop && i.m.State() != vrrp.Master {
		return [6]byte{}
	}
	return i.transmitMAC()
}

// isVirtualMAC reports whether a MAC address belongs to a virtual router rather than to a host.
func (e *Elector) isVirtualMAC(key vridKey, mac [6]byte) bool {
	if i := e.index.byVRID[key]; i != nil && mac == i.virtualMAC() {
		return true
	}
	return [4]byte(mac[:]) == [4]byte{0, 0, 0x5e, 0} && (mac[4] == 1 || mac[4] == 2)
}

// configureVMACs tells the driver if the virtual interfaces have changed.
func (e *Elector) configureVMACs(list []event.VMAC) {
	if !slices.Equal(list, e.host.vmacs) {
		e.host.vmacs = list
		e.emit(event.VMACs{List: list})
	}
}

// parent returns the parent of a virtual interface, and any other interface itself.
func (e *Elector) parent(dev string) string {
	for _, v := range e.host.vmacs {
		if v.Name == dev {
			return v.Parent
		}
	}
	return dev
}
