package push

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"quorate/agent/rules"
	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/cluster/rollout"
	"quorate/config"
	"quorate/internal/rules/problem"
	"quorate/node"
	"quorate/node/directors"
)

// Times of a trial, if the pusher does not say.
const (
	watchMost   = 30 * time.Second // for changed checks to answer
	watchCanary = 10 * time.Second
	maxWatch    = time.Hour
)

// terms are those on which the generation is tried; nil: it stays.
func (p *push) terms() (*rollout.Terms, error) {
	q := &p.req
	t := &rollout.Terms{By: p.Fleet.Self().Name, Canary: q.Canary, Most: watchMost, Confirm: q.Confirm}
	if q.Canary != "" {
		t.Least = watchCanary
	}
	if q.Watch != nil {
		t.Least, t.Most = *q.Watch, *q.Watch
	}
	asked := q.Canary != "" || q.Confirm > 0
	switch {
	case q.Confirm < 0 || q.Confirm > cluster.MaxTrial || t.Least < 0 || t.Least > maxWatch:
		return nil, api.Errorf(api.CodeUsage,
			"push: --watch must be between 0 and %dh, and --confirm between 0 and %dh",
			maxWatch/time.Hour, cluster.MaxTrial/time.Hour)
	case q.Canary != "" && p.configs[q.Canary] == nil:
		return nil, api.Errorf(api.CodeNotFound, "no director is named %s", api.OneLine(q.Canary, 64)).
			WithHint("to see the names: clusterctl member list")
	case q.Watch != nil && *q.Watch == 0 && !asked:
		return nil, nil
	}
	if err := rules.Understood(p.st, 2, "a provisional push"); err != nil {
		if asked {
			return nil, err
		}
		p.early = append(p.early, api.PushEvent{Step: "trial",
			Detail: "automatic rollback is off, because some directors run an older version; all " +
				"directors apply the configuration at once"})
		return nil, nil
	}
	return t, nil
}

// onTrial refuses a push while the active generation is tried. Only the one that ends that passes.
func (p *push) onTrial() error {
	t := p.active.Trial
	if p.baseNumber() == 0 && (p.req.Confirm > 0 || p.req.Canary != "") {
		return api.Errorf(api.CodeUsage, "--confirm and --canary cannot be used for the first push, "+
			"because there is no earlier generation to roll back to").
			WithHint("nothing was changed; push it without --confirm and --canary")
	}
	if t == nil || t.Before.Hash == p.hash || p.unchanged() {
		return nil
	}
	err := api.Errorf(api.CodeConflict, "generation %d is still provisional", p.active.Number)
	if t.Confirm {
		return err.WithHint("nothing was changed; run clusterctl confirm to keep the provisional "+
			"generation, or clusterctl rollback to return to generation %d. Then push again",
			t.Before.Number)
	}
	return err.WithHint("nothing was changed; push again when the other push has finished. If that push "+
		"was interrupted, it will roll back to generation %d automatically",
		t.Before.Number)
}

// compare finds out how the active configuration and the new one get on with each other. It fails
// if most of what is served would go.
func (p *push) compare() (settle time.Duration, apart bool, err error) {
	g, err := p.generation(p.baseNumber())
	if err != nil {
		return 0, false, nil //nolint:nilerr // there is none, or one that nobody can read
	}
	was := p.Renderer.Configs(g.Main, g.Files, slices.Collect(maps.Keys(p.configs)))
	// Programs that know version 3 understand those that have switched, and are understood.
	bilingual := rules.Understood(p.st, 3, "") == nil
	p.bgp = map[string]bgpChange{}
	for name, is := range p.configs {
		if c, changed := compareBGP(was[name], is); changed {
			p.bgp[name] = c
		}
		s, a, deaf := node.CompareVRRP(was[name], is)
		settle, apart = max(settle, s), apart || deaf || a && !bilingual
		if p.req.Force || p.edit {
			continue
		}
		if err := removal(was[name], is); err != nil {
			return 0, false, err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p.configs)) {
		if text := outranks(was, p.configs, p.must, name); text != "" {
			p.emit(api.PushEvent{Step: "ask", Node: name, Detail: text})
		}
	}
	return settle, apart, p.checkResets(apart)
}

// Small files are never refused: who removes nine of ten services knows it.
const manyRemoved = 10

// removal refuses a configuration without more than half of the services or real servers of the one
// before: a file that was cut off, or made by a program that did not get its data.
func removal(was, is *config.Config) error {
	if was == nil || is == nil {
		return nil
	}
	const both = 3
	// a block that did not change is one object, see config.Renderer
	in := make(map[*config.VirtualServer]int, len(was.VirtualServers))
	for i, c := range []*config.Config{was, is} {
		for _, v := range c.VirtualServers {
			in[v] |= 1 << i
		}
	}
	stay := [2]int{}
	for v, where := range in {
		if where == both {
			stay[0], stay[1] = stay[0]+1, stay[1]+len(v.RealServers)
		}
	}
	count := func(c *config.Config) (services, servers map[string]bool) {
		services, servers = map[string]bool{}, map[string]bool{}
		for _, v := range c.VirtualServers {
			if in[v] == both {
				continue
			}
			services[v.String()+v.Protocol.V] = true
			for _, r := range v.RealServers {
				servers[v.String()+v.Protocol.V+" "+r.String()] = true
			}
		}
		return services, servers
	}
	services, servers := count(was)
	nowServices, nowServers := count(is)
	for i, x := range []struct {
		what     string
		old, now map[string]bool
	}{{"services", services, nowServices}, {"real servers", servers, nowServers}} {
		gone := 0
		for name := range x.old {
			if !x.now[name] {
				gone++
			}
		}
		if all := len(x.old) + stay[i]; gone >= manyRemoved && 2*gone > all {
			return api.Errorf(api.CodeInvalid, "the file removes %d of the %d %s", gone, all, x.what).
				WithHint("nothing was changed; if this is intended, push with --force")
		}
	}
	return nil
}

// healthOf is what a director says of itself.
func healthOf(r health.Report, all []health.Problem) directors.Health {
	st := r.Status
	h := directors.Health{Director: r.Member.Name, Time: st.Time, Instances: st.Instances, Services: st.Services,
		Counts: st.Counts, Conditions: st.Conditions, Heard: st.Heard, Trackers: st.Trackers}
	h.Problems = map[problem.Key]string{}
	for _, p := range all {
		if p.Subject == h.Director && p.Director == h.Director {
			h.Problems[p.Keys()[0]] = p.Detail
		}
	}
	return h
}

// watch compares what the directors say with what they said before the push.
func (p *push) watch(reports []health.Report, n int64, ev *rollout.Seen) {
	var now []directors.Health
	all := problems(p.Fleet.Self().Name, reports)
	for _, r := range reports {
		if r.Status == nil {
			continue
		}
		h := healthOf(r, all)
		h.BGP = p.routing(r, n)
		if p.req.ForceVRID { // who uses it as well is known
			h.Conditions = slices.DeleteFunc(slices.Clone(h.Conditions),
				func(c node.Condition) bool { return c.Kind == node.EventVRRPConflict && !c.Critical })
		}
		now = append(now, h)
		ev.Pending += h.Pending()
	}
	if n == 0 {
		p.was, p.before = now, reports
		return
	}
	p.after = reports
	p.coming = directors.Coming(p.was, now)
	for _, m := range p.coming {
		ev.Moving = append(ev.Moving, m.Instance+" moves to "+m.To)
	}
	ev.Unrouted = directors.Unrouted(p.was, now)
	for text, cause := range ev.Unrouted {
		ev.Unrouted[text] = api.OneLine(cause, 200)
	}
	var worse []directors.Regression
	worse, ev.Unowned = directors.Regressions(p.was, now, p.gen.Number)
	// The rollout times each regression under its text, so one that lasts keeps its first wording.
	wording := map[problem.Key]string{}
	for _, r := range worse {
		wording[r.Key] = cmp.Or(p.wording[r.Key], api.OneLine(r.Text, 300))
		ev.Worse = append(ev.Worse, wording[r.Key])
	}
	p.wording = wording
}

// order finds out who takes an address from whom. It fails if that one cannot be told to give it
// up.
func (p *push) order(all []rollout.Progress) error {
	for i := range all {
		d := &all[i]
		addr, from, takes := directors.Takes(p.was, d.Member, p.configs[d.Member])
		if d.Takes = takes; !takes {
			continue
		}
		if slices.ContainsFunc(all, func(o rollout.Progress) bool {
			return o.Member == from && o.State == rollout.Silent
		}) {
			return api.Errorf(api.CodeConflict,
				"%[2]s would have two owners. The file gives it to %[1]s, but the current owner %[3]s "+
					"cannot receive this push",
				d.Member, addr,
				from).WithHint("nothing was changed; push again when clusterctl status shows that the " +
				"current owner is in sync with the cluster")
		}
		if from == "" {
			return api.Errorf(api.CodeConflict,
				"%s would claim %s, but another host already holds that VIP (an unreachable director or a "+
					"foreign VRRP router)",
				d.Member, addr).WithHint("nothing was changed. Identify the VIP's current owner with " +
				"clusterctl status. Reconnect that host to the cluster or stop VRRP on it, then push again")
		}
	}
	return nil
}

// tell passes on how a trial goes.
func (p *push) tell(a rollout.Action) {
	switch a := a.(type) {
	case rollout.Queue:
		p.emit(api.PushEvent{Step: "wait", OK: true,
			Detail: fmt.Sprintf("for the push of generation %d, which is about to finish", a.Behind)})
	case rollout.Watch:
		e := api.PushEvent{Step: "watch", OK: true, Nodes: a.Members, Generation: p.gen.Number,
			Detail: fmt.Sprintf("for %v", a.Most)}
		switch {
		case a.Routes:
			e.Detail = fmt.Sprintf("until the BGP sessions and routes are up, at most %v", a.Most)
		case len(a.Moving) > 0:
			e.Detail = fmt.Sprintf("until %s, at most %v", strings.Join(a.Moving, ", "), a.Most)
		case a.Pending > 0:
			e.Detail = fmt.Sprintf("until %s answered, at most %v",
				api.Plural(a.Pending, "changed check")+
					map[bool]string{true: " has", false: " have"}[a.Pending == 1], a.Most)
		}
		p.emit(e)
	case rollout.GoingBack:
		for _, text := range a.Worse {
			p.emit(api.PushEvent{Step: "worse", Detail: text, Generation: p.gen.Number})
		}
		p.Log.Warn("a push was rolled back", "generation", p.gen.Number, "now", a.Generation.Number, "why",
			strings.Join(a.Worse, "; "))
		tried := a.Generation.Number - 1
		p.emit(api.PushEvent{Step: "return", OK: true, Generation: a.Generation.Number,
			Detail: fmt.Sprintf("rolled back to generation %d from %d", tried-1, tried)})
	}
}

// fewJudges warns of shared_checks in a cluster where it has no effect.
func (p *push) fewJudges() config.Diagnostics {
	n := len(p.runners())
	for _, m := range p.runners() {
		if c := p.configs[m.Name]; c != nil && c.Global.SharedChecks.V > 0 && n < node.SharedFrom {
			return config.Diagnostics{{Severity: config.Warning, Code: "few-judges",
				Pos: c.Global.SharedChecks.Pos, Keyword: "shared_checks",
				Message: fmt.Sprintf("shared_checks has no effect because there are too few directors "+
					"(%d): each director runs its own checks", n),
				Hint: fmt.Sprintf("shared_checks needs %d directors for a majority vote; to add a "+
					"director, run clusterctl member add",
					node.SharedFrom)}}
		}
	}
	return nil
}
