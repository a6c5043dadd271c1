package node

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"quorate/config"
	"quorate/ipvs"
	"quorate/vrrp"
)

// watchVIPs asks for the addresses of the services with ha_suspend, which are checked only by the
// director that has them, and of those with owner_only, which only that one balances.
func (s *Services) watchVIPs() {
	var list []netip.Addr
	s.ownerOnly = false
	for _, v := range s.services {
		if v.cfg.HASuspend {
			list = append(list, v.cfg.Addr.V)
		}
		if v.cfg.OwnerOnly {
			s.ownerOnly = true
			for _, f := range v.fronts {
				if f.FWMark == 0 {
					list = append(list, f.Addr)
				}
			}
		}
	}
	slices.SortFunc(list, netip.Addr.Compare)
	list = slices.Compact(list)
	if !slices.Equal(list, s.vips) {
		s.vips, s.looking = list, len(list) > 0
		s.emit(WatchAddresses{Addrs: list})
	}
}

// blind reports whether it is not known yet which services belong into the table. Until then it
// stays as it is: the worker before this one may have left the owner's services in it.
func (s *Services) blind() bool { return s.ownerOnly && s.looking }

// wanted is what the kernel's table should have of a service. With owner_only that is nothing while
// the address is elsewhere.
func (s *Services) wanted(v *service) ipvs.Table {
	t := v.wanted(s.now)
	if v.cfg.OwnerOnly {
		t = slices.DeleteFunc(t, func(en ipvs.Entry) bool {
			return en.Service.FWMark == 0 && !s.here[en.Service.Addr]
		})
	}
	return t
}

// present begins the checks of a service whose address has come, and ends those of one whose
// address has gone. The verdicts stay.
func (s *Services) present(here []netip.Addr) {
	s.here, s.looking = make(map[netip.Addr]bool, len(here)), false
	for _, a := range here {
		s.here[a] = true
	}
	s.all = s.all || s.ownerOnly
	for _, v := range s.services {
		if !v.cfg.HASuspend || v.paused == s.suspends(v) {
			continue
		}
		v.paused = s.suspends(v)
		word := "resumed: the VIP is on this host"
		if v.paused {
			word = "suspended: the VIP is not on this host"
		}
		s.followAll(v)
		s.report(Entry{Instance: v.name, Event: EventCheckSuspended, Detail: fmt.Sprintf("checks %s", word)})
	}
}

// suspends reports whether a service is not to be checked here now.
func (s *Services) suspends(v *service) bool {
	return v.cfg.HASuspend && !s.here[v.cfg.Addr.V]
}

// shutdown releases everything; nothing happens after it.
func (e *Elector) shutdown() {
	for _, i := range e.instances {
		i.goesOn = i.m.State() == vrrp.Backup && strings.HasPrefix(e.shared, "keepalived")
	}
	for _, g := range e.groups {
		g.g.Shutdown(e.now, e.last)
		g.carryOut(e)
	}
	for _, i := range e.instances {
		i.stop(e, "STOP")
	}
	if e.shared == "" { // else the other program may need them
		e.configureStatic(&config.Config{})
	}
	for _, g := range e.groups { // keepalived tells of groups last
		if !slices.ContainsFunc(g.members, func(i *instance) bool { return i.goesOn }) {
			g.notify(e, "STOP")
		}
	}
	e.configureVMACs(nil)
	e.stopped = true
	e.handOver()
	e.fenceChanged()
	e.renewLeaseFence()
	for _, name := range sortedKeys(e.links) {
		e.listen(e.links[name])
	}
}
