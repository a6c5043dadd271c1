package host

import (
	"context"
	"log/slog"
	"os"
	"slices"

	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/evidence"
	"quorate/node/host/generations"
	"quorate/node/host/supervisor"
)

// listen takes what the cluster worker says.
func (w *worker) listen(ctx context.Context) {
	watchdog := os.Getppid()
	for {
		m, err := w.conn.Recv(ctx)
		switch {
		case ctx.Err() != nil:
			return
		case os.Getppid() != watchdog:
			w.log.Warn("the clusterd supervisor has died, so this worker is exiting", "error", err, "remedy",
				"systemctl start clusterd; if it was killed: journalctl -k | grep -i 'out of memory'")
			return
		case err != nil:
			// The watchdog holds the other end for as long as it lives, and it ends us when it
			// dies.
			w.log.Warn("lost the connection to the cluster worker; continuing without it", "error", err,
				"remedy", "run clusterd --upgrade to restart the workers. The cluster worker closed the "+
					"connection unexpectedly and may be compromised")
			return
		default:
			w.told(m)
		}
	}
}

// told takes one message. Nothing in it is believed to be in order: the cluster worker speaks with
// the network, and others may have got into it.
func (w *worker) told(m supervisor.Message) {
	switch {
	case m.Kind == supervisor.KindApply:
		w.loader.ask(request{apply: true, gen: m.Generation})
	case m.Kind == supervisor.KindStage && w.gens != nil:
		w.procs.Busy()
		w.stage(m.Generation)
	case m.Kind == supervisor.KindOrders:
		for _, v := range w.orders() {
			w.post(v)
		}
	case m.Kind == supervisor.KindMembers && w.worker == "vrrp":
		w.post(neighboursOf(w.gens, w.log))
	case m.Kind == supervisor.KindCaught && w.worker == "vrrp":
		w.post(node.Caught{ID: m.ID, Off: m.Off})
	case m.Kind == supervisor.KindWitness && w.worker == "vrrp":
		for _, t := range m.Testimony {
			for k := range t.Seen {
				t.Seen[k].Own = w.cards.Own(t.Seen[k].MAC, clock.Instant())
			}
			w.post(t)
		}
	case m.Kind == supervisor.KindLeases && m.Holding != nil && w.worker == "vrrp":
		w.post(node.Leases{Holding: *m.Holding})
	case m.Kind == supervisor.KindBehind && w.worker == "vrrp":
		w.post(node.CatchUp{})
	case m.Kind == supervisor.KindMembers:
		w.post(node.Members{Self: m.Member, Names: m.Members})
	case m.Kind == supervisor.KindState:
		w.post(node.Published{Member: m.Member, Topic: m.Topic, Data: m.Data})
	case m.Kind == supervisor.KindFlows && m.Flows != nil && w.worker == "checker":
		w.post(*m.Flows)
	case m.Kind == supervisor.KindHello:
		w.post(helloed{})
	case m.Kind == supervisor.KindAsk && m.Question == nil:
	case m.Kind == supervisor.KindAsk && m.Question.Check() != nil:
		w.deny(m.Question.ID, m.Question.Check())
	case m.Kind == supervisor.KindAsk && m.Question.Stacks: // also of a loop that hangs
		go w.reply(m.Question.ID, func() (any, error) { return evidence.Stacks(), nil })
	case m.Kind == supervisor.KindAsk && (m.Question.Networks != nil ||
		m.Question.Ping != nil || len(m.Question.Errands) > 0):
		w.asked(*m.Question)
	case m.Kind == supervisor.KindAsk && (w.worker == "checker") == (len(m.Question.Witness) == 0):
		w.post(*m.Question)
	}
}

// ordered: what operators say of real servers is to be read again.
type ordered struct{}

// helloed: the cluster worker has started anew and knows nothing of us.
type helloed struct{}

// vipOrdersOf reads what operators want of this director's addresses.
func vipOrdersOf(cfg VRRPConfig) (node.VIPOrders, error) {
	list, err := cfg.Generations.VIPOrders()
	return node.VIPOrders{List: slices.DeleteFunc(list,
		func(o node.VIPOrder) bool { return o.Node != cfg.Node || o.Check() != nil })}, err
}

// neighboursOf reads who the other members are. Without them adverts have to be just like ours.
func neighboursOf(gens *generations.Dir, log *slog.Logger) node.Neighbours {
	list, err := gens.Neighbours()
	if err != nil {
		log.Warn("the addresses of the other members are not known", "error", err)
	}
	return node.Neighbours{List: list}
}
