package diff

import (
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"quorate/config"
)

// bgp compares the bgp blocks and the routes that they announce.
func (d *differ) bgp(from, to *config.Config) {
	a, b := from.Cluster.BGP, to.Cluster.BGP
	switch {
	case a == nil && b == nil:
		return
	case a == nil:
		d.add(Change{Op: "add", Kind: "bgp", Object: "bgp"})
		a = &config.BGP{}
	case b == nil:
		d.add(Change{Op: "remove", Kind: "bgp", Object: "bgp"})
		b = &config.BGP{}
	default:
		sessions := len(a.Neighbors) > 0 && len(b.Neighbors) > 0
		d.fields("bgp", "bgp", reflect.ValueOf(*a), reflect.ValueOf(*b),
			func(field string) string { return bgpEffect(field, sessions) }, "Neighbors", "Announce", "ActiveActive",
			"TrackScripts")
	}
	match(a.Neighbors, b.Neighbors, func(n *config.BGPNeighbor) string { return "bgp neighbor " + n.Addr.String() },
		d.neighbor)
	match(routes(from), routes(to), func(r *config.BGPRoute) string { return "bgp route " + r.VIP.String() }, d.route)
	d.routeScripts(from, to)
	for k := range d.list {
		if c := &d.list[k]; c.Kind == "bgp" || c.Kind == "neighbor" {
			c.From, c.To = blankUnset(c.From), blankUnset(c.To)
			if c.Field == "source" { // fieldKeywords would also rename the field of a bfd_instance
				c.Field = "source_ip"
			}
		}
	}
}

// blankUnset hides the zero value of an address or number, which no BGP setting accepts.
func blankUnset(text string) string {
	if text == "0" || text == (netip.Addr{}).String() {
		return ""
	}
	return text
}

func bgpEffect(field string, sessions bool) string {
	switch {
	case field == "KernelTable":
		return "change the routing table number in your routing daemon's configuration too"
	case !sessions, field == "DrainWait", field == "LastResort":
		return ""
	case field == "MED", field == "Communities", field == "NextHops", field == "ASPrepend":
		return "routes are updated; sessions stay up"
	}
	return "all sessions are reset"
}

func (d *differ) neighbor(name string, from, to *config.BGPNeighbor) {
	switch {
	case from == nil:
		d.add(Change{Op: "add", Kind: "neighbor", Object: name, Effect: "a session is opened"})
	case to == nil:
		d.add(Change{Op: "remove", Kind: "neighbor", Object: name, Effect: "this router loses its BGP routes " +
			"to the VIPs"})
	default:
		d.fields("neighbor", name, reflect.ValueOf(*from), reflect.ValueOf(*to), func(field string) string {
			switch field {
			case "BFD":
				return "the router needs the same change"
			case "BFDInterval", "BFDMultiplier":
				return ""
			}
			return "the session is reset"
		})
	}
}

func routes(c *config.Config) (list []*config.BGPRoute) {
	for _, r := range c.BGPRoutes() {
		list = append(list, &r)
	}
	return list
}

func announcer(r *config.BGPRoute) string {
	if r.Instance == "" {
		return "all directors"
	}
	return "the owner of " + r.Instance
}

func (d *differ) route(name string, from, to *config.BGPRoute) {
	switch {
	case from == nil:
		d.add(Change{Op: "add", Kind: "route", Object: name, Effect: "announced by " + announcer(to)})
	case to == nil:
		d.add(Change{Op: "remove", Kind: "route", Object: name, Effect: "withdrawn: clients behind a router " +
			"can no longer reach the VIP"})
	case from.Instance != to.Instance:
		c := Change{Op: "change", Kind: "route", Object: name, Field: "announced by", From: announcer(from),
			To: announcer(to)}
		if from.Instance == "" {
			c.Effect = "the VIP may be unreachable until its new vrrp_instance elects an owner"
		}
		d.add(c)
	}
}

// routeScripts compares the scripts of the VIPs that stay active-active.
func (d *differ) routeScripts(from, to *config.Config) {
	names := func(c *config.Config, vip netip.Addr) string {
		var list []string
		for _, s := range c.RouteScripts(vip) {
			list = append(list, s.Name)
		}
		slices.Sort(list)
		return strings.Join(list, " ")
	}
	before := from.Cluster.ActiveVIPs()
	for _, vip := range to.Cluster.ActiveVIPs() {
		if a, b := names(from, vip), names(to, vip); a != b && slices.Contains(before, vip) {
			d.add(Change{Op: "change", Kind: "route", Object: "bgp route " + vip.String(), Field: "track_script",
				From: a, To: b})
		}
	}
}
