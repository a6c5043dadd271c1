package balancer

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"quorate/checker"
	"quorate/ipvs"
	"quorate/node/internal/event"
	"quorate/node/internal/vserver"
)

// joined is what a keepalived on this host does with IPVS.
type joined struct {
	// table has the weights of each service's servers until the next configuration. That starts every new real
	// server as it is there, so that the table stays as it is and nothing is notified twice.
	table map[ipvs.Key]map[netip.AddrPort]int
	// left are the services that keepalived installed and still maintains. This director checks their servers,
	// but neither programs them nor notifies: keepalived would not repair what a wrong configuration removes.
	left map[ipvs.Key]bool
}

func (s *Services) join(ev event.KeepalivedBalances) {
	j := &s.joined
	j.table = make(map[ipvs.Key]map[netip.AddrPort]int, len(ev.Table))
	for _, e := range ev.Table {
		if s.global != nil && s.table.Manages(e.Service.Key) {
			continue
		}
		weights := make(map[netip.AddrPort]int, len(e.Destinations))
		for _, d := range e.Destinations {
			weights[d.AddrPort()] = d.Weight
		}
		j.table[e.Service.Key] = weights
	}
	left := map[ipvs.Key]bool{}
	for _, k := range ev.Maintained {
		if j.table[k] != nil && !s.table.Manages(k) {
			left[k] = true
		}
	}
	if len(left) > len(j.left) {
		s.out.Report(event.Entry{Event: event.EventIPVSLeft, Detail: fmt.Sprintf("keepalived maintains %s; "+
			"clusterd changes nothing there until keepalived ends", event.Plural(len(left), "IPVS service"))})
	}
	s.leave(left)
}

// claimMissing takes the services that keepalived has removed from the kernel, as it does when it stops.
func (s *Services) claimMissing(t ipvs.Table) {
	left := map[ipvs.Key]bool{}
	for k := range t {
		if key := t[k].Service.Key; s.joined.left[key] {
			left[key] = true
		}
	}
	s.leave(left)
}

// leave replaces the set of services that are left to keepalived.
func (s *Services) leave(left map[ipvs.Key]bool) {
	if maps.Equal(left, s.joined.left) {
		return
	}
	s.joined.left = left
	s.joined.mark(s.services)
	s.table.Reread() // the model has missed keepalived's changes
}

func (j *joined) mark(services []*service) {
	for _, v := range services {
		v.left = slices.ContainsFunc(v.frontends, func(f ipvs.Service) bool { return j.left[f.Key] })
	}
}

// weights returns the servers that keepalived has in a service, or nil if it does not have the service.
func (j *joined) weights(v *service) map[netip.AddrPort]int {
	for _, f := range v.frontends {
		if weights := j.table[f.Key]; weights != nil {
			return weights
		}
	}
	return nil
}

// has reports whether keepalived has a service.
func (j *joined) has(v *service) bool { return j.weights(v) != nil }

// weightOf looks a server up. Without NAT, its port is that of the service, and a group may have several.
func (j *joined) weightOf(v *service, d ipvs.Destination) (weight int, in bool) {
	for _, f := range v.frontends {
		if weights := j.table[f.Key]; weights != nil {
			if d.Forward != ipvs.NAT && f.FWMark == 0 {
				d.Port = f.Port
			}
			if weight, in = weights[d.AddrPort()]; !in && d.Forward != ipvs.NAT {
				weight, in = weights[netip.AddrPortFrom(d.Addr, 0)]
			}
			break
		}
	}
	return weight, in
}

// usesSorry reports whether keepalived sends a service's clients to the sorry server.
func (j *joined) usesSorry(v *service) bool {
	if v.cfg.SorryServer == nil {
		return false
	}
	weight, _ := j.weightOf(v, vserver.SorryDestination(v.cfg))
	return weight > 0
}

// verdict returns keepalived's opinion of a server. unsure means that a live server would look the same.
func (j *joined) verdict(v *service, r *server) (o checker.Opinion, unsure bool) {
	weight, in := j.weightOf(v, vserver.Destination(v.cfg, r.cfg))
	if o.Up = in && (weight > 0 || !r.cfg.InhibitOnFailure.V); !o.Up {
		return o, j.usesSorry(v) || in && r.cfg.Weight.V == 0
	}
	if weight != r.cfg.Weight.V {
		o.Weight = checker.Weight{Sets: true, N: weight}
	}
	return o, false
}

// setsWeight reports whether a check's script chooses the server's weight (misc_dynamic).
func (c *check) setsWeight() bool { return c.cfg.Misc != nil && c.cfg.Misc.Dynamic }

// differences explains how clients would be balanced differently if want replaced keepalived's entry.
func differences(want, have ipvs.Entry) (list []string) {
	if want.Service.Scheduler != have.Service.Scheduler {
		list = append(list, fmt.Sprintf("would use the scheduler %s instead of %s", want.Service.Scheduler,
			have.Service.Scheduler))
	}
	inUse := func(e ipvs.Entry) (names []string) {
		for _, d := range e.Destinations {
			if d.Forward != ipvs.NAT {
				d.Port = e.Service.Port
			}
			if d.Weight > 0 {
				names = append(names, fmt.Sprintf("%s (%s)", d.AddrPort(), d.Forward.Listing()))
			}
		}
		slices.Sort(names)
		return names
	}
	ours, theirs := inUse(want), inUse(have)
	for _, name := range theirs {
		if _, found := slices.BinarySearch(ours, name); !found {
			list = append(list, "would not use "+name)
		}
	}
	for _, name := range ours {
		if _, found := slices.BinarySearch(theirs, name); !found {
			list = append(list, "would also use "+name)
		}
	}
	return list
}
