package elector

import (
	"cmp"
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

// VirtualInterfaces returns the virtual interfaces that a configuration needs, named as after a boot.
func VirtualInterfaces(c *config.Config) []event.VMAC {
	_, list := nameVMACs(c, nil)
	return list
}

// keepVMACs is nameVMACs for a host that has some already. Those that are still needed keep their names, whatever
// the order of the file, and the names of the others are free.
func keepVMACs(c *config.Config, existing []event.VMAC) (map[*config.Instance]vmacNames, []event.VMAC) {
	_, list := nameVMACs(c, existing)
	return nameVMACs(c, slices.DeleteFunc(slices.Clone(existing), func(old event.VMAC) bool {
		return !slices.ContainsFunc(list, func(v event.VMAC) bool { return v.Name == old.Name && sameVMAC(v, old) })
	}))
}

func sameVMAC(a, b event.VMAC) bool {
	return a.Parent == b.Parent && a.MAC == b.MAC && a.IPv6 == b.IPv6 && a.IPVLAN == b.IPVLAN
}

// vmacNamer hands out the names that the file does not give.
type vmacNamer struct {
	taken    map[string]bool
	existing map[string][]event.VMAC // by parent
	reserved map[string]bool         // their names
}

// name returns the name that v has already, or else the first free one.
func (n *vmacNamer) name(v event.VMAC, prefix string, vrid int) string {
	suffix := "." + strconv.Itoa(vrid)
	for _, old := range n.existing[v.Parent] {
		rest, hasPrefix := strings.CutPrefix(old.Name, prefix)
		if hasPrefix && strings.TrimLeft(rest, "0123456789") == suffix && sameVMAC(v, old) && !n.taken[old.Name] {
			n.taken[old.Name] = true
			return old.Name
		}
	}
	used := func(name string) bool { return n.taken[name] || n.reserved[name] }
	name := prefix + suffix
	if used(name) && v.IPv6 {
		prefix += "6"
		name = prefix + suffix
	}
	for k := 1; used(name); k++ {
		name = prefix + strconv.Itoa(k) + suffix
	}
	n.taken[name] = true
	return name
}

// nameVMACs names the virtual interfaces of a configuration as keepalived does: PREFIX.VRID, with a
// 6 behind the prefix if that is taken by the one for IPv4; after that the prefix is numbered
// (2.2.7, measured).
func nameVMACs(c *config.Config, existing []event.VMAC) (names map[*config.Instance]vmacNames, list []event.VMAC) {
	names = map[*config.Instance]vmacNames{}
	namer := vmacNamer{taken: map[string]bool{}, existing: map[string][]event.VMAC{}, reserved: map[string]bool{}}
	for _, i := range c.Instances {
		if i.UseVMAC != nil && i.UseVMAC.Name != "" {
			namer.taken[i.UseVMAC.Name] = true
		}
	}
	for _, v := range existing {
		namer.existing[v.Parent], namer.reserved[v.Name] = append(namer.existing[v.Parent], v), true
	}
	prefix := cmp.Or(c.Global.VMACPrefix.V, "vrrp")
	addrPrefix := cmp.Or(c.Global.VMACAddrPrefix.V, prefix)
	for _, i := range c.Instances {
		n := vmacNames{on: map[string]string{}}
		if v := i.UseVMAC; v != nil {
			own := event.VMAC{Name: v.Name, Parent: i.Interface.V, MAC: virtualMAC(i, admission.Is6(i)), IPv6: admission.Is6(i),
				Group: v.Group, Instance: i.Name}
			if v.IPVLAN != "" {
				own.MAC, own.IPVLAN, own.Addr = [6]byte{}, v.IPVLAN, v.Addr
			}
			if own.Name == "" {
				own.Name = namer.name(own, prefix, i.VRID.V)
			}
			n.own, list = own.Name, append(list, own)
		}
		for _, a := range i.Addresses() {
			dev := n.dev(i, a)
			if !ownVMAC(i, a) || dev == n.own || n.on[onKey(dev, a)] != "" ||
				slices.ContainsFunc(list, func(v event.VMAC) bool { return v.Name == dev }) {
				continue
			}
			six := a.Prefix.Addr().Is6()
			v := event.VMAC{Parent: dev, MAC: virtualMAC(i, six), IPv6: six, Instance: i.Name}
			v.Name = namer.name(v, addrPrefix, i.VRID.V)
			n.on[onKey(dev, a)], list = v.Name, append(list, v)
		}
		names[i] = n
	}
	for k := range list {
		list[k].Drains = len(c.Cluster.DrainConnections) > 0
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
