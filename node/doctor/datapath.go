package doctor

import (
	"net/netip"
	"slices"

	"quorate/node/doctor/firewall"
)

// dataPathChecks name the checks whose critical findings mean that client traffic is lost.
var dataPathChecks = []string{"service-filter", "answer-filter", "forwarding", "unanswered"}

// DataPath returns the critical findings about client traffic. Their texts contain no counters, so they
// stay the same for as long as the fault lasts.
func DataPath(c Case, f Facts) []Finding {
	findings, _ := ClientPath(c, f)
	return findings
}

// ClientPath is DataPath, and also returns the vip_probe ports that a DNAT, redirect or TPROXY rule
// translates, or may translate. Those need no local listener.
func ClientPath(c Case, f Facts) (findings []Finding, redirected []netip.AddrPort) {
	p := patient{Case: c, Facts: f, rules: &firewall.Ruleset{}, background: true}
	if rules, err := firewall.Parse(f.Firewall); err == nil {
		p.rules = rules
	}
	checks := Checks()
	if f.Tables.conntrackFull() { // first, because it drops clients whatever the rules say
		p.check = &checks[slices.IndexFunc(checks, func(k Check) bool { return k.Name == "tables" })]
		p.add(Critical, f.Tables.growConntrack(), "the conntrack table is full")
	}
	for _, k := range checks {
		if slices.Contains(dataPathChecks, k.Name) {
			p.check = &k
			k.find(&p)
		}
	}
	return slices.DeleteFunc(p.found, func(f Finding) bool { return f.Harm != Critical }), p.redirected
}

// reportUnanswered reports a real server that leaves connections unanswered while another server of the
// same service does better. If all look alike, the cause may be a port scan or a SYN flood.
func (p *patient) reportUnanswered(s Stuck) {
	if s.Waiting >= stuckLeast && s.Waiting > s.Open && slices.ContainsFunc(p.Stuck, func(o Stuck) bool {
		return o.Virtual == s.Virtual && o.Open > o.Waiting && stuckLeast*o.Waiting < s.Waiting
	}) {
		p.add(Critical, "", "real server %s does not answer the clients of %s", s.Server, s.Virtual)
	}
}
