package sim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"quorate/config"
	"quorate/node"
	"quorate/node/directors"
	"quorate/sim/internal/kernel"
	"quorate/sim/scenario"
)

// backend does what scenarios say in the world of its session.
type backend struct{ *Session }

var _ interface {
	scenario.Backend
	scenario.Platform
	scenario.Baseline
	scenario.Routing
} = backend{}

// World makes the world that a session plays in.
func (b backend) World(c scenario.World) error {
	s := b.Session
	if s.w != nil {
		return errors.New("a scenario can have only one \"world\" line")
	}
	opt, err := OptionsOf(c, s.Programs)
	if err != nil {
		return err
	}
	opt.NewMachine = s.NewMachine
	if s.Seed != nil {
		opt.Seed = *s.Seed
	}
	w, err := New(opt)
	if err != nil {
		return err
	}
	s.w = w
	if s.wantFrames {
		s.w.Watch(s.sawFrame)
	}
	if s.Record != nil {
		return w.captureTo(s.Record)
	}
	return nil
}

func (b backend) Conf(c scenario.Conf) error {
	hosts, confs, err := b.rendered(c)
	if err != nil {
		return err
	}
	for i, h := range hosts {
		h.d.conf = confs[i]
	}
	b.w.check.Configured()
	for _, h := range hosts {
		switch {
		case h.d.proc != nil:
			h.d.reload()
		case h.k.On() && !h.d.ran:
			h.d.start()
		}
	}
	return nil
}

func (b backend) Load(c scenario.Load) error {
	h, err := b.host(c.Client)
	if err != nil {
		return err
	}
	if h.director || h.server {
		return fmt.Errorf("%s is a %s: expected a client", h.Name, map[bool]string{true: "real server",
			false: "director"}[h.server])
	}
	if slices.ContainsFunc(h.loads, func(l *load) bool { return l.vip == c.VIP && l.port == c.Port }) {
		return fmt.Errorf("%s is already sending requests to %v", h.Name, c.VIP)
	}
	h.startLoad(c.VIP, c.Port, c.Every, c.Keep)
	return nil
}

func (b backend) Run(c scenario.Run) error {
	b.w.Run(b.w.Now() + c.For)
	return nil
}

// each does something to hosts one after the other.
func (b backend) each(names []string, do func(*Host) error) error {
	hosts, err := b.hosts(names)
	if err != nil {
		return err
	}
	for _, h := range hosts {
		if err := do(h); err != nil {
			return err
		}
	}
	return nil
}

func (b backend) Stop(hosts []string) error { return b.each(hosts, stop) }

func stop(h *Host) error {
	if err := h.daemon(); err != nil {
		return err
	}
	if h.d.proc.paused {
		return fmt.Errorf("the daemon on %s is paused and cannot handle SIGTERM: use \"resume\" or \"kill\"", h.Name)
	}
	h.d.stop()
	return nil
}

func (b backend) Kill(hosts []string) error {
	return b.each(hosts, func(h *Host) error {
		if err := h.daemon(); err != nil {
			return err
		}
		h.d.kill()
		return nil
	})
}

func (b backend) Crash(hosts []string) error {
	return b.each(hosts, func(h *Host) error {
		if !h.k.On() {
			return fmt.Errorf("%s has already crashed", h.Name)
		}
		h.crash()
		return nil
	})
}

func (b backend) Start(hosts []string) error { return b.each(hosts, start) }

// Respawn starts daemons on probation, for as long as the real supervisor does.
func (b backend) Respawn(nodes []string) error {
	return b.each(nodes, func(h *Host) error {
		h.d.probation = time.Minute
		defer func() { h.d.probation = 0 }()
		return start(h)
	})
}

func start(h *Host) error {
	if err := h.scheduled(); err != nil {
		return err
	}
	if h.k.On() && (h.d.proc != nil || !h.director) {
		return fmt.Errorf("%s is already running", h.Name)
	}
	if !h.k.On() {
		h.boot()
	}
	if !h.director {
		return nil
	}
	if h.d.conf == nil && h.d.disk != nil {
		h.d.openStore() // which brings it one
		return nil
	}
	if h.d.conf == nil {
		return fmt.Errorf("%s has no configuration: install one with the \"conf\" verb", h.Name)
	}
	h.d.start()
	return nil
}

func (b backend) Restart(hosts []string) error {
	return b.each(hosts, func(h *Host) error {
		if err := stop(h); err != nil {
			return err
		}
		h.d.start()
		return nil
	})
}

func (b backend) Pause(c scenario.Pause) error {
	h, err := b.host(c.Node)
	if err == nil {
		err = h.daemon()
	}
	if err != nil {
		return err
	}
	if h.d.proc.paused {
		return fmt.Errorf("%s is already paused", h.Name)
	}
	if c.For > 0 {
		p := h.d.proc
		b.w.after(c.For, func() {
			if h.d.proc == p && p.paused {
				h.d.resume()
			}
		})
	}
	h.d.pause()
	return nil
}

func (b backend) Resume(hosts []string) error {
	return b.each(hosts, func(h *Host) error {
		if err := h.daemon(); err != nil {
			return err
		}
		if !h.d.proc.paused {
			return fmt.Errorf("%s is not paused", h.Name)
		}
		h.d.resume()
		return nil
	})
}

func (b backend) Recover() error {
	for _, h := range b.w.hosts {
		h.thaw()
		h.d.scripts, h.d.tracked, h.d.bgp.fault = nil, nil, bgpFault{}
		h.k.SetServing(0, kernel.ServerUp, 0)
		h.recordFaults()
		h.d.tellTrackers()
		for _, n := range h.k.NICs() {
			h.k.SetOneWay(n, false, false)
			h.setCarrier(n, true)
		}
		h.k.SetFilter(false, false)
		if h.d.proc != nil && h.d.proc.paused {
			h.d.resume()
		}
		if !h.k.On() || h.d.proc == nil && h.d.conf != nil {
			if err := start(h); err != nil {
				return err
			}
		}
	}
	for _, d := range b.w.members {
		d.repair()
	}
	return nil
}

// Script sets what a vrrp_script returns.
func (b backend) Script(c scenario.Script) error {
	h, err := b.host(c.Node)
	if err != nil {
		return err
	}
	if !h.d.hasScript(c.Name) {
		return fmt.Errorf("%s has no vrrp_script %q in its configuration", h.Name, c.Name)
	}
	if h.d.scripts == nil {
		h.d.scripts = map[string]scriptState{}
	}
	h.d.scripts[c.Name] = scriptState{exit: c.Exit, flap: c.Flap, since: b.w.Now()}
	return nil
}

// Clock lets a clock run fast or slow, or sets the wall clock. Adverts must not care for the
// latter, which is what a scenario that steps it shows.
func (b backend) Clock(c scenario.Clock) error {
	h, err := b.host(c.Host)
	switch {
	case err != nil:
		return err
	case c.Step != 0:
		h.d.wall += c.Step
		h.d.tellClock()
	default:
		h.k.SetDrift(c.PPM)
		h.d.clockChanged()
	}
	return nil
}

// HostPause pauses machines, all at the same instant.
func (b backend) HostPause(c scenario.HostPause) error {
	return b.each(c.Hosts, func(h *Host) error {
		if err := h.running(); err != nil {
			return err
		}
		h.freeze(c.For, c.StopClock)
		return nil
	})
}

// Track sets what a track_file has or how many processes of a vrrp_track_process run.
func (b backend) Track(c scenario.Track) error {
	h, err := b.host(c.Node)
	if err != nil {
		return err
	}
	block, n := "track_file", c.Number
	known := h.d.conf != nil && slices.ContainsFunc(h.d.conf.TrackFiles,
		func(f *config.TrackFile) bool { return f.Name == c.Name })
	if c.Count >= 0 {
		block, n = "vrrp_track_process", c.Count
		known = h.d.conf != nil && slices.ContainsFunc(h.d.conf.TrackProcesses,
			func(p *config.TrackProcess) bool { return p.Name == c.Name })
	}
	if !known {
		return fmt.Errorf("%s has no %s %q in its configuration", h.Name, block, c.Name)
	}
	if h.d.tracked == nil {
		h.d.tracked = map[string]int{}
	}
	h.d.tracked[block+" "+c.Name] = n
	h.d.tellTrackers()
	return nil
}

// Server sets what a real server's program does with connections.
func (b backend) Server(c scenario.Server) error {
	h, err := b.host(c.Name)
	if err != nil {
		return err
	}
	if !h.server {
		return fmt.Errorf("%s is not a real server: expected a name listed in real= on the \"world\" "+
			"line", h.Name)
	}
	state := map[string]kernel.ServerState{"up": kernel.ServerUp, "down": kernel.ServerDown, "hang": kernel.ServerHang,
		"refuse": kernel.ServerRefuse}[c.State]
	h.k.SetServing(c.Port, state, c.Flap)
	h.recordFaults()
	return nil
}

// Move gives the order that clusterctl drain and failover give. All directors know it at once: how
// it gets to them is the store's part.
func (b backend) Move(c scenario.Move) error {
	w := b.w
	d := directors.All{Orders: w.orders}
	for _, h := range w.hosts {
		if !h.d.ours {
			continue
		}
		x := directors.One{Name: h.Name}
		if h.d.proc != nil && !h.d.proc.paused {
			x.Instances, x.Trackers, x.BGP = h.d.proc.m.Status(), h.d.proc.m.Trackers(), h.d.routing()
		}
		d.List = append(d.List, x)
	}
	o := node.VIPOrder{Node: c.Node, By: "operator", Time: time.Unix(0, int64(w.Now())).UTC()}
	var next []node.VIPOrder
	var err error
	switch {
	case c.Instance != "" && c.Undo:
		next, w.forecast, err = d.Failback(c.Instance)
	case c.Instance != "":
		next, w.forecast, err = d.Failover(c.Instance, o)
	case c.Undo:
		next, w.forecast, err = d.Undrain(c.Node)
	default:
		next, w.forecast, err = d.Drain(o, false)
	}
	var no *directors.Refusal
	if errors.As(err, &no) {
		if c.Try {
			return nil
		}
		if no.Todo == "" {
			return no
		}
		return fmt.Errorf("%s (%s)", no.Why, no.Todo)
	}
	for _, o := range next {
		if !o.Until.IsZero() {
			w.after(time.Duration(o.Until.UnixNano())-w.Now(), func() { w.expire(o) })
		}
	}
	w.setOrders(next)
	return nil
}

// expire ends an override at its time.
func (w *World) expire(o node.VIPOrder) {
	if slices.ContainsFunc(w.orders, o.Same) {
		w.setOrders(slices.DeleteFunc(slices.Clone(w.orders), o.Same))
	}
}

func (w *World) setOrders(list []node.VIPOrder) {
	w.orders = list
	for _, h := range w.hosts {
		if h.d.ours {
			h.d.feed(w.ordersFor(h.d))
			h.d.tellDrain()
		}
	}
}

// ordersFor are those about one director, which are on its disk.
func (w *World) ordersFor(d *daemon) node.VIPOrders {
	return node.VIPOrders{List: slices.DeleteFunc(slices.Clone(w.orders),
		func(o node.VIPOrder) bool { return o.Node != d.Name })}
}
