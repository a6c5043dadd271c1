package admission

import (
	"slices"

	"quorate/config"
)

// Counterpart returns the index in "in" of the virtual router that c, one of the blocks in home, is in
// another configuration: its Continuation, or else the block with the same VRID. It returns -1 for none.
func Counterpart(c *config.Instance, home, in []*config.Instance) int {
	if at := Continuation(c, home, in); at >= 0 {
		return at
	}
	return slices.IndexFunc(in, func(o *config.Instance) bool {
		return o.Interface.V == c.Interface.V && o.VRID.V == c.VRID.V && o.Version.V == c.Version.V &&
			Is6(o) == Is6(c) && Continuation(o, in, home) < 0
	})
}

// Continuation returns the index in "in" of the block with the name of c and one of its VIPs, whatever
// its VRID. If the name is gone, it is the first block with a new name and one of the VIPs.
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

// alike reports whether two blocks share a VIP on the same interface.
func alike(a, b *config.Instance) bool {
	return a.Interface.V == b.Interface.V && Is6(a) == Is6(b) &&
		slices.ContainsFunc(a.VIPs, func(v config.Address) bool {
			return slices.ContainsFunc(b.VIPs,
				func(o config.Address) bool { return v.Prefix.Addr() == o.Prefix.Addr() })
		})
}
