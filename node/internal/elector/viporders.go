package elector

import (
	"slices"
	"strings"

	"quorate/config"
	"quorate/node/internal/event"
	"quorate/vrrp"
)

// drainedPriority is the lowest: whoever else is there takes over.
const drainedPriority = 1

// takeOrders begins with what is new among the orders, and ends what is no longer there.
func (e *Elector) takeOrders(list []event.VIPOrder) {
	e.vipOrders = list
	e.spent = slices.DeleteFunc(e.spent,
		func(o event.VIPOrder) bool { return !slices.ContainsFunc(list, o.Same) })
	e.obey()
}

// obey brings all instances in line with the orders.
func (e *Elector) obey() {
	e.reorder = false
	var changed []*instance
	for _, i := range e.instances {
		was, is := i.order, e.orderFor(i)
		if was == is || was != nil && is != nil && was.Same(*is) {
			continue
		}
		i.order = is
		if is == nil {
			i.over = was
		}
		changed = append(changed, i)
	}
	if len(changed) == 0 {
		return
	}
	e.evaluate() // the priority is first, so that no advert has the old one
	for _, i := range changed {
		i.over = nil
		switch o := i.order; {
		case o == nil:
			i.step(e, vrrp.Leave{})
		case o.Drains():
			i.step(e, vrrp.Leave{Why: o.String()})
		default:
			i.step(e, vrrp.Leave{})
			i.step(e, vrrp.Take{Why: o.String(), CutOff: o.Relieves != ""})
		}
	}
}

// orderFor finds what counts for an instance: that its director is drained, or the order about it
// or another one of its sync group. An address owner (priority 255) has no choice.
func (e *Elector) orderFor(i *instance) (found *event.VIPOrder) {
	if i.cfg.Priority.V == vrrp.PriorityOwner {
		return nil
	}
	for k, o := range e.vipOrders {
		switch {
		case o.Drains():
			return &e.vipOrders[k]
		case i.isCalled(o.Instance) && !slices.ContainsFunc(e.spent, o.Same):
			found = &e.vipOrders[k]
		}
	}
	for k, o := range e.reliefs {
		if found == nil && i.isCalled(o.Instance) {
			found = &e.reliefs[k]
		}
	}
	return found
}

// isCalled says whether a name is that of the instance or of one that moves with it.
func (i *instance) isCalled(name string) bool {
	return i.cfg.Name == name || i.group != nil &&
		slices.ContainsFunc(i.group.cfg.Members, func(m config.Value[string]) bool { return m.V == name })
}

// lost ends the order to own an instance that its director does not own any more: it is not to take
// the addresses again when it comes back.
func (i *instance) lost(e *Elector) {
	if o := i.order; o != nil && o.Relieves != "" {
		e.reliefs = slices.DeleteFunc(slices.Clone(e.reliefs), o.Same)
		e.reorder = true
		return
	}
	if o := i.order; o != nil && !o.Drains() && !slices.ContainsFunc(e.spent, o.Same) {
		e.spent, e.reorder = append(e.spent, *o), true
	}
}

// ordered is what a priority becomes by an order.
func (i *instance) ordered(sum vrrp.Evaluation) vrrp.Evaluation {
	switch o := i.order; {
	case o == nil && i.over == nil:
	case o == nil && i.over.Relieves != "":
		sum.Detail = strings.TrimSuffix(i.over.Relieves+" responds again, "+sum.Detail, ", ")
	case o == nil:
		sum.Detail = strings.TrimSuffix("no longer "+i.over.String()+", "+sum.Detail, ", ")
	case o.Drains():
		sum.Priority, sum.Lowered, sum.Detail = drainedPriority, "", o.String()
	case sum.Detail == "":
		sum.Detail = o.String()
	default:
		sum.Detail = o.String() + ", " + sum.Detail
	}
	return sum
}

// basePriority is what weights are added to.
func (i *instance) basePriority() uint8 {
	if o := i.order; o != nil && !o.Drains() {
		return uint8(o.Priority)
	}
	return uint8(i.cfg.Priority.V)
}
