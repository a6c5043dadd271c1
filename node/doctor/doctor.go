package doctor

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"quorate/node/doctor/firewall"
)

// Harm is what a finding does to clients.
type Harm string

// Harms, the worst first.
const (
	Critical Harm = "critical" // clients reach nobody, or two directors own an address
	Warning  Harm = "warning"  // some clients, some day, or the next failover
	Remark   Harm = "remark"   // nobody yet
)

var order = []Harm{Critical, Warning, Remark}

// Finding is something that is wrong with a host.
type Finding struct {
	Check string `json:"check"` // the name of what found it
	Harm  Harm   `json:"harm"`
	Found string `json:"found"`
	Why   string `json:"why"`           // it matters
	Fix   string `json:"fix,omitempty"` // the command that mends it
	// Note is what else is to be done, or what to do if no command can.
	Note string `json:"note,omitempty"`
	// VIP is set if the finding concerns the clients of this address alone.
	VIP netip.Addr `json:"-"`
	// Service is set if the firewall drops the packets of a TCP service. If one fix covers several
	// services, it is the first of them.
	Service netip.AddrPort `json:"-"`
}

// Report is what came of an examination.
type Report struct {
	Host     string    `json:"host"`
	For      string    `json:"for"` // what it was judged for
	Findings []Finding `json:"findings"`
	Looked   []string  `json:"looked"`           // at what
	Unseen   []string  `json:"unseen,omitempty"` // what could not be seen, and why
}

// Sort puts the worst first.
func (r *Report) Sort() {
	slices.SortStableFunc(r.Findings, func(a, b Finding) int {
		return cmp.Compare(slices.Index(order, a.Harm), slices.Index(order, b.Harm))
	})
}

// Worst is the harm of the worst finding; empty: there is none.
func (r *Report) Worst() Harm {
	for _, h := range order {
		if slices.ContainsFunc(r.Findings, func(f Finding) bool { return f.Harm == h }) {
			return h
		}
	}
	return ""
}

// Check is one thing that is looked at.
type Check struct {
	Name  string
	Looks string // at what
	Why   string // it matters
	find  func(*patient)
}

// Lacking names what is found by comparing the configuration with the host, as push does.
const Lacking = "configuration"

// Checks are what is looked at on a director, and OnRealServers on a real server.
func Checks() []Check {
	return slices.Concat(packetChecks(), segmentChecks(), addressChecks(), kernelChecks(), hostChecks(),
		[]Check{sourceNATCheck()}, bgpChecks())
}

// patient is a host that is being judged.
type patient struct {
	Case
	Facts
	rules *firewall.Ruleset
	check *Check
	found []Finding

	vip     netip.Addr     // see Finding.VIP
	service netip.AddrPort // see Finding.Service

	addresses  map[string][]netip.Prefix // see ownAddresses
	unjudged   []string                  // the lines of Report.Unseen that the checks add
	redirected []netip.AddrPort          // filled by the filter checks, see ClientPath
	blocked    []netip.AddrPort          // the TCP services whose clients this host itself drops

	background bool // see DataPath
}

// Judge finds what is wrong with a host for what it has to do.
func Judge(c Case, f Facts) (r Report) {
	p := patient{Case: c, Facts: f}
	rules, err := firewall.Parse(f.Firewall)
	if err != nil {
		f.Unseen = append(f.Unseen, "firewall: "+err.Error())
		rules = &firewall.Ruleset{}
	}
	p.rules = rules
	list := Checks()
	if len(c.Serves) > 0 {
		list = OnRealServers()
	}
	for _, k := range list {
		if strings.HasPrefix(k.Name, "bgp-") && len(p.bgp().Neighbors) == 0 {
			continue
		}
		p.check = &k
		k.find(&p)
		r.Looked = append(r.Looked, k.Name)
	}
	r.Findings, r.Unseen = p.found, slices.Concat(f.Unseen, p.unjudged, p.unprobed())
	r.Sort()
	return r
}

// add notes a finding. Several findings may need the same fix, which is told once, with the worst of them.
func (p *patient) add(h Harm, fix, format string, args ...any) *Finding {
	f := Finding{Check: p.check.Name, Harm: h, Found: fmt.Sprintf(format, args...), Why: p.check.Why,
		Fix: fix, VIP: p.vip, Service: p.service}
	if h == Critical && p.service.IsValid() {
		p.blocked = append(p.blocked, p.service)
	}
	at := slices.IndexFunc(p.found, func(o Finding) bool {
		return o.Check == f.Check && o.Fix == f.Fix && (fix != "" || o.Found == f.Found)
	})
	if at < 0 {
		p.found = append(p.found, f)
		return &p.found[len(p.found)-1]
	}
	switch first := &p.found[at]; {
	case slices.Index(order, h) < slices.Index(order, first.Harm):
		*first = f
		return first
	case h == first.Harm && first.VIP != f.VIP:
		first.VIP = netip.Addr{}
	}
	return &Finding{} // for what the caller adds
}

// setSysctl is a command that sets sysctls now and at every boot.
func setSysctl(settings ...string) string {
	const save = " | tee -a /etc/sysctl.d/90-quorate.conf | sysctl -p -"
	if len(settings) == 1 {
		return "echo " + shellescape.Quote(settings[0]) + save
	}
	return `printf '%s\n' ` + shellescape.QuoteCommand(settings) + save
}
