package checkworker

import (
	"context"
	"errors"
	"fmt"

	"quorate/checker/probe"
	"quorate/config"
	"quorate/internal/program/control"
	"quorate/internal/rules/pathcheck"
	"quorate/internal/rules/stranded"
	"quorate/ipvs"
	"quorate/node"
	"quorate/node/announce"
	"quorate/node/host/bfd"
	"quorate/node/host/clock"
	"quorate/node/host/internal/checkpoint"
	"quorate/node/host/internal/loop"
	"quorate/node/host/internal/reach"
	"quorate/node/host/keepalived"
	"quorate/node/host/rtnetlink"
	"quorate/node/host/supervisor"
)

// serverOverrides reads the administrative overrides for real servers, from a small file that rarely
// changes.
func (w *worker) serverOverrides() node.ServerOrders {
	list, err := w.cfg.Generations.Orders()
	local, localErr := w.cfg.Generations.LocalOverrides()
	w.report.SetError("loading of real server overrides", errors.Join(err, localErr))
	return node.ServerOrders{List: local.ServerOrders(list)}
}

// Act performs one action.
func (w *worker) Act(a node.Action) {
	switch a := a.(type) {
	case node.RunProbe:
		w.prober.start(a)
	case node.ReadTable:
		w.table.Read()
	case node.CountTable:
		w.table.Count(a)
	case node.TuneIPVS:
		w.table.Tune(a)
		w.programs = !a.Restore && !a.KeepConnections
	case node.ApplyOps:
		w.table.Apply(a.Ops)
	case node.OrderDestinations:
		w.table.Reorder(a.Table)
	case node.ShareFlows:
		w.sync.Share(a)
	case node.RoutingAction:
		w.actRouting(a.Action)
	case node.Fitness: // after the preceding table changes
		w.table.Do(func(ipvs.Backend) { w.loop.Post(surveyed(a)) })
	case node.Programmed, node.TableBarrier: // likewise
		w.table.Do(func(ipvs.Backend) { w.loop.Post(a) })
	case node.Expired:
		w.table.IfExpiring(func() { w.loop.Post(a) })
	case node.RememberServices:
		// With many services, a change of check results alone is saved once a second, because the
		// file is large.
		same := len(a.Keys) > 0 && len(a.Keys) == len(w.checkpoint.Keys) && &a.Keys[0] == &w.checkpoint.Keys[0]
		w.checkpoint, w.unsaved = a, true
		if !same || len(a.Keys)+len(a.Down) < 1000 {
			w.saveCheckpoint()
		}
	case node.LoweredWeights:
		if dir := w.cfg.RunDir; dir != "" {
			setError := w.loop.ErrorSink()
			w.table.Do(func(ipvs.Backend) { setError("checkpoint of weights", checkpoint.SaveWeights(dir, a)) })
		}
	case node.Notify:
		w.notifiers.Notify(a)
		w.snmp.Trap(&w.loop.Current().Global, keepalived.CheckTrap(&w.loop.Current().Global, a))
	case node.Publish:
		if w.cfg.Clustered() { // a dropped message is published again
			_ = w.cfg.Conn.Send(supervisor.Message{Kind: supervisor.KindState, Worker: w.cfg.Name,
				Topic: a.Topic, Data: a.Data})
		}
	case node.TellReached:
		if w.cfg.RunDir != "" {
			reach.Publish(w.reached, a.Services)
		}
	case node.WatchTrackers:
		ctx := w.trackers.Restart(w.loop)
		w.files.Shared = w.joined != ""
		w.files.Follow(ctx, w.loop, a.Files)
		if w.bfd != nil {
			w.bfd.Configure(a.BFDs)
		} else if len(a.BFDs) > 0 {
			go w.followBFD(ctx, a.BFDs)
		}
	case node.WatchAddresses:
		if ctx := w.addresses.Restart(w.loop); len(a.Addrs) > 0 {
			go rtnetlink.FollowAddresses(ctx, a.Addrs, func(p node.Present) { w.loop.Post(p) }, w.loop.ErrorSink())
		}
	case node.WatchUplinks:
		if ctx := w.uplinks.Restart(w.loop); len(a.To) > 0 {
			go rtnetlink.FollowUplinks(ctx, a.To, func(u node.Uplinks) { w.loop.Post(u) }, w.loop.ErrorSink())
		}
	default:
		w.report.SetCondition(fmt.Sprintf("action %T", a), node.Condition{Todo: "report this as a bug",
			Text: fmt.Sprintf("internal error: the checker worker ignored an unknown action (%T)", a)})
	}
}

// saveCheckpoint queues a checkpoint. Without it, the next worker would leave removed services in the
// kernel, and send clients to dead servers until their first check.
func (w *worker) saveCheckpoint() {
	if a := w.checkpoint; w.unsaved && w.cfg.RunDir != "" {
		w.table.Note(func() error { return checkpoint.SaveServices(w.cfg.RunDir, a) })
	}
	w.unsaved = false
}

// followBFD passes the session states that the vrrp worker publishes to the machine.
func (w *worker) followBFD(ctx context.Context, list []*config.BFD) {
	if w.cfg.RunDir == "" {
		return
	}
	var names []string
	for _, b := range list {
		names = append(names, b.Name)
	}
	bfd.Board(w.cfg.RunDir).Follow(ctx, names, func(name string, n int) {
		switch n {
		case bfd.Up:
			w.loop.Post(node.BFDSession{Name: name, Up: true, Why: "up"})
		case bfd.Down:
			w.loop.Post(node.BFDSession{Name: name, Why: "the session is down"})
		}
	}, w.loop.ErrorSink())
}

// Message turns a message from the cluster worker into inputs.
func (w *worker) Message(m supervisor.Message) {
	switch {
	case m.Kind == supervisor.KindOrders:
		w.loop.Do(func() {
			w.readDrain()
			w.loop.Step(w.serverOverrides())
		})
	case m.Kind == supervisor.KindState && m.Topic == pathcheck.Topic:
		w.loop.Post(pathcheck.Heard{Member: m.Member, Data: m.Data})
	case m.Kind == supervisor.KindState && stranded.Owns(m.Topic):
		w.releaser.Load().Hear(stranded.Heard{Member: m.Member, Topic: m.Topic, Data: m.Data})
	case m.Kind == supervisor.KindState:
		w.loop.Post(node.Published{Member: m.Member, Topic: m.Topic, Data: m.Data})
	case m.Kind == supervisor.KindCaught:
		w.postRouting(announce.Synced{ID: m.ID})
	case m.Kind == supervisor.KindMembers:
		w.loop.Post(node.Members{Self: m.Member, Names: m.Members})
		w.loop.Do(func() { w.tellMembers(m.Member, m.Members) })
	case m.Kind == supervisor.KindFlows && m.Flows != nil:
		w.loop.Post(*m.Flows)
	case m.Kind == supervisor.KindAsk && len(m.Question.Witness) == 0:
		w.loop.Post(*m.Question)
	}
}

// Input handles a result from a background goroutine.
func (w *worker) Input(v any) {
	switch v := v.(type) {
	case []probe.Answer:
		now := clock.Instant()
		for _, a := range v {
			w.machine.Step(now, node.ProbeResult{ID: node.ProbeID(a.ID), Took: a.Took, Result: a.Result})
			for _, id := range w.prober.twins.of(node.ProbeID(a.ID)) {
				w.machine.Step(now, node.ProbeResult{ID: id, Took: a.Took, Result: a.Result})
			}
		}
		w.loop.Flush()
	case addrSet:
		w.vips.here = v
		w.tellHeld()
		w.loop.StatusChanged()
		w.vipsChanged()
	case loop.Hello:
		w.sync.Greet()
		w.fitness.sent = nil
		w.tellFitness()
		w.tellHeld()
	case pathcheck.Event:
		w.stepPath(v)
	case surveyed:
		w.fitness.servers = v
		w.tellFitness()
	case supervisor.Flows:
		w.sync.Receive(v)
	case node.Programmed:
		w.sync.Programmed(v)
	case node.Expired:
		w.sync.Expired(v)
	case control.Question:
		if !v.ForChecker() || w.open.Load() >= maxOpen {
			return // a healthy cluster worker never does this
		}
		w.open.Add(1)
		w.answer(inquiry{v, func(a any, err error) { w.loop.Queries().Reply(v.ID, a, err); w.open.Add(-1) }})
	case inquiry:
		w.answer(v)
	}
}
