package directors

import (
	"slices"

	"al.essio.dev/pkg/shellescape"

	"quorate/internal/rules/forecast"
	"quorate/node"
	"quorate/vrrp"
)

// failedCheck names a check that fails for an instance or its sync group on this director, or returns "".
func (x One) failedCheck(in node.InstanceStatus) string {
	own := x.status()
	if i := own.Instance(in.Name); i != nil {
		in = *i // in may be another director's
	}
	return own.FailedCheck(own.Group(in)...).Name
}

// healthy returns a director other than the target that passes its checks, or "", and the same without the owner.
// An owner that fails clients whom the target would serve is not healthy.
func (d All) healthy(owner claim, target One) (name, spare string) {
	s, _ := forecast.Spare(d.successors(owner))
	x, err := d.director(owner.node)
	serves := err == nil && !forecast.Fitness(x.status(), target.status(), owner.in.Name).FailsClients()
	if serves && x.failedCheck(owner.in) == "" {
		return owner.node, s.Name
	}
	return s.Name, s.Name
}

// fixCheck is the remedy for a check that fails on a director.
func fixCheck(director, check string) string {
	return "fix the cause on " + director + " (clusterctl events " + shellescape.Quote(check) + ")"
}

// passesOver refuses a move to a director whose check fails while another one is healthy. It is the rule of both
// drain and failover. instead returns the caller's alternatives, given a healthy backup or "".
func (d All) passesOver(to One, owner claim, instead func(spare string) string) error {
	check := to.failedCheck(owner.in)
	if check == "" {
		return nil
	}
	other, spare := d.healthy(owner, to)
	if other == "" {
		return nil
	}
	return refuse(fixCheck(to.Name, check)+instead(spare),
		"%s cannot take %s: its check %s fails, and %s is healthy", to.Name, owner.in.Name, check, other)
}

// whileFailing returns VIPOrder.WhileFailing for a failover to a director. If a check fails there, the
// failover must neither pass over a healthy director nor keep the VIP from one that recovers.
func (d All) whileFailing(to One, owner claim) (priority int, err error) {
	name, check := owner.in.Name, to.failedCheck(owner.in)
	if check == "" {
		return 0, nil
	}
	if err := d.passesOver(to, owner, func(spare string) string {
		if spare == "" {
			return ""
		}
		return ", or use --to " + shellescape.Quote(spare)
	}); err != nil {
		return 0, err
	}
	fix := fixCheck(to.Name, check)
	if d.instance(owner.node, name) == nil {
		return 0, refuse(fix, "%s cannot take %s: its check %s fails, and the owner %s may be healthy",
			to.Name, name, check, owner.node)
	}
	group := slices.DeleteFunc(slices.Clone(to.Instances), func(i node.InstanceStatus) bool { return !forecast.Together(i, owner.in) })
	for _, in := range group {
		for _, x := range d.List {
			if i := d.instance(x.Name, in.Name); i != nil && x.Name != to.Name {
				priority = max(priority, i.Priority+1)
			}
		}
	}
	if priority >= vrrp.PriorityOwner {
		return 0, refuse(fix, "%s cannot take %s: its check %s fails, and no priority is left above the other directors",
			to.Name, name, check)
	}
	for _, x := range d.List {
		if x.Name == to.Name || !d.blocks(priority, group, x.Name) {
			continue
		}
		instead := "use clusterctl drain " + shellescape.Quote(owner.node)
		if slices.ContainsFunc(d.Orders, d.about(name)) {
			instead = "first run clusterctl failover --undo " + shellescape.Quote(name)
		}
		return 0, refuse(fix+", or "+instead, "%s cannot take %s: its check %s fails, and with the necessary "+
			"priority of %d it would keep the VIP even after %s has recovered", to.Name, name, check, priority, x.Name)
	}
	return priority, nil
}

// blocks reports whether raising a group to that priority keeps it from a director that would win it by the
// file's priorities after recovering.
func (d All) blocks(raised int, group []node.InstanceStatus, name string) (blocked bool) {
	for _, in := range group {
		i := d.instance(name, in.Name)
		if i == nil {
			return false
		}
		best := i.Best
		if i.Order != nil { // the new failover replaces it
			best -= max(i.Order.Priority-i.Base, 0)
		}
		outranked := slices.ContainsFunc(d.List, func(x One) bool {
			o := d.instance(x.Name, in.Name)
			return x.Name != name && o != nil && o.Order == nil && o.Priority >= best
		})
		if outranked || !forecast.Outranks(*i, best, in.Priority) {
			return false
		}
		blocked = blocked || !forecast.Outranks(*i, best, raised)
	}
	return blocked
}
