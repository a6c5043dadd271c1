package directors

import (
	"slices"

	"quorate/internal/rules/forecast"
	"quorate/node"
)

// healing returns the automatic failover that keeps an instance from an owner that failed clients. That director may
// see nothing wrong itself, so its fitness does not tell.
func (d All) healing(instance string) (_ node.VIPOrder, is bool) {
	about := d.about(instance)
	at := slices.IndexFunc(d.Orders, func(o node.VIPOrder) bool {
		return forecast.IsLastingHealing(o) && about(o)
	})
	if at < 0 {
		return node.VIPOrder{}, false
	}
	return d.Orders[at], true
}

// handOn gives the automatic failover of a drained director's instance to its successor. Otherwise the director that has
// failed clients would win the election.
func (d All) handOn(in node.InstanceStatus, to string, drain node.VIPOrder, orders []node.VIPOrder) (_ []node.VIPOrder, did bool) {
	o, is := d.healing(in.Name)
	if !is || o.Replaces == to || drain.Local {
		return orders, false
	}
	o.Node, o.By = to, drain.By // its time stays, so that the pause does not begin again
	d.Orders, d.Insist = orders, true
	handed, _, err := d.Failover(in.Name, o)
	if err != nil {
		return orders, false
	}
	return handed, true
}
