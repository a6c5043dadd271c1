package elector

import (
	"net/netip"
	"reflect"
	"slices"

	"quorate/config"
	"quorate/node/internal/event"
	"quorate/vrrp"
)

// remember keeps the configuration that ends for as long as another member may run it.
func (e *Elector) remember(next event.Configure) {
	if e.generation > 0 && next.Generation > 0 && next.Generation != e.generation {
		e.former = append(e.former, event.Former{Generation: e.generation, Config: e.running})
	}
	e.running = next.Config
}

// forget drops configurations that nobody runs any more. Who is behind, and has not said with what,
// runs the latest.
func (e *Elector) forget() {
	latest := int64(0)
	for _, f := range e.former {
		latest = max(latest, f.Generation)
	}
	e.former = slices.DeleteFunc(e.former, func(f event.Former) bool {
		return f.Generation >= e.generation || !slices.ContainsFunc(e.neighbours, func(n event.Neighbour) bool {
			return n.Generation == f.Generation || f.Generation == latest && n.Generation < e.generation
		})
	})
}

// dialects tells the instances how adverts of members look that have not switched yet, or have
// before us.
func (e *Elector) dialects() {
	for _, i := range e.instances {
		i.learn(e, i.cfg, i.global)
	}
	e.index()
	for _, name := range sortedKeys(e.links) {
		e.listen(e.links[name])
	}
}

// learn does so for an instance that has, or is about to get, a configuration.
func (i *instance) learn(e *Elector, c *config.Instance, g *config.Global) {
	var now vrrp.SetDialects
	for _, f := range e.former {
		now.Former = i.dialect(now.Former, c, g, e.running, f.Config)
	}
	if e.staged != nil {
		now.Next = i.dialect(now.Next, c, g, e.running, e.staged)
	}
	if !reflect.DeepEqual(now, i.dialects) {
		i.dialects = now
		i.step(e, now)
	}
}

// Alike says whether adverts look the same in all configurations that members may run.
func (e *Elector) Alike() bool {
	return !slices.ContainsFunc(e.instances, func(i *instance) bool { return len(i.dialects.Former) > 0 })
}

// dialect adds what the instance is in another configuration, if its adverts look different there.
func (i *instance) dialect(list []vrrp.Config, c *config.Instance, g *config.Global,
	home, in *config.Config) []vrrp.Config {
	at := counterpart(c, home.Instances, in.Instances)
	if at < 0 {
		return list
	}
	was := in.Instances[at]
	form := onWire(was, &in.Global)
	if reflect.DeepEqual(form, onWire(c, g)) {
		return list
	}
	d := vrrpConfig(was, &in.Global)
	if slices.ContainsFunc(list, func(o vrrp.Config) bool { return reflect.DeepEqual(o, d) }) {
		return list
	}
	return append(list, d)
}

// counterpart finds in another configuration the virtual router that a block of this one, its home,
// is: see continuation, else that with its virtual_router_id. -1: there is none.
func counterpart(c *config.Instance, home, in []*config.Instance) int {
	if at := Continuation(c, home, in); at >= 0 {
		return at
	}
	return slices.IndexFunc(in, func(o *config.Instance) bool {
		return o.Interface.V == c.Interface.V && o.VRID.V == c.VRID.V && o.Version.V == c.Version.V &&
			is6(o) == is6(c) && Continuation(o, in, home) < 0
	})
}

// Continuation finds what has the name of a block and one of its addresses, whatever its
// virtual_router_id is. The name may have changed too: then it is the first block with such an
// address whose name is new.
func Continuation(c *config.Instance, home, in []*config.Instance) int {
	named := func(list []*config.Instance, name string) int {
		return slices.IndexFunc(list, func(o *config.Instance) bool { return o.Name == name })
	}
	if at := named(in, c.Name); at >= 0 {
		if !alike(c, in[at]) {
			at = -1
		}
		return at
	}
	renamed := func(c *config.Instance, home, in []*config.Instance) int {
		return slices.IndexFunc(in,
			func(o *config.Instance) bool { return alike(c, o) && named(home, o.Name) < 0 })
	}
	at := renamed(c, home, in)
	if at >= 0 && home[renamed(in[at], in, home)] != c {
		at = -1
	}
	return at
}

// alike says whether two blocks may be the same virtual router: they share an address.
func alike(a, b *config.Instance) bool {
	return a.Interface.V == b.Interface.V && is6(a) == is6(b) &&
		slices.ContainsFunc(a.VIPs, func(v config.Address) bool {
			return slices.ContainsFunc(b.VIPs,
				func(o config.Address) bool { return v.Prefix.Addr() == o.Prefix.Addr() })
		})
}

// predecessor is the instance that goes on with a block of a new configuration; nil: there is none.
func (e *Elector) predecessor(c *config.Instance, next *config.Config, clustered bool) *instance {
	at := slices.IndexFunc(e.instances, func(i *instance) bool { return i.matches(c) })
	if clustered {
		were := make([]*config.Instance, len(e.instances))
		for k, i := range e.instances {
			were[k] = i.cfg
		}
		at = counterpart(c, next.Instances, were)
	}
	if at < 0 {
		return nil
	}
	return e.instances[at]
}

// succeeds says whether this host was owner of all addresses of a new instance that others had here
// before. It goes on as such: nobody is to wait for an election because an address has an instance
// of its own now, or one on another interface.
func (i *instance) succeeds(before []*instance) (is bool) {
	for _, o := range before {
		if i.shares(o) {
			if is = o.m.State() == vrrp.Master; !is {
				return false
			}
			i.sequences = max(i.sequences, o.m.Sequence()) // for auth_type AH
		}
	}
	return is
}

func (i *instance) shares(o *instance) bool {
	return slices.ContainsFunc(i.all, func(v config.Address) bool {
		return slices.ContainsFunc(o.all,
			func(w config.Address) bool { return w.Prefix.Addr() == v.Prefix.Addr() })
	})
}

// otherForms are all of them.
func (i *instance) otherForms() []vrrp.Config {
	return slices.Concat(i.dialects.Former, i.dialects.Next)
}

// indexForms notes under which other ids adverts for the instance come.
func (i *instance) indexForms(e *Elector) {
	for _, d := range i.otherForms() {
		k := i.key()
		if k.vrid = d.VRID; k != i.key() && !slices.Contains(e.knownBy[k], i) {
			e.knownBy[k] = append(e.knownBy[k], i)
		}
	}
}

// recipient finds the instance that an advert is for. While ids change, two may know the same one:
// then it is for that with its addresses.
func (e *Elector) recipient(key vridKey, p vrrp.Packet) *instance {
	i := e.byVRID[key]
	others := e.knownBy[key]
	if len(others) == 0 {
		return i
	}
	message := p.Payload
	if p.Proto == vrrp.ProtocolAH {
		message = message[min(vrrp.AHLen, len(message)):]
	}
	var a vrrp.Advert
	if a.Decode(message, p.Src, p.Dst) != nil {
		return i
	}
	for _, o := range append(slices.Clone(others), i) {
		if o != nil && slices.ContainsFunc(o.listsOf(key.vrid),
			func(l []netip.Addr) bool { return sameAddrs(l, a.Addrs) }) {
			return o
		}
	}
	if i == nil {
		return others[0]
	}
	return i
}

// listsOf are the addresses that the instance has under an id.
func (i *instance) listsOf(vrid uint8) (lists [][]netip.Addr) {
	if i.key().vrid == vrid {
		lists = append(i.alternates(), addrs(i.cfg.VIPs))
	}
	for _, d := range i.otherForms() {
		if d.VRID == vrid {
			lists = append(lists, d.Addrs)
		}
	}
	return lists
}

func sameAddrs(a, b []netip.Addr) bool {
	return len(a) == len(b) &&
		!slices.ContainsFunc(a, func(x netip.Addr) bool { return !slices.Contains(b, x) })
}
