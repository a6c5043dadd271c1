package vrrpworker

import (
	"errors"
	"slices"

	"quorate/internal/program/control"
	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/supervisor"
)

// Keys of host conditions.
const (
	overridesKey   = "administrative overrides for VIPs"
	signingKeysKey = "advert signing keys"
)

// Message turns a message from the cluster worker into events.
func (w *worker) Message(m supervisor.Message) {
	switch {
	case m.Kind == supervisor.KindOrders:
		overrides, err := w.vipOverrides()
		keys, keysErr := w.cfg.Generations.AdvertKeys()
		if w.loop.PostError(overridesKey, err); err == nil {
			w.loop.Post(overrides)
		}
		if w.loop.PostError(signingKeysKey, keysErr); keysErr == nil && keys.Number > 0 {
			w.loop.Post(keys)
		}
	case m.Kind == supervisor.KindMembers:
		w.loop.Post(w.readPeers())
	case m.Kind == supervisor.KindCaught:
		w.loop.Post(node.Caught{ID: m.ID, Off: m.Off})
	case m.Kind == supervisor.KindWitness:
		w.peers.replied(m.Testimony)
	case m.Kind == supervisor.KindLeases && m.Holding != nil:
		w.loop.Post(node.Leases{Holding: *m.Holding})
	case m.Kind == supervisor.KindFitness && m.Fitness != nil:
		w.loop.Post(*m.Fitness)
	case m.Kind == supervisor.KindMisdelivered:
		w.loop.Post(node.Misdelivered{Instance: m.Topic, To: m.Member})
	case m.Kind == supervisor.KindBehind:
		w.loop.Post(node.CatchUp{})
	case m.Kind == supervisor.KindAsk && len(m.Question.Witness) > 0:
		w.loop.Post(*m.Question)
	}
}

// vipOverrides reads the administrative overrides for this director's VIPs.
func (w *worker) vipOverrides() (node.VIPOrders, error) {
	list, err := w.cfg.Generations.VIPOrders()
	local, localErr := w.cfg.Generations.LocalOverrides()
	return node.VIPOrders{List: slices.DeleteFunc(local.VIPOrders(list),
		func(o node.VIPOrder) bool { return o.Node != w.cfg.Node || o.Check() != nil })}, errors.Join(err, localErr)
}

// readPeers reads the member list. Without it, only adverts that match our own are accepted.
func (w *worker) readPeers() node.Neighbours {
	list, err := w.cfg.Generations.Neighbours()
	if err != nil {
		w.cfg.Log.Warn("cannot read the saved addresses of the other members", "error", err)
	}
	return node.Neighbours{List: list}
}

// answerPeer answers another director's queries, after reading any queued adverts.
func (w *worker) answerPeer(q control.Question) {
	w.fetchAll()
	now, out := clock.Instant(), []node.PeerReply{}
	for _, ask := range q.Witness {
		reply := w.machine.Testify(now, ask)
		out = append(out, reply)
		if ask.Priority > 0 || ask.Yielded > 0 || reply.Owns && ask.Of == "" {
			w.loop.Step(node.Claims{PeerQuery: ask})
		}
		if ask.Seek {
			w.loop.Step(node.Sought{PeerQuery: ask})
		}
	}
	go w.loop.Queries().Reply(q.ID, out, nil)
}
