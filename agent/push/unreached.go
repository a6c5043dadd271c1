package push

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/api"
	"quorate/api/health"
	"quorate/config"
	"quorate/node"
)

// unreached names the owners that are heard by VRRP and did not get the generation: members that do
// not answer, and others that announce other addresses. alive says that one has sent an advert
// since the push began to wait; else it may have died a moment ago, and another owner is about to
// follow. began notes when that was, by the clock of each member.
func unreached(reports []health.Report, configs map[string]*config.Config,
	hosts map[string]map[string][]netip.Addr, began map[string]time.Time) (names []string, alive bool) {
	if len(hosts) == 0 || !slices.ContainsFunc(reports,
		func(r health.Report) bool { return r.Status == nil }) {
		return nil, false // all have answered; or, of a repeated push, nobody was asked
	}
	answering := allAddresses(hosts)
	for _, r := range reports {
		if r.Status == nil {
			continue
		}
		if began[r.Member.Name].IsZero() {
			began[r.Member.Name] = r.Status.Time
		}
		for _, in := range r.Status.Instances {
			if in.State != "BACKUP" || !in.Master.IsValid() || answering[in.Master] {
				continue
			}
			var heard node.HeardRouter
			for _, h := range r.Status.Heard {
				if h.Address == in.Master && h.VRID == in.VRID && h.Interface == in.Interface {
					heard = h
				}
			}
			who := ""
			if i := slices.IndexFunc(reports, func(o health.Report) bool {
				return o.Status == nil && o.Sends(in.Master)
			}); i >= 0 {
				who = reports[i].Member.Name
			} else if !announces(heard, configs[r.Member.Name], in.Name) {
				who = in.Master.String()
			}
			if who == "" {
				continue // a keepalived of the group, for example
			}
			if who += " (owner of " + in.Name + ")"; !slices.Contains(names, who) {
				names = append(names, who)
			}
			alive = alive || heard.Last.After(began[r.Member.Name])
		}
	}
	return names, alive
}

// announces says whether a router advertises what the instance is to have, or nothing is known of
// it.
func announces(h node.HeardRouter, cfg *config.Config, instance string) bool {
	if cfg == nil || h.VRID == 0 {
		return true
	}
	for _, i := range cfg.Instances {
		if i.Name != instance {
			continue
		}
		var want []string
		for _, v := range i.VIPs {
			want = append(want, v.Prefix.Addr().String())
		}
		return sameSet(want, h.VIPs)
	}
	return true
}

// notReached is the error of a push that a living owner did not get.
func (p *push) notReached(names []string) error {
	return api.Errorf(api.CodeRollout,
		"generation %d is committed, but has not reached %s, which is still running and sending adverts",
		p.gen.Number, strings.Join(names, "; ")).
		WithHint("make that director's cluster port reachable (see clusterctl status); it then fetches "+
			"the generation automatically. Until then, VIPs added by this push have no owner%s", p.orRollBack())
}

// outranks says what a director that does not answer takes from the others once these have their
// new priorities. It may live, and it goes by the old ones.
func outranks(was, is map[string]*config.Config, answer map[string]bool, name string) string {
	if answer[name] || was[name] == nil {
		return ""
	}
	best := func(all map[string]*config.Config, instance string) (most int) {
		for other, c := range all {
			if !answer[other] || c == nil {
				continue
			}
			for _, i := range c.Instances {
				if i.Name == instance {
					most = max(most, i.Priority.V)
				}
			}
		}
		return most
	}
	var out []string
	for _, i := range was[name].Instances {
		now := best(is, i.Name)
		if now > 0 && i.Preempts(i.Priority.V) > now && best(was, i.Name) >= i.Priority.V {
			out = append(out, fmt.Sprintf("this director is unreachable, so it keeps its old priority "+
				"(%[2]d). If it is still running, it may take over %[1]s, because the highest priority of "+
				"the reachable directors will be %[3]d",
				i.Name, i.Priority.V, now))
		}
	}
	return strings.Join(out, "; ")
}
