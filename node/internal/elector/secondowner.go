package elector

import (
	"slices"

	"quorate/node/internal/event"
	"quorate/vrrp"
)

// claim tells the others of this owner.
func (i *instance) claim(e *Elector) {
	if e.can.Ask && e.cluster().Asks(i.cfg.Name) && len(e.neighbours) > 0 {
		i.claimed = e.question()
		e.emit(event.AskWitnesses{ID: i.claimed, Instance: i.cfg.Name, Owner: i.source, Priority: i.m.Priority()})
	}
}

// contested takes news of another owner. Its word alone is not enough, see doubt.
func (i *instance) contested(e *Elector, o event.AskWitnesses) {
	if o.Yielded > 0 {
		i.peerYielded(e, o)
		return
	}
	if o.Lease {
		i.begs(e, o)
		return
	}
	at := slices.IndexFunc(e.neighbours, func(n event.Neighbour) bool { return n.Sends(o.Owner) })
	if at < 0 || !i.m.Outranks(o.Owner, o.Priority) || !e.can.Ask || !e.cluster().Asks(i.cfg.Name) {
		return
	}
	i.better = doubt{id: e.question(), asked: e.now, owner: o.Owner, name: e.neighbours[at].Name,
		priority: o.Priority}
	e.emit(event.AskWitnesses{ID: i.better.id, Instance: i.cfg.Name, Owner: o.Owner, Of: i.better.name,
		Interface: i.cfg.Interface.V})
}

// yieldUnheard yields when that one has said that it still is owner, and has answered a ping.
func (i *instance) yieldUnheard(e *Elector) {
	d := i.better
	if !d.owns || !d.echoed || e.now-d.asked > i.cfg.AdvertInt.V {
		return
	}
	i.better = doubt{}
	i.turnsDeaf(e)
	i.step(e, vrrp.Outranked{By: d.owner, Priority: d.priority, How: d.says()})
}
