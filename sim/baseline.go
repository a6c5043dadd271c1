package sim

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/config"
	"quorate/sim/scenario"
	"quorate/sim/wire"
)

// A baseline is a replay of a scenario with keepalived on every director. This file plays baselines
// and variants; neverworse.go compares them.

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
				w.Run(w.now + jitter(dice, args.For, len(w.faults) == 0))
				continue
			}
		}
		w.noteFault(step)
		if _, err := step.Do(b); err != nil {
			return nil, fmt.Errorf("replay of %q: %w", step.Text, err)
		}
	}
	w.Run(w.now + r.settle)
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
			h.conf = a.conf
			w.judge.learn()
			if h.proc != nil {
				h.reload()
			} else {
				h.start()
			}
		})
	}
}

// loaded reports whether a client has started to send requests.
func (w *World) loaded() bool {
	return slices.ContainsFunc(w.hosts, func(h *Host) bool { return len(h.loads) > 0 })
}

// observedFault is a fault that happened while clients were watching.
type observedFault struct {
	scenario.Step
	at time.Duration
	// adverts is when each master had sent its latest advert.
	adverts []lastAdvert
	// servers is which director had last answered each client's echo requests.
	servers []lastServer
}

// master reports whether a director was sending adverts when the fault happened.
func (f observedFault) master(director string) bool {
	return slices.ContainsFunc(f.adverts, func(a lastAdvert) bool { return a.host == director })
}

// metAdvert reports whether the fault came so soon after an advert that the other world may not have
// sent that advert yet.
func (f observedFault) metAdvert() bool {
	return slices.ContainsFunc(f.adverts, func(a lastAdvert) bool { return f.at-a.at < time.Millisecond })
}

type lastServer struct {
	vip      netip.Addr
	director string
}

type lastAdvert struct {
	host string
	vrid uint8
	ipv6 bool
	at   time.Duration
}

// noteFault records a step that is about to be played, if it is a fault that clients can observe.
func (w *World) noteFault(step scenario.Step) {
	if !step.Fault || !w.loaded() {
		return
	}
	f := observedFault{Step: step, at: w.now}
	for _, h := range w.hosts {
		for _, l := range h.loads {
			if l.port == 0 {
				f.servers = append(f.servers, lastServer{l.vip, l.server})
			}
		}
		for _, s := range h.adverts {
			if s.active {
				f.adverts = append(f.adverts, lastAdvert{h.Name, s.vrid, s.ipv6, s.last})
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
	var text strings.Builder
	for _, e := range w.journal {
		if e.Shown() {
			text.WriteString(e.String() + "\n")
		}
	}
	return text.String(), nil
}
