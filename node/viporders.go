package node

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"quorate/config"
	"quorate/vrrp"
)

// VIPOrder is what an operator wants of a director's virtual addresses, until it is taken back.
type VIPOrder struct {
	Node string `json:"node"`
	// Instance is the vrrp_instance that the director is to own, with all of its sync group. Empty:
	// the director is drained. It gives its addresses to the next in line, and takes one only if
	// nobody else does.
	Instance string `json:"instance,omitempty"`
	// Priority is that of the instance for as long as the director owns it, in place of the
	// configured one.
	Priority int       `json:"priority,omitempty"`
	By       string    `json:"by"`
	Why      string    `json:"why,omitempty"`
	Time     time.Time `json:"time"`
	Until    time.Time `json:"until,omitzero"` // zero: no end of its own
	// Relieves is a director that is cut off. No operator has given this order, but the director to
	// itself that owns the instance.
	Relieves string `json:"relieves,omitempty"`
}

// Drains says whether the order is about all addresses of the director.
func (o VIPOrder) Drains() bool { return o.Instance == "" }

// Same says whether both are one order.
func (o VIPOrder) Same(p VIPOrder) bool {
	return o.Node == p.Node && o.Instance == p.Instance && o.Time.Equal(p.Time)
}

// Check says what is wrong with an order.
func (o VIPOrder) Check() error {
	switch {
	case o.Node == "" && o.Relieves == "":
		return fmt.Errorf("the override does not name a director")
	case o.Drains() && o.Priority != 0:
		return fmt.Errorf("a drain cannot set a priority (got %d)", o.Priority)
	case !o.Drains() && (o.Priority < 1 || o.Priority >= vrrp.PriorityOwner):
		return fmt.Errorf("priority %d is outside 1 to %d", o.Priority, vrrp.PriorityOwner-1)
	}
	return nil
}

// String says it for logs and status: "drained by root@d1, kernel update".
func (o VIPOrder) String() string {
	if o.Relieves != "" {
		return o.Relieves + " does not respond to peers or ping"
	}
	text := "drained by " + o.By
	if !o.Drains() {
		text = fmt.Sprintf("moved to %s by %s", o.Node, o.By)
	}
	if o.Why != "" {
		text += ", " + o.Why
	}
	return text
}

// VIPOrders are all that count for this director from now on. Before the first Configure they are
// those of the worker before: an order to own an instance counts on only if its addresses are
// adopted, for the director has lost them else.
type VIPOrders struct{ List []VIPOrder }

func (VIPOrders) event() {}

// drainedPriority is the lowest: whoever else is there takes over.
const drainedPriority = 1

// takeOrders begins with what is new among the orders, and ends what is no longer there.
func (e *Elector) takeOrders(list []VIPOrder) {
	e.vipOrders = list
	e.spent = slices.DeleteFunc(e.spent,
		func(o VIPOrder) bool { return !slices.ContainsFunc(list, o.Same) })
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
func (e *Elector) orderFor(i *instance) (found *VIPOrder) {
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
