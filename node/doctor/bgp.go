package doctor

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"quorate/config"
	"quorate/node/announce"
	"quorate/node/doctor/firewall"
)

func bgpChecks() []Check {
	return []Check{
		{"bgp-program",
			"Whether clusterbgp is installed, if the bgp block has neighbors",
			"this director announces no VIP",
			(*patient).checkSpeaker},
		{"bgp-filter",
			"Whether the firewall blocks outgoing BGP connections (TCP port 179) or their replies",
			"the router gets no routes from this director",
			(*patient).filterBGP},
	}
}

// bgp returns the bgp block, which is empty if there is none.
func (p *patient) bgp() *config.BGP {
	if p.Config == nil || p.Config.Cluster.BGP == nil {
		return &config.BGP{}
	}
	return p.Config.Cluster.BGP
}

// announced reports whether clients reach the VIPs of an instance by BGP.
func (p *patient) announced(i *config.Instance) bool {
	return slices.ContainsFunc(p.bgp().Announce, func(name config.Value[string]) bool { return name.V == i.Name })
}

// onlyRouted reports whether no VIP depends on ARP.
func (p *patient) onlyRouted() bool {
	return p.Config != nil && p.Config.Cluster.BGP != nil &&
		!slices.ContainsFunc(p.Config.Instances, func(i *config.Instance) bool { return !p.announced(i) })
}

// ingress visits each VIP with each interface on which its clients' packets arrive.
func (p *patient) ingress(each func(a netip.Addr, dev string)) {
	routed := func(a netip.Addr) {
		for _, n := range p.bgp().Neighbors {
			each(a, p.towards(n.Addr))
		}
	}
	p.vips(func(a netip.Addr, dev string, i *config.Instance) {
		if p.announced(i) {
			routed(a)
		} else {
			each(a, dev)
		}
	})
	for _, a := range p.bgp().ActiveActive {
		routed(a.V)
	}
}

func (p *patient) checkSpeaker() {
	if len(p.bgp().Neighbors) > 0 && p.NoSpeaker != "" {
		p.add(Critical, "", "%s", p.NoSpeaker).Note = "install clusterbgp beside clusterd, then restart clusterd"
	}
}

func (p *patient) filterBGP() {
	for _, n := range p.bgp().Neighbors {
		dev := p.towards(n.Addr)
		own := cmp.Or(n.Source.V, p.own(dev, n.Addr))
		p.passes(Critical, firewall.Packet{Hook: firewall.Output, Out: dev, Src: own, Dst: n.Addr, Proto: tcp,
			DPort: n.Port.V, Flags: "syn"}, fmt.Sprintf("BGP connections to %v", n.Addr))
		p.passes(Critical, firewall.Packet{Hook: firewall.Input, In: dev, Src: n.Addr, Dst: own, Proto: tcp,
			SPort: n.Port.V, DPort: ephemeralPort, Flags: "synack", State: "established"},
			fmt.Sprintf("BGP packets from %v", n.Addr))
	}
}

const sessionCheck = "bgp-session"

// AddSessions adds what a running director knows about its BGP sessions.
func (r *Report) AddSessions(list []announce.Session) {
	if len(list) == 0 {
		return
	}
	r.Looked = append(r.Looked, sessionCheck)
	for _, s := range list {
		add := func(h Harm, found, why, note string) {
			r.Findings = append(r.Findings, Finding{Check: sessionCheck, Harm: h, Why: why, Note: note,
				Found: fmt.Sprintf("router %v: %s", s.Neighbor, found)})
		}
		if !s.Up {
			h := Critical
			if slices.ContainsFunc(list, func(o announce.Session) bool { return o.Up }) {
				h = Warning
			}
			add(h, "the BGP session is down: "+cmp.Or(s.Error, "connecting"),
				"the router sends no traffic to this director", s.Todo)
			continue
		}
		if s.Error != "" {
			add(Remark, s.Error, "also shown by clusterctl status", s.Todo)
		}
		if s.BFD == "down" {
			add(Warning, "BFD is down", "if this director fails, the router keeps sending it traffic until "+
				"hold_time expires",
				"enable BFD for this director on the router, or remove bfd from the neighbor block")
		}
		if !s.GracefulRestart {
			add(Remark, "the session has no graceful restart",
				"the router will drop this director's routes whenever the bgp worker restarts, such as "+
					"during an upgrade",
				"enable graceful restart (helper mode) on the router, and keep graceful_restart above 0")
		}
	}
	r.Sort()
}

// AddNoChecker adds a finding if c has a bgp block. It is for a clusterd that runs with -P.
func (r *Report) AddNoChecker(c *config.Config) {
	if c != nil && c.Cluster.BGP != nil {
		r.Findings = append(r.Findings, Finding{Check: "bgp-program", Harm: Critical,
			Found: "clusterd runs with -P (VRRP only), but the configuration has a bgp block",
			Why:   "this director announces no VIP: BGP needs the checker worker, which -P disables",
			Note:  "remove -P from the options of clusterd, then restart it"})
		r.Sort()
	}
}
