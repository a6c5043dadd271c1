package balancer

import (
	"net/netip"
	"slices"
	"time"

	"quorate/internal/rules/fitness"
	"quorate/ipvs"
	"quorate/node/internal/event"
)

// localVIPs tracks which VIPs are on this host. Only the director that has the VIP checks a service
// with ha_suspend, or installs one with owner_only.
type localVIPs struct {
	watched   []netip.Addr
	present   map[netip.Addr]bool
	waiting   bool // for the first Present after a WatchAddresses
	ownerOnly bool // some service has owner_only
}

// watch follows the given addresses, and those that the services need.
func (l *localVIPs) watch(out *outbox, services []*service, list []netip.Addr) {
	l.ownerOnly = false
	for _, v := range services {
		if v.cfg.HASuspend {
			list = append(list, v.cfg.Addr.V)
		}
		if v.cfg.OwnerOnly {
			l.ownerOnly = true
			for _, f := range v.frontends {
				if f.FWMark == 0 {
					list = append(list, f.Addr)
				}
			}
		}
	}
	slices.SortFunc(list, netip.Addr.Compare)
	if list = slices.Compact(list); !slices.Equal(list, l.watched) {
		l.watched, l.waiting = list, len(list) > 0
		out.Emit(event.WatchAddresses{Addrs: list})
	}
}

// undecided reports whether it is still unknown which services belong in the table. The table is left
// alone until then, because the previous worker may have left the owner's services in it.
func (l *localVIPs) undecided() bool { return l.ownerOnly && l.waiting }

func (l *localVIPs) suspends(v *service) bool { return v.cfg.HASuspend && !l.present[v.cfg.Addr.V] }

// setLocalVIPs suspends or resumes the checks of services whose VIP has moved. Their verdicts stay.
func (s *Services) setLocalVIPs(addrs []netip.Addr) {
	s.vips.present, s.vips.waiting = make(map[netip.Addr]bool, len(addrs)), false
	for _, a := range addrs {
		s.vips.present[a] = true
	}
	if s.vips.ownerOnly {
		s.table.Invalidate()
	}
	for _, v := range s.services {
		if v.suspended == s.vips.suspends(v) {
			continue
		}
		detail := "checks resumed: the VIP is on this host"
		if v.suspended = !v.suspended; v.suspended {
			detail = "checks suspended: the VIP is not on this host"
		}
		s.checks.refresh(v)
		s.survey.due = true
		s.out.Report(event.Entry{Instance: v.name, Event: event.EventCheckSuspended, Detail: detail})
	}
}

// Serving yields the TCP services that should accept connections, as far as this director can tell.
func (s *Services) Serving(yield func(netip.AddrPort) bool) {
	why, _ := s.table.Missing()
	if !s.table.Known() || why != "" {
		return
	}
	for _, v := range s.services {
		if !v.suspended && (v.up <= v.takenOut || v.retrying()) {
			continue
		}
		for _, f := range v.frontends {
			if f.Protocol == ipvs.TCP && f.FWMark == 0 && f.Port != 0 && !yield(netip.AddrPortFrom(f.Addr, f.Port)) {
				return
			}
		}
	}
}

// retrying reports whether a health check has failed but not yet removed its server.
func (v *service) retrying() bool {
	for _, c := range each(v.checks) {
		if !c.passed && c.skipped == nil && c.m.Up() && c.m.Ran() {
			return true
		}
	}
	return false
}

// WouldServe says whether this director could serve a TCP virtual server. It is Fit only if each real server that is
// in service has been checked after an instant. balanced is false if there is no such virtual server.
func (s *Services) WouldServe(addr netip.AddrPort, since time.Duration) (_ fitness.Verdict, balanced bool) {
	at := slices.IndexFunc(s.services, func(v *service) bool {
		return slices.ContainsFunc(v.frontends, func(f ipvs.Service) bool {
			return f.Protocol == ipvs.TCP && netip.AddrPortFrom(f.Addr, f.Port) == addr
		})
	})
	if at < 0 {
		return fitness.Unknown, false
	}
	v := s.services[at]
	if !v.suspended && v.up <= v.takenOut {
		return fitness.Unfit, true
	}
	for k, r := range each(v.servers) {
		if v.pool.Line(s.out.now, k).In && r.checkedAt <= since {
			return fitness.Unknown, true
		}
	}
	if v.suspended || v.retrying() {
		return fitness.Unknown, true
	}
	return fitness.Fit, true
}
