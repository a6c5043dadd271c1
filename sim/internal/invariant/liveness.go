package invariant

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"quorate/config"
)

// checkLiveness checks L1 at the current instant. Each VIP of a reachable, running director has
// exactly one owner that a client can reach, the client's neighbour entry points at that owner, and
// no running daemon has left an address behind.
func (j *Checker) checkLiveness(r *Report) {
	for _, h := range j.hosts {
		if list := h.strays(); len(list) > 0 {
			r.add(fmt.Sprintf("L1 VIOLATED: %s holds %v, which is not in its configuration", h.Name(), list), false)
		}
	}
	for _, vip := range j.vips {
		for _, c := range j.hosts {
			if c.Director || c.Server {
				continue
			}
			for _, segments := range j.scopes(vip, c) {
				result, ok := j.live(vip, c, segments)
				r.add(fmt.Sprintf("L1 %v from %s: %s", vip, c.Name(), result), ok)
			}
		}
	}
}

// scopes returns the groups of segments within which a VIP has one owner: all together, or for a
// link-local address each on which it is configured.
func (j *Checker) scopes(vip netip.Addr, client *Host) (list [][]int) {
	var all []int
	for i := range client.Segments() {
		all = append(all, i)
		if vip.IsLinkLocalUnicast() && slices.ContainsFunc(j.hosts, func(h *Host) bool { return h.placesOn(vip, i) }) {
			list = append(list, []int{i})
		}
	}
	if len(list) < 2 {
		return [][]int{all}
	}
	return list
}

// placesOn reports whether a host's configuration puts a VIP on a segment.
func (h *Host) placesOn(vip netip.Addr, segment int) bool {
	return h.Config() != nil && slices.ContainsFunc(h.Config().Instances, func(i *config.Instance) bool {
		return slices.ContainsFunc(i.Addresses(), func(a config.Address) bool {
			on, ok := h.SegmentOf(i.DevOf(a))
			return a.Prefix.Addr() == vip && ok && on == segment
		})
	})
}

func (j *Checker) live(vip netip.Addr, client *Host, segments []int) (string, bool) {
	owners := names(slices.DeleteFunc(j.holders(vip), func(h *Host) bool {
		for _, i := range segments {
			if h.HasOn(i, vip) && Connected(h, client, i) {
				return false
			}
		}
		return true
	}))
	switch {
	case len(owners) > 1:
		return "VIOLATED: owned by " + strings.Join(owners, " and "), false
	case len(owners) == 1:
	case slices.ContainsFunc(j.hosts, func(h *Host) bool {
		return h.candidate(vip, client) && (len(segments) == client.Segments() ||
			h.placesOn(vip, segments[0]) && Connected(h, client, segments[0]))
	}):
		return "VIOLATED: the VIP has no owner, although directors are reachable", false
	default:
		return "not checked, no eligible director is reachable", true
	}
	for _, i := range segments {
		e := client.Neighbour(i, vip)
		if !e.Valid {
			continue
		}
		if to := j.world.HostOf(e.MAC); to != owners[0] {
			return fmt.Sprintf("VIOLATED: %s owns it, but the client's neighbour entry points at %s", owners[0], to), false
		}
		return fmt.Sprintf("ok, %s owns it and the client's neighbour entry points there", owners[0]), true
	}
	return fmt.Sprintf("ok, %s owns it (the client has no neighbour entry)", owners[0]), true
}

// candidate reports whether a running director has the VIP configured on a segment on which it is
// connected to the client.
func (h *Host) candidate(vip netip.Addr, client *Host) bool {
	return h.Active() && h.Config() != nil && slices.ContainsFunc(h.Config().Instances, func(i *config.Instance) bool {
		segment, ok := h.SegmentOf(i.Interface.V)
		return i.Has(vip) && ok && Connected(h, client, segment)
	})
}

// strays lists the addresses that a running daemon should have removed, because they are neither the
// host's own nor configured.
func (h *Host) strays() (list []netip.Addr) {
	conf := h.Config()
	if !h.Active() || conf == nil {
		return nil
	}
	for segment := range h.Segments() {
		for _, p := range h.Addrs(segment) {
			if !slices.Contains(h.OwnAddrs(segment), p) &&
				!slices.ContainsFunc(conf.StaticAddresses, func(a config.Address) bool { return a.Prefix == p }) &&
				!slices.ContainsFunc(conf.Instances, func(i *config.Instance) bool { return i.Has(p.Addr()) }) {
				list = append(list, p.Addr())
			}
		}
	}
	return list
}
