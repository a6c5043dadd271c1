package diff

import (
	"net/netip"
	"reflect"

	"quorate/config"
)

// zoned returns a VIP with its link as the zone, if it is an IPv6 link-local address.
func zoned(i *config.Instance, a config.Address) netip.Addr {
	s := i.Scoped(a)
	return s.Addr.WithZone(s.Link)
}

// vips compares the VIPs of an instance. An address may be on several interfaces, so lines are paired by
// address and interface, and those that are left by address alone.
func (d *differ) vips(name string, from, to *config.Instance) {
	type place struct {
		addr netip.Addr
		dev  string
	}
	old, now := from.Addresses(), to.Addresses()
	next, paired := make([]*config.Address, len(old)), make([]bool, len(now))
	for _, byDev := range []bool{true, false} {
		key := func(i *config.Instance, a config.Address) place {
			p := place{addr: a.Prefix.Addr()}
			if byDev {
				p.dev = i.DevOf(a)
			}
			return p
		}
		free := map[place][]int{}
		for k, a := range now {
			if !paired[k] {
				free[key(to, a)] = append(free[key(to, a)], k)
			}
		}
		for k, a := range old {
			if list := free[key(from, a)]; next[k] == nil && len(list) > 0 {
				next[k], paired[list[0]], free[key(from, a)] = &now[list[0]], true, list[1:]
			}
		}
	}
	count := func(list []config.Address) map[netip.Addr]int {
		n := map[netip.Addr]int{}
		for _, a := range list {
			n[a.Prefix.Addr()]++
		}
		return n
	}
	had, has := count(old), count(now)
	object := func(i *config.Instance, a config.Address) string {
		addr := a.Prefix.Addr()
		if had[addr] > 1 || has[addr] > 1 {
			return name + ", " + addr.String() + " on " + i.DevOf(a)
		}
		return name + ", " + addr.String()
	}
	for k, a := range old {
		switch b := next[k]; {
		case b == nil && has[a.Prefix.Addr()] > 0:
			d.add(Change{Op: "remove", Kind: "vip", Object: object(from, a),
				Effect: "no director will answer for this VIP on that interface"})
		case b == nil:
			d.add(Change{Op: "remove", Kind: "vip", Object: object(from, a), Effect: d.gone(zoned(from, a))})
		case show(reflect.ValueOf(a)) != show(reflect.ValueOf(*b)):
			d.add(Change{Op: "change", Kind: "vip", Object: object(from, a), From: show(reflect.ValueOf(a)),
				To: show(reflect.ValueOf(*b)), Field: "virtual_ipaddress",
				Effect: "the owner removes the VIP and adds it again"})
		}
	}
	for k, a := range now {
		if !paired[k] {
			d.add(Change{Op: "add", Kind: "vip", Object: object(to, a), To: show(reflect.ValueOf(a))})
		}
	}
}
