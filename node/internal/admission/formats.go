package admission

import (
	"net/netip"
	"reflect"
	"slices"

	"quorate/config"
	"quorate/internal/rules/advertauth"
	"quorate/node/internal/event"
	"quorate/vrrp"
)

// Generations are the configurations that members of the cluster may be running.
type Generations struct {
	Number   int64 // of Running; 0 on a standalone director
	Running  *config.Config
	Staged   *config.Config // nil unless a push is in progress
	previous []event.Former
}

// Switch makes next the running generation, and keeps the one that ends.
func (g *Generations) Switch(next event.Configure) {
	if g.Number > 0 && next.Generation > 0 && next.Generation != g.Number {
		g.Add(event.Former{Generation: g.Number, Config: g.Running})
	}
	g.Number, g.Running, g.Staged = next.Generation, next.Config, nil
}

// Add records a previous generation.
func (g *Generations) Add(f event.Former) { g.previous = append(g.previous, f) }

// Prune drops the previous generations that no member runs, and reports whether there were any before.
// A member that is behind is assumed to run the latest of them too.
func (g *Generations) Prune(members []event.Neighbour) (had bool) {
	latest := int64(0)
	for _, f := range g.previous {
		latest = max(latest, f.Generation)
	}
	had = len(g.previous) > 0
	g.previous = slices.DeleteFunc(g.previous, func(f event.Former) bool {
		return f.Generation >= g.Number || !slices.ContainsFunc(members, func(n event.Neighbour) bool {
			return n.Generation == f.Generation || f.Generation == latest && n.Generation < g.Number
		})
	})
	return had
}

// Dialects returns the advert formats that a running instance has in the other generations, where they
// differ from its own.
func (g *Generations) Dialects(c *config.Instance, global *config.Global) (d vrrp.SetDialects) {
	add := func(list *[]vrrp.Config, in *config.Config) {
		at := Counterpart(c, g.Running.Instances, in.Instances)
		if at < 0 || reflect.DeepEqual(OnWire(in.Instances[at], &in.Global), OnWire(c, global)) {
			return
		}
		other := RouterConfig(in.Instances[at], &in.Global)
		if !slices.ContainsFunc(*list, func(o vrrp.Config) bool { return reflect.DeepEqual(o, other) }) {
			*list = append(*list, other)
		}
	}
	for _, f := range g.previous {
		add(&d.Former, f.Config)
	}
	if g.Staged != nil {
		add(&d.Next, g.Staged)
	}
	if own := RouterConfig(c, global); g.MayLackAuthentication(c, global) {
		own.AuthType, own.AuthPass = vrrp.AuthNone, ""
		d.Former = append(d.Former, own)
	}
	return d
}

// MayLackAuthentication reports whether an instance also speaks without its authentication block.
func (g *Generations) MayLackAuthentication(c *config.Instance, global *config.Global) bool {
	return g.Running.AsKeepalived() && advertauth.DependsOnVersion(c, global)
}

// Formats are the adverts that one instance accepts besides those of its own configuration.
type Formats struct {
	Previous, Staged []netip.Addr // the VIP lists of those generations
	Dialects         vrrp.SetDialects
}

// Alternates returns the other VIP lists.
func (f *Formats) Alternates() (lists [][]netip.Addr) {
	for _, l := range [][]netip.Addr{f.Previous, f.Staged} {
		if len(l) > 0 {
			lists = append(lists, l)
		}
	}
	return lists
}

// Others returns all dialects.
func (f *Formats) Others() []vrrp.Config { return slices.Concat(f.Dialects.Former, f.Dialects.Next) }

// Matches reports whether an advert has the VRID and the VIPs of c in any generation.
func (f *Formats) Matches(c *config.Instance, a *vrrp.Advert) bool {
	same := func(l []netip.Addr) bool {
		return !slices.ContainsFunc(a.Addrs, func(x netip.Addr) bool { return !slices.Contains(l, x) }) &&
			!slices.ContainsFunc(l, func(x netip.Addr) bool { return !slices.Contains(a.Addrs, x) })
	}
	return c.VRID.V == int(a.VRID) && (same(Addrs(c.VIPs)) || slices.ContainsFunc(f.Alternates(), same)) ||
		slices.ContainsFunc(f.Others(), func(d vrrp.Config) bool { return d.VRID == a.VRID && same(d.Addrs) })
}

// Members returns the routers that may take part in elections: the members, and those named by "peer"
// lines. Others are rejected only once the source addresses of all members are known for certain.
func Members(c *config.Cluster, members []event.Neighbour) vrrp.SetMembers {
	set := vrrp.SetMembers{Addrs: slices.Clone(c.Peers), Only: len(members) > 0}
	for _, n := range members {
		set.Addrs = append(append(set.Addrs, n.Host), n.Sources...)
		set.Only = set.Only && len(n.Sources) > 0 && !n.Doubtful
	}
	return set
}
