package checkworker

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/internal/rules/pathcheck"
	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/internal/checkpoint"
	"quorate/node/host/internal/conntable"
	"quorate/node/host/internal/gateway"
	"quorate/node/host/internal/nft"
	"quorate/node/host/internal/synprobe"
)

// dataPath drives a pathcheck.Machine.
type dataPath struct {
	machine  *pathcheck.Machine
	config   *config.Config // as the machine has it
	wakeAt   time.Duration
	firewall *nft.Changes
	examined bool            // the host checks have run
	asked    int             // the last pathcheck.Asked.ID
	waiting  map[int]inquiry // by that ID
}

// recoverPath loads the previous worker's pathcheck.Memory.
func (w *worker) recoverPath() {
	memory, err := checkpoint.RecoverPath(w.cfg.RunDir)
	if err != nil {
		w.cfg.Log.Warn("cannot load the routes and services that worked before the checker worker restarted", "error", err)
	}
	w.stepPath(memory)
}

func (w *worker) configurePath(c *config.Config) {
	w.path.config = c
	w.stepPath(pathcheck.Configure{Config: c, Member: w.cfg.Clustered()})
	w.tellHeld()
}

// tellHeld starts the machine, or updates its VIPs. It rests for as long as no cluster worker would read its results.
func (w *worker) tellHeld() {
	known := w.vips.here != nil || !w.vips.watched
	if known && w.loop.Observed() && w.path.config != nil {
		w.stepPath(pathcheck.Held{VIPs: w.vips.here})
	}
}

func (w *worker) tellMembers(self string, names []string) {
	w.stepPath(pathcheck.Members{Names: slices.DeleteFunc(slices.Clone(names), func(n string) bool { return n == self })})
}

func (w *worker) housekeepPath() {
	if w.path.firewall.Happened() {
		w.stepPath(pathcheck.FirewallChanged{})
	}
	if w.path.examined && conntable.ConntrackIsFull() {
		w.stepPath(pathcheck.TableFull{})
	}
	w.stepPath(pathcheck.Tick{})
}

func (w *worker) answerTests(q inquiry) {
	d := &w.path
	d.asked++
	d.waiting[d.asked] = q
	w.stepPath(pathcheck.Asked{ID: d.asked, Tests: q.Tests})
}

func (w *worker) stepPath(ev pathcheck.Event) {
	d := &w.path
	d.machine.Step(clock.Instant(), ev)
	for _, a := range d.machine.Ready() {
		w.actPath(a)
	}
	if at, wanted := d.machine.Deadline(); wanted && at != d.wakeAt {
		d.wakeAt = at
		time.AfterFunc(at-clock.Instant(), func() { w.loop.Post(pathcheck.Tick{}) })
	}
}

func (w *worker) actPath(a pathcheck.Action) {
	ctx, cfg := w.loop.Context(), w.path.config
	switch a := a.(type) {
	case pathcheck.SendProbe:
		go func() { w.loop.Post(sendProbe(cfg, a)) }()
	case pathcheck.Observe:
		go func() { w.loop.Post(w.observe(ctx, a)) }()
	case pathcheck.Watch:
		go w.watchClients(a)
	case pathcheck.Examine:
		go w.examineHost(ctx, cfg, a, !w.path.examined && w.cfg.Clustered())
		w.path.examined = true
	case pathcheck.TestPorts:
		go func() { w.loop.Post(w.testPorts(ctx, cfg, a)) }()
	case pathcheck.Answer:
		go w.path.waiting[a.ID].reply(a.Verdicts, nil)
		delete(w.path.waiting, a.ID)
	case pathcheck.Publish:
		w.Act(node.Publish{Topic: pathcheck.Topic, Data: a.Data})
	case pathcheck.Remember:
		if w.cfg.RunDir != "" {
			w.report.SetError("checkpoint of the data-path checks", checkpoint.SavePath(w.cfg.RunDir, a.Memory))
		}
	case pathcheck.Changed:
		w.tellFitness()
		w.loop.StatusChanged()
	}
}

func (w *worker) observe(ctx context.Context, a pathcheck.Observe) pathcheck.Observed {
	o, err := gateway.Observe(ctx, a)
	if err != nil {
		w.cfg.Log.Debug("cannot check the gateway", "error", err)
		return pathcheck.Observed{Observe: a}
	}
	return pathcheck.Observed{Observe: a, Observation: &o}
}

func (w *worker) watchClients(a pathcheck.Watch) {
	window, err := synprobe.Watch(a)
	w.loop.Do(func() {
		w.report.SetError("capture of client packets", err)
		w.stepPath(pathcheck.Watched{Window: window})
	})
}

func sendProbe(cfg *config.Config, a pathcheck.SendProbe) pathcheck.Result {
	r, err := synprobe.Run(a.Dev, a.Probe)
	if err != nil && !errors.Is(err, synprobe.ErrNoTarget) {
		r.Unsent = err.Error()
	}
	if r.Returned > 0 && isRealServer(cfg) { // the owner has chosen this host
		r.Accepted, r.Returned = r.Accepted+r.Returned, 0
	}
	return r
}

// isRealServer reports whether a virtual server has this host among its servers.
func isRealServer(c *config.Config) bool {
	own := map[netip.Addr]bool{}
	addrs, err := net.InterfaceAddrs()
	for _, a := range addrs {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			own[p.Addr()] = true
		}
	}
	return err != nil || slices.ContainsFunc(c.VirtualServers, func(v *config.VirtualServer) bool {
		return v.SorryServer != nil && own[v.SorryServer.Addr.V] ||
			slices.ContainsFunc(v.RealServers, func(r *config.RealServer) bool { return own[r.Addr.V] })
	})
}
