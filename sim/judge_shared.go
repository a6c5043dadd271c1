package sim

import (
	"fmt"
	"time"

	"quorate/checker"
	"quorate/config"
	"quorate/node"
	"quorate/sim/wire"
)

// With shared_checks S5 takes the verdicts from the worker and asks whether it may have them: a
// real server goes only when more than half of the results that the worker knows say so, and comes
// back only when half of them do. Who checks what and who is waited for is the worker's business;
// that it comes to an end is judged by untrue.

// hearsay is what another director has said of a check, as one worker has heard it.
type hearsay struct {
	up    bool
	until time.Duration
}

// together reports whether the checks of this worker are shared.
func (o *oracle) together() bool {
	return o.conf != nil && o.conf.Global.SharedChecks.V > 0 && len(o.members.Names) > 2
}

// heard takes note of what another director says.
func (o *oracle) heard(now time.Duration, ev node.Published) {
	page, err := checker.DecodePage(ev.Data)
	if err != nil {
		return
	}
	for _, r := range page.Results {
		for _, p := range o.opinions {
			if p.shared == r.Check {
				if p.said == nil {
					p.said = map[string]hearsay{}
				}
				p.said[ev.Member] = hearsay{r.Up, now + page.Keep}
			}
		}
	}
}

// everyServer returns the real servers of each service in the order of the file. Services.Status
// would shorten and sort long lists.
func everyServer(m *node.Services) map[string][]node.RealServerStatus {
	servers := map[string][]node.RealServerStatus{}
	var q node.ServiceQuery
	for more := true; more; {
		page := m.Page(q, nil)
		for _, v := range page.Services {
			servers[v.Service], q.After = v.Servers, v.Service
		}
		more = page.More
	}
	return servers
}

// ruled takes over the verdicts of the worker, and says which of them it may not have.
func (o *oracle) ruled(now time.Duration, servers map[string][]node.RealServerStatus) (wrong string) {
	for _, v := range o.conf.VirtualServers {
		rows := servers[node.ServiceName(v)]
		for k, r := range v.RealServers {
			if k >= len(rows) {
				continue
			}
			up := rows[k].Up
			for n := range r.Checks {
				p := o.opinions[node.CheckID(v, r, n)]
				if p.up != up && len(r.Checks) == 1 && !p.allows(now, up, o.conf.Global.SharedChecks.V) {
					wrong = fmt.Sprintf("marked real server %s %s, "+
						"although most shared check results disagree",
						rows[k].Server, map[bool]string{true: "up", false: "down"}[up])
				}
				p.up = up
			}
		}
		o.count(v)
	}
	return wrong
}

// allows reports whether what is known of a check lets its verdict change. The own result may be
// one that is not finished, or taken back.
func (p *opinion) allows(now time.Duration, up bool, judges int) bool {
	agree, all := 0, 0
	for _, s := range p.said {
		if s.until >= now {
			all++
			if s.up == up {
				agree++
			}
		}
	}
	enough := func(agree, all int) bool {
		all = min(all, judges)
		return agree > 0 && (2*agree > all || up && 2*agree == all)
	}
	return enough(agree, all) || (up || p.failed) && enough(agree+1, all+1)
}

// answersAll is the same as Host.answers for a director whose checks are shared: what those say
// that it hears. Where they see different things and not all of them check, nobody can know.
func (h *Host) answersAll(c *config.Check, judges int) (good, known bool) {
	good, known = h.answers(c)
	n, m := 1, 0
	if good {
		m++
	}
	for _, o := range h.w.members {
		a, b := o.nics[0], h.nics[0]
		if o == h || !o.works() || o.checks == nil ||
			!a.lan.Reaches(a.port, b.port, wire.ClassRaft|wire.ClassARP) {
			continue
		}
		ok, sure := o.answers(c)
		known = known && sure && !a.lan.Lossy(a.port, b.port, wire.ClassRaft)
		n++
		if ok {
			m++
		}
	}
	return 2*m >= n, known && (m == 0 || m == n || judges >= n)
}

// sharedTime is what it takes besides checkTime until everybody knows: those that are gone are
// waited for, and others take over.
func sharedTime(c *config.Check) time.Duration { return checker.MaxKeep + 2*CheckTime(c) }
