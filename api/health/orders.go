package health

import (
	"slices"

	"al.essio.dev/pkg/shellescape"

	"quorate/api"
	"quorate/node"
)

// mergeOrders shows what operators have ordered about virtual addresses.
func (s *Status) mergeOrders(reports []Report) {
	var orders []node.VIPOrder
	for _, r := range reports {
		if r.Status != nil && (orders == nil || r.Member.Name == s.From) {
			orders = r.Status.Orders
		}
	}
	for _, o := range orders {
		until := ""
		if !o.Until.IsZero() {
			until = ", until " + api.Day(o.Until)
		}
		for k := range s.Nodes {
			if n := &s.Nodes[k]; o.Drains() && n.Name == o.Node {
				n.Drained = &o
				s.note(Healthy, n.Name, n.Name+": "+o.String()+", since "+api.Day(o.Time)+until,
					"when the work is done: clusterctl undrain "+shellescape.Quote(n.Name))
			}
		}
		if o.Drains() && !slices.ContainsFunc(reports, func(r Report) bool { return r.Member.Name == o.Node }) {
			s.note(Healthy, o.Node, o.Node+" is not a member, but is marked as "+o.String()+", since "+
				api.Day(o.Time)+until+"; the drain applies when "+o.Node+" joins",
				"to clear the drain: clusterctl undrain "+shellescape.Quote(o.Node))
		}
		told := false
		for k := range s.VIPs {
			if l := &s.VIPs[k]; !o.Drains() && l.Owner == o.Node && s.orders(o, l.Instance) {
				l.Moved = &o
				if !told {
					s.note(Healthy, l.Instance, l.Instance+": "+o.String()+", since "+api.Day(o.Time)+until,
						"to clear the override: clusterctl failover --undo "+shellescape.Quote(l.Instance))
				}
				told = true
			}
		}
	}
}

// orders says whether a director owns an instance by that order.
func (s *Status) orders(o node.VIPOrder, instance string) bool {
	for _, n := range s.Nodes {
		for _, i := range n.Instances {
			if n.Name == o.Node && i.Name == instance && i.Order != nil && i.Order.Same(o) {
				return true
			}
		}
	}
	return false
}
