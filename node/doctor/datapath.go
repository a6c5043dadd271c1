package doctor

import (
	"slices"

	"quorate/node/doctor/firewall"
)

// dataPathChecks name the checks whose critical findings mean that client traffic is lost.
var dataPathChecks = []string{"service-filter", "answer-filter", "forwarding", "unanswered"}

// DataPath returns the critical findings about client traffic. Their texts contain no counters, so they
// stay the same for as long as the fault lasts.
func DataPath(c Case, f Facts) []Finding {
	p := patient{Case: c, Facts: f, rules: &firewall.Ruleset{}, background: true}
	if rules, err := firewall.Parse(f.Firewall); err == nil {
		p.rules = rules
	}
	for _, k := range Checks() {
		if p.check = &k; slices.Contains(dataPathChecks, k.Name) {
			k.find(&p)
		}
	}
	return slices.DeleteFunc(p.found, func(f Finding) bool { return f.Harm != Critical })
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
