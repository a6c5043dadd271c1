package sim

import (
	"errors"
	"fmt"
	"slices"

	"quorate/sim/scenario"
	"quorate/sim/wire"
)

// backend does what scenarios say in the world of its session.
type backend struct{ *Session }

var _ interface {
	scenario.Backend
	scenario.Platform
	scenario.Baseline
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
	if s.w, err = New(opt); err != nil {
		s.w = nil
		return err
	}
	if s.wantFrames {
		s.w.Watch(s.sawFrame)
	}
	if s.Record != nil {
		p, err := wire.NewPcap(s.Record, s.w.Cards())
		if err != nil {
			return err
		}
		s.w.Capture(p)
	}
	return nil
}

func (b backend) Conf(c scenario.Conf) error {
	hosts, confs, err := b.rendered(c)
	if err != nil {
		return err
	}
	for i, h := range hosts {
		h.conf = confs[i]
	}
	b.w.judge.learn()
	for _, h := range hosts {
		switch {
		case h.proc != nil:
			h.reload()
		case h.on && !h.ran:
			h.start()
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
	b.w.Run(b.w.now + c.For)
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
	if h.proc.paused {
		return fmt.Errorf("%s is paused and would not see SIGTERM: resume or kill it", h.Name)
	}
	h.stop()
	return nil
}

func (b backend) Kill(hosts []string) error {
	return b.each(hosts, func(h *Host) error {
		if err := h.daemon(); err != nil {
			return err
		}
		h.kill()
		return nil
	})
}

func (b backend) Crash(hosts []string) error {
	return b.each(hosts, func(h *Host) error {
		if !h.on {
			return fmt.Errorf("%s has already crashed", h.Name)
		}
		h.crash()
		return nil
	})
}

func (b backend) Start(hosts []string) error { return b.each(hosts, start) }

func start(h *Host) error {
	if err := h.scheduled(); err != nil {
		return err
	}
	if h.on && (h.proc != nil || !h.director) {
		return fmt.Errorf("%s is already running", h.Name)
	}
	if !h.on {
		h.boot()
		h.w.judge.look()
	}
	if !h.director {
		return nil
	}
	if h.conf == nil && h.disk != nil {
		h.openStore() // which brings it one
		return nil
	}
	if h.conf == nil {
		return fmt.Errorf("%s has no configuration: install one with the \"conf\" verb", h.Name)
	}
	h.start()
	return nil
}

func (b backend) Restart(hosts []string) error {
	return b.each(hosts, func(h *Host) error {
		if err := stop(h); err != nil {
			return err
		}
		h.start()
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
	if h.proc.paused {
		return fmt.Errorf("%s is already paused", h.Name)
	}
	if c.For > 0 {
		p := h.proc
		b.w.after(c.For, func() {
			if h.proc == p && p.paused {
				h.resume()
			}
		})
	}
	h.pause()
	return nil
}

func (b backend) Resume(hosts []string) error {
	return b.each(hosts, func(h *Host) error {
		if err := h.daemon(); err != nil {
			return err
		}
		if !h.proc.paused {
			return fmt.Errorf("%s is not paused", h.Name)
		}
		h.resume()
		return nil
	})
}

func (b backend) Recover() error {
	for _, h := range b.w.hosts {
		h.thaw()
		h.scripts, h.tracked, h.ports = nil, nil, nil
		h.serverLife()
		if h.proc != nil {
			for _, ev := range h.trackerNews() {
				h.feed(ev)
			}
		}
		for _, n := range h.nics {
			h.setHalf(n, false, false)
			h.setNIC(n, true)
		}
		h.filtered, h.closed = false, false
		if h.proc != nil && h.proc.paused {
			h.resume()
		}
		if !h.on || h.proc == nil && h.conf != nil {
			if err := start(h); err != nil {
				return err
			}
		}
	}
	for _, h := range b.w.members {
		h.repair()
	}
	return nil
}

// Script sets what a vrrp_script returns.
func (b backend) Script(c scenario.Script) error {
	h, err := b.host(c.Node)
	if err != nil {
		return err
	}
	if !h.hasScript(c.Name) {
		return fmt.Errorf("%s has no vrrp_script %q in its configuration", h.Name, c.Name)
	}
	if h.scripts == nil {
		h.scripts = map[string]scriptState{}
	}
	h.scripts[c.Name] = scriptState{exit: c.Exit, flap: c.Flap, since: b.w.now}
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
		h.wall += c.Step
		h.tellClock()
	default:
		h.setDrift(c.PPM)
	}
	return nil
}
