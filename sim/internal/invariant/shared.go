package invariant

import (
	"fmt"
	"time"

	"quorate/checker"
	"quorate/config"
	"quorate/node"
	"quorate/sim/wire"
)

// With shared_checks, S5 takes the verdicts from the worker and checks that they are justified. A real
// server goes down only if more than half of the results known to the worker say so, and comes back
// only if at least half do. The worker decides who checks what and how long to wait.
// compareWithServers checks that it reaches a decision in the end.

// peerResult is another director's result for a check, as one worker received it.
type peerResult struct {
	up    bool
	until time.Duration
}

// shared reports whether the worker shares its checks.
func (o *Services) shared() bool {
	return o.conf != nil && o.conf.Global.SharedChecks.V > 0 && len(o.members.Names) > 2
}

// heard records the results that another director has published.
func (o *Services) heard(now time.Duration, ev node.Published) {
	page, err := checker.DecodePage(ev.Data)
	if err != nil {
		return
	}
	for _, r := range page.Results {
		for _, p := range o.checks {
			if p.shared == r.Check {
				if p.peers == nil {
					p.peers = map[string]peerResult{}
				}
				p.peers[ev.Member] = peerResult{r.Up, now + page.Keep}
			}
		}
	}
}

// servers returns the real servers of each service in configuration order. Services.Status would
// shorten and sort long lists.
func (o *Services) servers() map[string][]node.RealServerStatus {
	servers := map[string][]node.RealServerStatus{}
	var q node.ServiceQuery
	for more := true; more; {
		page := o.page(q)
		for _, v := range page.Services {
			servers[v.Service], q.After = v.Servers, v.Service
		}
		more = page.More
	}
	return servers
}

// adopt takes over the worker's verdicts, and describes one that is not justified.
func (o *Services) adopt(now time.Duration) (wrong string) {
	servers := o.servers()
	for _, v := range o.conf.VirtualServers {
		rows := servers[o.names[v]]
		for k, r := range v.RealServers {
			if k >= len(rows) {
				continue
			}
			up := rows[k].Up
			for _, p := range o.byServer[r] {
				if p.up != up && len(r.Checks) == 1 && !p.allows(now, up, o.conf.Global.SharedChecks.V) {
					wrong = fmt.Sprintf("marked real server %s %s, although most shared check results "+
						"say the opposite",
						rows[k].Server, map[bool]string{true: "up", false: "down"}[up])
				}
				p.up = up
			}
		}
		o.count(v)
	}
	return wrong
}

// allows reports whether the known results justify a verdict. The worker's own result may be
// unfinished or withdrawn.
func (p *checkState) allows(now time.Duration, up bool, voters int) bool {
	agree, all := 0, 0
	for _, s := range p.peers {
		if s.until >= now {
			all++
			if s.up == up {
				agree++
			}
		}
	}
	enough := func(agree, all int) bool {
		all = min(all, voters)
		return agree > 0 && (2*agree > all || up && 2*agree == all)
	}
	return enough(agree, all) || (up || p.failed) && enough(agree+1, all+1)
}

// passesShared is passes for a director with shared checks: the majority of the directors that it
// receives from. The result is uncertain if they disagree and not all of them vote.
func (j *Checker) passesShared(h *Host, c *config.Check, voters int) (good, known bool) {
	good, known = j.passes(h, c)
	all, passing := 1, 0
	if good {
		passing++
	}
	for _, o := range j.store.members {
		if o == h || !o.Active() || o.services == nil || !o.Reaches(h.View, 0, wire.ClassRaft|wire.ClassARP) {
			continue
		}
		ok, sure := j.passes(o, c)
		known = known && sure && !o.Lossy(h.View, 0, wire.ClassRaft)
		all++
		if ok {
			passing++
		}
	}
	return 2*passing >= all, known && (passing == 0 || passing == all || voters >= all)
}

// sharedTime is the time that shared checks need in addition to CheckTime, to wait for absent
// directors and take over their checks.
func sharedTime(c *config.Check) time.Duration { return checker.MaxKeep + 2*CheckTime(c) }
