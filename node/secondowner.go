package node

import (
	"slices"

	"quorate/vrrp"
)

// Where adverts are filtered several directors become owner, each of them alone as far as it hears.
// So whoever has taken over because of silence tells the others, with a question; an owner that
// learns of a better one in that way makes sure of it, and yields.

// Claims is a question of another director that says of itself to be owner.
type Claims struct{ AskWitnesses }

func (Claims) event() {}

// claim tells the others of this owner.
func (i *instance) claim(e *Elector) {
	if e.can.Ask && e.cluster().Asks(i.cfg.Name) && len(e.neighbours) > 0 {
		i.claimed = e.question()
		e.emit(AskWitnesses{ID: i.claimed, Instance: i.cfg.Name, Owner: i.source, Priority: i.m.Priority()})
	}
}

// contested takes news of another owner. Its word alone is not enough, see doubt.
func (i *instance) contested(e *Elector, o AskWitnesses) {
	if o.Yielded > 0 {
		i.peerYielded(e, o)
		return
	}
	if o.Lease {
		i.begs(e, o)
		return
	}
	at := slices.IndexFunc(e.neighbours, func(n Neighbour) bool { return n.sends(o.Owner) })
	if at < 0 || !i.m.Outranks(o.Owner, o.Priority) || !e.can.Ask || !e.cluster().Asks(i.cfg.Name) {
		return
	}
	i.better = doubt{id: e.question(), asked: e.now, owner: o.Owner, name: e.neighbours[at].Name,
		priority: o.Priority}
	e.emit(AskWitnesses{ID: i.better.id, Instance: i.cfg.Name, Owner: o.Owner, Of: i.better.name,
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
