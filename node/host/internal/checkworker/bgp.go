package checkworker

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"os/signal"
	"slices"
	"time"

	"quorate/config"
	"quorate/node"
	"quorate/node/announce"
	"quorate/node/host/bfd"
	"quorate/node/host/clock"
	"quorate/node/host/frame"
	"quorate/node/host/internal/loop"
	"quorate/node/host/internal/routing"
	"quorate/node/host/internal/verdicts"
	"quorate/node/host/supervisor"
)

// withdrawDelay is how long a stopping director keeps forwarding after it has withdrawn its routes.
const withdrawDelay = 500 * time.Millisecond

// bgp is the host side of the machine's announce.Announcer.
type bgp struct {
	cfg      *config.BGP
	vips     map[netip.Addr]bool // of all instances
	left     routing.Checkpoint
	driver   *routing.Driver // nil until it is needed
	last     announce.Apply
	sessions routing.Sessions
	reported []announce.Session // to the machine

	watchers loop.Task
	stopping bool
}

func (w *worker) postRouting(ev announce.Event) { w.loop.Post(node.RoutingEvent{Event: ev}) }

// recoverRoutes continues the announcements of a worker that has just ended. After a restart of clusterd,
// the director may have missed connections, so it only cleans up.
func (w *worker) recoverRoutes() {
	left, err := routing.Load(w.cfg.RunDir)
	if err != nil {
		w.cfg.Log.Warn("cannot load the list of VIPs that were announced before the "+
			"checker worker restarted", "error", err)
	}
	if w.bgp.left = left; len(left.Routes)+len(left.Kernel) == 0 {
		return
	}
	if supervisor.Inherits() == supervisor.InheritNothing {
		left.Routes = nil
	}
	w.machine.Step(clock.Instant(), node.RoutingEvent{Event: announce.Recover{Routes: left.Routes}})
}

func (w *worker) configureBGP(c *config.Config) {
	b := &w.bgp
	if b.cfg == nil && c.Cluster.BGP == nil {
		return
	}
	b.cfg, b.vips = c.Cluster.BGP, *frame.VirtualAddresses(c)
	b.sessions.Configure(clock.Instant(), b.cfg)
	b.reported = nil
	w.readDrain()
	if w.bfd != nil {
		w.bfd.ConfigureBGP(b.cfg)
	}
	ctx := b.watchers.Restart(w.loop)
	if w.cfg.RunDir != "" {
		go bfd.FollowBGP(ctx, w.cfg.RunDir, b.cfg, func(neighbor netip.Addr, state string) {
			w.loop.Do(func() { b.sessions.SetBFD(neighbor, state) })
		}, w.loop.ErrorSink())
	}
	if w.cfg.RunDir != "" && len(c.Cluster.RouteTracks()) > 0 {
		go verdicts.Follow(ctx, w.cfg.RunDir, func(list []announce.Verdict) {
			w.postRouting(announce.Verdicts{List: list})
		}, w.loop.ErrorSink())
	} else { // they would be outdated if a later configuration tracked the same scripts
		w.machine.Step(clock.Instant(), node.RoutingEvent{Event: announce.Verdicts{}})
	}
}

// readDrain tells the machine whether this director is drained. The caller flushes the actions.
func (w *worker) readDrain() {
	if w.bgp.cfg == nil {
		return
	}
	list, err := w.cfg.Generations.VIPOrders()
	local, localErr := w.cfg.Generations.LocalOverrides()
	err = errors.Join(err, localErr)
	if w.report.SetError("drain of BGP routes", err); err == nil {
		on := slices.ContainsFunc(local.VIPOrders(list),
			func(o node.VIPOrder) bool { return o.Node == w.cfg.Node && o.Drains() })
		w.machine.Step(clock.Instant(), node.RoutingEvent{Event: announce.Drain{On: on}})
	}
}

func (w *worker) actRouting(a announce.Action) {
	switch a := a.(type) {
	case announce.Apply:
		w.bgp.last = a
		w.applyRoutes()
		w.loop.StatusChanged()
		if w.bgp.stopping { // before the services go: the host itself would reset their connections
			w.closeRoutes()
		}
	case announce.AwaitSync:
		if w.cfg.Clustered() {
			_ = w.cfg.Conn.Send(supervisor.Message{Kind: supervisor.KindCaught, Worker: w.cfg.Name, ID: a.ID})
		} else {
			go w.postRouting(announce.Synced(a))
		}
	case announce.CountPackets:
		w.table.CountPackets()
	}
}

func (w *worker) applyRoutes() {
	b := &w.bgp
	if b.driver == nil {
		b.driver = routing.Start(routing.Config{Node: w.cfg.Node, RunDir: w.cfg.RunDir, Speaker: w.cfg.Speaker,
			Post: w.postRouting, SetError: w.loop.ErrorSink()}, b.left)
	}
	b.driver.Apply(b.cfg, b.vips, b.last)
}

func (w *worker) closeRoutes() {
	if b := &w.bgp; b.driver != nil {
		b.left, b.driver = b.driver.Close(), nil
	}
}

// listenToSpeaker receives the bgp worker's messages. That worker faces the network, so it is trusted with
// nothing but the state of its sessions.
func (w *worker) listenToSpeaker(ctx context.Context) {
	w.cfg.Speaker.Drain()
	for {
		switch m, err := w.cfg.Speaker.Recv(ctx); {
		case err != nil:
			return
		case m.Kind == supervisor.KindSessions && m.BGP != nil:
			w.loop.Do(func() { w.heardSessions(m.BGP.Sessions) })
		case m.Kind == supervisor.KindEntry && m.Entry != nil && m.Entry.Event == node.EventWorkerDied:
			e := node.Entry{Event: node.EventWorkerDied, Instance: "bgp", Detail: m.Entry.Detail, Warn: true}
			w.loop.Do(func() { w.report.Event(e) })
		}
	}
}

// awaitStop records the stop of clusterd as the reason why the sessions end.
func (w *worker) awaitStop(ctx context.Context) {
	notice := make(chan os.Signal, 1)
	signal.Notify(notice, supervisor.SignalStopping)
	defer signal.Stop(notice)
	select {
	case <-ctx.Done():
	case <-notice:
		w.loop.Do(func() { w.sessionsChanged(w.bgp.sessions.Stop()) })
	}
}

func (w *worker) heardSessions(list []announce.Session) {
	if w.bgp.cfg == nil || len(w.bgp.cfg.Neighbors) == 0 { // an empty plan ends the bgp worker
		_ = w.cfg.Speaker.Send(supervisor.Message{Kind: supervisor.KindPlan, Plan: &announce.Plan{}})
		return
	}
	w.sessionsChanged(w.bgp.sessions.Hear(clock.Instant(), list))
}

func (w *worker) sessionsChanged(entries []node.Entry) {
	for _, e := range entries {
		w.report.Event(e)
	}
	if list := w.bgp.sessions.List(); !slices.Equal(list, w.bgp.reported) {
		w.bgp.reported = list
		w.loop.Step(node.RoutingEvent{Event: announce.Sessions{List: list}})
		w.loop.StatusChanged()
	}
}

func (w *worker) housekeepBGP() {
	if b := &w.bgp; b.cfg != nil {
		w.loop.Drain() // after a stall of this worker, the reports are still queued
		w.sessionsChanged(b.sessions.Tick(clock.Instant()))
		w.applyRoutes()
	}
}

// withdrawRoutes gives the routers time to move the traffic before the services are removed.
func (w *worker) withdrawRoutes() {
	announced := len(w.bgp.last.Routes) > 0
	if w.loop.Step(node.RoutingEvent{Event: announce.Stop{}}); announced {
		time.Sleep(withdrawDelay)
	}
	w.bgp.stopping = true
}
