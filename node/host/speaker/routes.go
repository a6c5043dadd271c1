package speaker

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/osrg/gobgp/v4/pkg/apiutil"
	"github.com/osrg/gobgp/v4/pkg/packet/bgp"

	"quorate/node/announce"
)

// route is a route as one session announces it.
type route struct {
	announce.Route
	nextHop netip.Addr
	prepend int // repetitions of the local AS
}

// load makes GoBGP's table match a plan. It leaves out routes without a next hop.
func (e *engine) load(plan announce.Plan) error {
	tags, err := parseCommunities(plan.Communities)
	if err != nil {
		return err
	}
	for _, f := range families {
		e.nextHops[f] = e.nextHop(plan, f, e.local, e.nextHops[f])
	}
	var added, removed []*apiutil.Path
	wanted, retag := make(map[netip.Addr]route, len(plan.Routes)), !slices.Equal(plan.Communities, e.communities)
	for _, planned := range plan.Routes {
		r := route{planned, e.nextHops[familyOf(planned.VIP)], e.prepend(plan, planned)}
		if !r.VIP.IsValid() || !r.nextHop.IsValid() {
			continue
		}
		if wanted[r.VIP] = r; retag || e.loaded[r.VIP] != r {
			added = append(added, r.path(tags, e.settings))
		}
	}
	for vip, r := range e.loaded {
		if _, ok := wanted[vip]; !ok {
			removed = append(removed, r.path(tags, e.settings))
		}
	}
	e.loaded, e.communities = wanted, plan.Communities
	if len(added) > 0 {
		_, err = e.server.AddPath(apiutil.AddPathRequest{Paths: added})
	}
	if len(removed) > 0 {
		err = errors.Join(err, e.server.DeletePath(apiutil.DeletePathRequest{Paths: removed}))
	}
	return err
}

func (s settings) prepend(plan announce.Plan, r announce.Route) int {
	switch {
	case s.internal(): // the router would reject a path with its own AS
	case r.Demoted:
		return plan.PrependDemoted
	case r.Settled:
		return 1
	}
	return 0
}

// lacks reports whether the session cannot carry a family's routes, whether or not there are any.
func (e *engine) lacks(f bgp.Family) bool {
	return !slices.Contains(e.router.families, f) || !e.nextHops[f].IsValid()
}

// coverage counts the routes that the router gets, and says why it does not get the others.
func (e *engine) coverage(plan announce.Plan) (sent int, err error) {
	for _, r := range plan.Routes {
		f := familyOf(r.VIP)
		switch name := familyNames[f]; {
		case !slices.Contains(e.router.families, f):
			err = problem{"the router does not accept " + name + " routes in this session",
				"on the router, activate " + name + " unicast for the session with this director"}
		case !e.nextHops[f].IsValid():
			err = problem{name + " VIPs are not announced, because there is no " + name + " next hop",
				fmt.Sprintf("set next_hop, or add an %s address to the interface that has %v", name, e.local)}
		default:
			sent++
		}
	}
	return sent, err
}

// withdrawAndCease ends the session so that the router drops the routes despite graceful restart. GoBGP
// cannot be asked to send its queued withdrawals before its Cease, so both are written here.
func (e *engine) withdrawAndCease() {
	var last []*bgp.BGPMessage
	for _, r := range e.loaded {
		switch f := familyOf(r.VIP); {
		case !slices.Contains(e.router.families, f):
		case f == bgp.RF_IPv4_UC:
			last = append(last, bgp.NewBGPUpdateMessage(r.prefix(), nil, nil))
		default:
			unreach, _ := bgp.NewPathAttributeMpUnreachNLRI(f, r.prefix()) // the prefix is valid
			last = append(last, bgp.NewBGPUpdateMessage(nil, []bgp.PathAttributeInterface{unreach}, nil))
		}
	}
	cease := bgp.NewBGPNotificationMessage(bgp.BGP_ERROR_CEASE, bgp.BGP_ERROR_SUB_ADMINISTRATIVE_SHUTDOWN, nil)
	e.wire.finish(append(last, cease))
}

func (r route) prefix() []bgp.PathNLRI {
	prefix, _ := bgp.NewIPAddrPrefix(netip.PrefixFrom(r.VIP, r.VIP.BitLen())) // load has checked the VIP
	return []bgp.PathNLRI{{NLRI: prefix}}
}

func (r route) path(tags communities, s settings) *apiutil.Path {
	hop, _ := bgp.NewPathAttributeNextHop(r.nextHop) // load has checked it; GoBGP converts it for IPv6
	attrs := []bgp.PathAttributeInterface{bgp.NewPathAttributeOrigin(bgp.BGP_ORIGIN_ATTR_TYPE_IGP), hop,
		bgp.NewPathAttributeMultiExitDisc(r.MED)}
	if r.prepend > 0 { // GoBGP adds the AS once more
		attrs = append(attrs, bgp.NewPathAttributeAsPath([]bgp.AsPathParamInterface{
			bgp.NewAs4PathParam(bgp.BGP_ASPATH_ATTR_TYPE_SEQ, slices.Repeat([]uint32{s.localAS}, r.prepend))}))
	}
	if r.Demoted {
		tags.standard = append(slices.Clip(tags.standard), uint32(bgp.COMMUNITY_PLANNED_SHUT))
	}
	if r.Demoted && s.internal() {
		attrs = append(attrs, bgp.NewPathAttributeLocalPref(0))
	}
	if len(tags.standard) > 0 {
		attrs = append(attrs, bgp.NewPathAttributeCommunities(tags.standard))
	}
	if len(tags.large) > 0 {
		attrs = append(attrs, bgp.NewPathAttributeLargeCommunities(tags.large))
	}
	return &apiutil.Path{Family: familyOf(r.VIP), Nlri: r.prefix()[0].NLRI, Attrs: attrs}
}

type communities struct {
	standard []uint32
	large    []*bgp.LargeCommunity
}

func parseCommunities(words []string) (c communities, _ error) {
	for _, word := range slices.Compact(slices.Sorted(slices.Values(words))) {
		first, second, _ := strings.Cut(word, ":")
		as, asErr := strconv.ParseUint(first, 10, 16)
		n, nErr := strconv.ParseUint(second, 10, 16)
		if known, ok := bgp.WellKnownCommunityValueMap[word]; ok {
			c.standard = append(c.standard, uint32(known))
		} else if asErr == nil && nErr == nil {
			c.standard = append(c.standard, uint32(as<<16|n))
		} else if large, err := bgp.ParseLargeCommunity(word); err == nil {
			c.large = append(c.large, large)
		} else {
			return c, problem{fmt.Sprintf("%+q is not a community", word),
				"use ASN:N, ASN:N:N, no-export or no-advertise"}
		}
	}
	return c, nil
}
