package balancer

import (
	"fmt"
	"net/netip"
	"slices"

	"quorate/ipvs"
	"quorate/node/internal/event"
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
		s.emit(event.WatchAddresses{Addrs: list})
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
		s.report(event.Entry{Instance: v.name, Event: event.EventCheckSuspended, Detail: fmt.Sprintf("checks %s", word)})
	}
}

// suspends reports whether a service is not to be checked here now.
func (s *Services) suspends(v *service) bool {
	return v.cfg.HASuspend && !s.here[v.cfg.Addr.V]
}
