package config

import (
	"net/netip"
	"slices"

	"quorate/config/internal/lex"
	"quorate/config/internal/syntax"
)

// RouteTrack is a line of the track_script block in the bgp block.
type RouteTrack struct {
	Name string
	Pos  Pos
	VIPs []Value[netip.Addr] // empty: all active-active VIPs
}

func (t RouteTrack) covers(vip netip.Addr) bool {
	return len(t.VIPs) == 0 || slices.ContainsFunc(t.VIPs, func(a Value[netip.Addr]) bool { return a.V == vip })
}

// RouteScripts returns the vrrp_scripts that must pass for a director to announce an active-active VIP.
func (c *Config) RouteScripts(vip netip.Addr) (list []*Script) {
	for _, t := range c.Cluster.RouteTracks() {
		if s := c.scriptNamed(t.Name); s != nil && t.covers(vip) && !slices.Contains(list, s) {
			list = append(list, s)
		}
	}
	return list
}

// RouteTracks returns the lines of the bgp block's track_script.
func (c *Cluster) RouteTracks() []RouteTrack {
	if c.BGP == nil {
		return nil
	}
	return c.BGP.TrackScripts
}

func (c *Config) scriptNamed(name string) *Script {
	if k := slices.IndexFunc(c.Scripts, func(s *Script) bool { return s.Name == name }); k >= 0 {
		return c.Scripts[k]
	}
	return nil
}

const noRouteWeight = "a route has no priority to adjust: it is announced while all its scripts pass"

// routeTrack reads NAME [VIP...].
func routeTrack(d *decoder, item *syntax.Stmt) {
	const kw = "track_script"
	t := RouteTrack{Name: item.Words[0].Text, Pos: item.Pos}
	for _, w := range item.Words[1:] {
		if w.Text == "weight" {
			d.Errorf(w.Pos, "conflict", kw, "delete the weight",
				"track_script in the bgp block takes no weight, because %s", noRouteWeight)
			return
		}
		if _, err := netip.ParsePrefix(w.Text); err != nil {
			if _, err = netip.ParseAddr(w.Text); err != nil {
				d.Errorf(w.Pos, "bad-value", kw, "put each script on its own line, as NAME or NAME VIP...",
					"%s is followed by %q, which is not an IP address", lex.Shorten(t.Name), lex.Shorten(w.Text))
				return
			}
		}
		vip, ok := d.routableIP(w, kw)
		if !ok {
			return
		}
		t.VIPs = append(t.VIPs, Value[netip.Addr]{V: vip, Set: true, Pos: w.Pos})
	}
	d.cfg.Cluster.BGP.TrackScripts = append(d.cfg.Cluster.BGP.TrackScripts, t)
}

// checkRouteTracks validates the bgp block's track_script. Unlike in a vrrp_instance, an unknown name is an
// error: the VIP would be announced unchecked.
func (d *decoder) checkRouteTracks(b *BGP) {
	const kw = "track_script"
	active := d.cfg.Cluster.ActiveVIPs()
	var names []string
	for _, s := range d.cfg.Scripts {
		names = append(names, s.Name)
	}
	for _, t := range b.TrackScripts {
		switch s := d.cfg.scriptNamed(t.Name); {
		case s == nil:
			d.Errorf(t.Pos, "unknown-script", kw, didYouMean(t.Name, names, "define it: vrrp_script "+
				lex.Shorten(t.Name)+" { ... }"), "there is no vrrp_script %q", lex.Shorten(t.Name))
		case s.Weight.V != 0:
			d.Errorf(s.Weight.Pos, "conflict", "weight", "delete the weight, or move it to the track_script line of "+
				"the vrrp_instance", "vrrp_script %s has a weight, but the bgp block tracks it (%s), and %s",
				s.Name, t.Pos, noRouteWeight)
		case s.Check != nil:
			d.checkProbesActiveVIP(s, active)
		}
		if len(active) == 0 && !d.rejected("active_active") {
			d.Errorf(t.Pos, "conflict", kw, `add "active_active VIP". For an announced vrrp_instance, track the `+
				"script in that instance", "track_script in the bgp block applies only to active-active VIPs, and "+
				"there is none")
			continue
		}
		for _, vip := range t.VIPs {
			if !slices.Contains(active, vip.V) && !d.rejected("active_active") {
				d.Errorf(vip.Pos, "conflict", kw, "add: active_active "+vip.V.String(),
					"%s is not an active-active VIP, so vrrp_script %s cannot control its route", vip.V,
					lex.Shorten(t.Name))
			}
		}
	}
}

// checkProbesActiveVIP warns about a check of an anycast address that the host may not have yet.
func (d *decoder) checkProbesActiveVIP(s *Script, active []netip.Addr) {
	ip := s.Check.ConnectIP
	if slices.Contains(active, ip.V) &&
		!slices.ContainsFunc(d.cfg.StaticAddresses, func(a Address) bool { return a.Prefix.Addr() == ip.V }) {
		d.Warnf(ip.Pos, "checks-vip", "connect_ip", "delete this line to check 127.0.0.1", "%s is an active-active "+
			"VIP, so the first check of vrrp_script %s can reach another director and pass", ip.V, s.Name)
	}
}
