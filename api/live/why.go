package live

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/api"
	"quorate/api/health"
	"quorate/api/why"
	"quorate/config"
	"quorate/internal/rules/problem"
	"quorate/node"
)

// Why explains the last move of an address, an instance or a sync group, or the last trouble of a
// service. The events are returned with an error as well: they say which directors were silent.
func Why(ctx context.Context, c *api.Client, name string, since time.Time, before time.Duration) (*why.Story,
	*api.Events, error) {
	vip, _ := netip.ParseAddr(name)
	mayBeRouted, standalone := false, false
	var grouped []string // the instances of the sync group with that name
	if own, err := c.Node(ctx); err == nil {
		mayBeRouted, standalone = own.BGP != nil || own.Store.Self.Witness, own.Standalone != ""
		for _, i := range own.Instances {
			if i.Group != "" && i.Group == name {
				grouped = append(grouped, i.Name)
			}
			if slices.ContainsFunc(i.VIPs, func(v string) bool {
				a, ok := health.VIPAddr(v)
				return v == name || ok && a.String() == name
			}) {
				name = i.Name
				break
			}
		}
	}
	es, err := c.Events(ctx, since)
	if err != nil {
		return nil, nil, err
	}
	s, err := why.Explain(es, name, before)
	if err == nil {
		s.Standalone = standalone
	}
	var st *health.Status
	if len(es.Silent) > len(es.SilentWitnesses) { // only a silent director can lose a VIP without logging it
		st, _ = health.Of(ctx, c) // the journals alone still tell a story
	}
	if silent := silentOwner(st, es, append(grouped, name)); silent != nil {
		s, err, name = silent, nil, silent.Transition.Instance
	}
	if name == "" && err != nil { // no failover: explain the route that changed last
		for _, e := range es.Entries {
			if e.Event.Subject() == "route" {
				vip, _ = netip.ParseAddr(e.Instance)
			}
		}
	}
	if mayBeRouted && vip.IsValid() {
		if st == nil {
			var err error
			if st, err = health.Of(ctx, c); err != nil {
				return nil, es, err
			}
		}
		if l, ok := st.Route(vip); ok {
			return why.ExplainRoute(s, es, l), es, nil
		}
	}
	switch p := unowned(st, name, es); {
	case p == nil:
	case err != nil:
		return nil, es, api.Errorf(api.CodeNotFound, "no takeover yet. %s", p.Text).WithHint("%s", p.Todo)
	default:
		s.Now = p.Text
	}
	if a, bad := netip.ParseAddr(name); bad == nil && err != nil {
		if text, todo := takenAway(ctx, c, a); text != "" {
			err = api.Errorf(api.CodeNotFound, "%s", text).WithHint("%s", todo)
		}
	}
	return s, es, err
}

// silentOwner explains the first of some instances whose last owner does not answer. The name "" matches any
// instance without an owner. st may be nil.
func silentOwner(st *health.Status, es *api.Events, names []string) *why.Story {
	if st == nil {
		return nil
	}
	for _, l := range st.VIPs {
		if l.LastOwner != "" && (slices.Contains(names, l.Instance) || names[0] == "" && !l.Unseen) {
			return why.ExplainSilentOwner(es, l)
		}
	}
	return nil
}

// unowned returns the problem that an instance, or any if name is empty, has no owner while a director is silent.
func unowned(st *health.Status, name string, es *api.Events) *health.Problem {
	if st == nil || len(es.Silent) == len(es.SilentWitnesses) {
		return nil
	}
	for _, p := range st.Problems {
		if p.Code == problem.NoOwner && (name == "" || p.Subject == name) {
			return &p
		}
	}
	return nil
}

// mostPushes is how many generations are searched for an address.
const mostPushes = 20

// takenAway says which push has taken an address out of the configuration; empty: none that is known.
func takenAway(ctx context.Context, c *api.Client, a netip.Addr) (text, todo string) {
	list, err := c.Generations(ctx)
	if err != nil {
		return "", ""
	}
	var names []string
	if st, err := health.Of(ctx, c); err == nil {
		names = st.Names()
	}
	slices.SortFunc(list, func(a, b api.GenerationInfo) int { return cmp.Compare(b.Number, a.Number) })
	list = slices.DeleteFunc(list, func(g api.GenerationInfo) bool { return g.TakenBack })
	for k, info := range list[:min(len(list), mostPushes)] {
		g, err := c.Generation(ctx, info.Number)
		if err != nil {
			return "", ""
		}
		all, _ := config.Render(g.Main, config.Files(g.Files), names)
		has := false
		for _, cfg := range all {
			has = has || cfg != nil && slices.Contains(append(node.Floating(cfg), cfg.Cluster.ActiveVIPs()...), a)
		}
		if !has {
			continue
		}
		if k == 0 {
			return "", "" // it is there
		}
		by := list[k-1]
		return fmt.Sprintf("%v was removed from the configuration in generation %d, pushed at %s by %s", a,
				by.Number, api.Day(by.Time), by.Author),
			fmt.Sprintf("to see the changes: clusterctl diff --gen %d %d; to add the VIP back, run "+
				"clusterctl edit; to undo all the changes, run clusterctl rollback --to %d", info.Number,
				by.Number, info.Number)
	}
	return "", ""
}
