package sim

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorate/config"
	"quorate/sim/internal/invariant"
	"quorate/sim/internal/kernel"
	"quorate/sim/internal/neverworse"
	"quorate/sim/scenario"
	"quorate/sim/wire"
)

// A baseline is a replay of a scenario with keepalived on every director. This file plays baselines
// and variants; package neverworse compares them.

// activation is the instant at which a director loaded a pushed configuration.
type activation struct {
	at   time.Duration
	host string
	conf *config.Config
}

// replay says how to play the steps of a session again.
type replay struct {
	steps []scenario.Step
	// variant, if not 0, selects another seed and moves the faults against the advert timers.
	variant int
	// settle is how long the world runs on after the last step.
	settle time.Duration
}

// pair plays the steps with the scenario's own programs, then with keepalived.
func (r replay) pair(s *Session) (ours, plain *World, err error) {
	if ours, err = r.play(s.w.opt, nil); err != nil {
		return nil, nil, err
	}
	plain, err = r.baseline(ours)
	return ours, plain, err
}

// baseline plays the steps with keepalived on every director. keepalived has no store, so each
// director loads a pushed file at the instant at which it did in the original. That also gives both
// worlds the same advert phases.
func (r replay) baseline(original *World) (*World, error) {
	opt := original.opt
	opt.Programs, opt.NewMachine = map[string]string{}, nil
	for _, name := range opt.Nodes {
		opt.Programs[name] = Keepalived
	}
	return r.play(opt, original)
}

// play replays the steps in a new world. original is nil unless the world is its baseline.
func (r replay) play(opt Options, original *World) (*World, error) {
	dice := wire.NewStream(uint64(r.variant), "variant")
	if r.variant > 0 && original == nil {
		opt.Seed += uint64(r.variant) << 32
	}
	w, err := New(opt)
	if err != nil {
		return nil, err
	}
	if original != nil {
		w.activateAsIn(original)
	}
	b := backend{&Session{w: w}}
	for i, step := range r.steps {
		switch args := step.Args.(type) {
		case scenario.World, scenario.Show, scenario.Pcap:
			continue
		case scenario.Push, scenario.Put, scenario.Disk:
			if original != nil {
				continue
			}
		case scenario.Move:
			return nil, scenario.Cannot("keepalived has no equivalent of %q", step.Text)
		case scenario.Run:
			if r.variant > 0 && i+1 < len(r.steps) && r.steps[i+1].Fault && w.loaded() {
				w.Run(w.Now() + jitter(dice, args.For, len(w.faults) == 0))
				continue
			}
		}
		w.noteFault(step)
		if _, err := step.Do(b); err != nil {
			return nil, fmt.Errorf("replay of %q: %w", step.Text, err)
		}
	}
	w.Run(w.Now() + r.settle)
	return w, nil
}

// jitter changes the wait before a fault by up to one default advert interval. Short waits between
// two faults stay short, so that overlapping faults still overlap.
func jitter(dice *wire.Stream, wait time.Duration, first bool) time.Duration {
	r := wire.Range{Min: wait, Max: wait + time.Second}
	if !first {
		half := min(wait, time.Second) / 2
		r = wire.Range{Min: wait - half, Max: wait + half}
	}
	return dice.Between(r).Truncate(time.Millisecond)
}

func (w *World) activateAsIn(original *World) {
	for _, a := range original.activations {
		w.after(a.at, func() {
			h := w.Host(a.host)
			h.d.conf = a.conf
			w.check.Configured()
			if h.d.proc != nil {
				h.d.reload()
			} else {
				h.d.start()
			}
		})
	}
}

// loaded reports whether a client has started to send requests.
func (w *World) loaded() bool {
	return slices.ContainsFunc(w.hosts, func(h *Host) bool { return len(h.loads) > 0 })
}

// noteFault records a step that is about to be played, if it is a fault that clients can observe.
func (w *World) noteFault(step scenario.Step) {
	if !step.Fault || !w.loaded() {
		return
	}
	f := neverworse.Fault{Step: step, At: w.Now()}
	for _, h := range w.hosts {
		for _, l := range h.loads {
			if l.port == 0 {
				f.Servers = append(f.Servers, neverworse.Server{VIP: l.vip, Director: l.server})
			}
		}
		for _, s := range h.d.adverts {
			if s.active {
				f.Adverts = append(f.Adverts, neverworse.Advert{Host: h.Name, VRID: s.vrid, IPv6: s.ipv6, At: s.last})
			}
		}
	}
	w.faults = append(w.faults, f)
}

// showBaseline prints the time line of the baseline.
func (b backend) showBaseline() (string, error) {
	w, err := replay{steps: b.steps}.baseline(b.w)
	if err != nil {
		return "", err
	}
	return formatEvents(w.Journal()), nil
}

// observe records the conditions of all loads, so that a fault between two requests is not missed.
func (w *World) observe() {
	for _, h := range w.hosts {
		for _, l := range h.loads {
			l.observe()
		}
	}
}

// observe records the load's conditions if they have changed.
func (l *load) observe() {
	var was neverworse.Conditions
	if n := len(l.met); n > 0 {
		was = l.met[n-1]
	}
	w := l.h.w
	now := neverworse.Conditions{From: was.From, Target: was.Target, Disturbed: w.syncImpaired()}
	for i := range l.h.k.Segments() {
		if e := l.h.k.Neighbour(i, l.vip); e.Valid {
			now.Target = w.net.HostOf(e.MAC)
		}
	}
	if h := w.Host(now.Target); h != nil {
		now.Stranded = h.k.On() && slices.ContainsFunc(h.k.NICs(), func(n *kernel.NIC) bool {
			return n.Has(l.vip) && (h.k.Frozen() || !invariant.Connected(h.d.view, l.h.d.view, n.Segment))
		})
	}
	now.NoDaemon = !slices.ContainsFunc(w.hosts, func(h *Host) bool { return h.director && h.d.works() })
	owners := 0
	for _, h := range w.hosts {
		if h.d.works() && h.k.Local(l.vip) {
			owners++
		}
	}
	if now.TwoOwners = owners > 1; now != was {
		now.From = w.Now()
		l.met = append(l.met, now)
	}
}

func (w *World) syncImpaired() bool {
	for _, a := range w.hosts {
		if !a.director {
			continue
		}
		if !a.d.works() || a.k.Frozen() || !a.k.HasAddrs(0) {
			return true
		}
		for _, b := range w.hosts {
			if b.director && a != b && (!a.k.Linked(b.k.View) || a.k.Lossy(b.k.View, 0, wire.ClassRaft)) {
				return true
			}
		}
	}
	return false
}

// record describes the run so far for package neverworse.
func (w *World) record() *neverworse.Run {
	r := &neverworse.Run{Journal: w.Journal(), Conditions: w.history.Conditions(), Faults: w.faults,
		Configs: map[string]*config.Config{}}
	for _, a := range w.activations {
		r.Pushed = append(r.Pushed, a.conf)
	}
	for _, h := range w.hosts {
		if h.d.conf != nil {
			r.Configs[h.Name] = h.d.conf
		}
		for _, l := range h.loads {
			r.Loads = append(r.Loads, &neverworse.Load{Client: h.Name, VIP: l.vip, Every: l.every, Ping: l.port == 0,
				LongLived: l.held != nil, Unserved: l.unserved, Overdue: l.overdue(), Moves: l.moves, Broken: l.broken,
				Met: l.met, Outages: l.outages(), Fallbacks: l.fallbacks, End: w.Now()})
		}
	}
	return r
}

// ExpectNeverWorse compares the run so far with its baseline.
func (b backend) ExpectNeverWorse(scenario.NeverWorse) (string, error) {
	if len(b.w.faults) == 0 {
		return "", errors.New("nothing to compare: the scenario needs a \"load\" line followed by a fault")
	}
	plain, err := replay{steps: b.steps}.baseline(b.w)
	if err != nil {
		return "", err
	}
	res, err := neverworse.Compare(b.w.record(), plain.record(),
		func(variant int, settle time.Duration) (*neverworse.Run, *neverworse.Run, error) {
			ours, plain, err := replay{b.steps, variant, settle}.pair(b.Session)
			if err != nil {
				return nil, nil, err
			}
			return ours.record(), plain.record(), nil
		})
	result := "same as plain VRRP"
	switch {
	case err != nil:
		return "", err
	case len(res.Excused) > 0:
		for _, r := range res.Excused {
			b.compared = append(b.compared, "worse than plain VRRP, but this is a documented exception: "+
				r)
		}
		return "ok: no worse than plain VRRP, apart from these documented exceptions: " +
			strings.Join(res.Excused, "; ") + "\n", nil
	case res.Better:
		result = "better than plain VRRP"
	}
	b.compared = append(b.compared, result)
	return "ok: " + result + "\n", nil
}
