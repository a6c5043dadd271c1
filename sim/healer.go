package sim

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"quorate/internal/rules/fitness"
	healing "quorate/internal/rules/heal"
	"quorate/internal/rules/pathcheck"
	"quorate/node"
	"quorate/node/directors"
	"quorate/sim/internal/sched"
)

// healer drives a member's heal.Machine, as its cluster worker does. Overrides reach all directors at once, see Move.
type healer struct {
	d       *daemon
	m       healing.Machine
	wake    sched.Alarm
	asking  map[*daemon]time.Duration // since when a request is open
	tests   int
	orderAt time.Duration // when its automatic failover was last in force
}

const (
	askTimeout = 10 * time.Second
	// lostAfter is how long a director keeps an automatic failover that no longer gives it the VIP.
	lostAfter = 7 * time.Second
)

func (d *daemon) healer() *healer {
	if d.proc.healer == nil {
		d.proc.healer = &healer{d: d, asking: map[*daemon]time.Duration{}}
	}
	return d.proc.healer
}

// tellFitness gives the elector the findings about real servers and about the path. Without surveyed, it does so only
// if the latter have changed.
func (d *daemon) tellFitness(surveyed bool) {
	all := fitness.Report{Instances: maps.Clone(d.proc.surveyed.Instances)}
	if p := d.paths(); p != nil {
		var own fitness.Report
		p.m.AddFacts(&own)
		surveyed = surveyed || !reflect.DeepEqual(own, p.facts)
		p.facts = own
		p.m.AddFacts(&all)
	}
	if surveyed {
		d.feed(node.Fitness{Report: all})
	}
}

func (h *healer) housekeep() {
	d, w := h.d, h.d.w
	at := slices.IndexFunc(w.orders, func(o node.VIPOrder) bool { return o.Node == d.Name && o.Kind() == node.OverrideHealing })
	applies := func(in node.InstanceStatus) bool { return in.Order != nil }
	if at < 0 || slices.ContainsFunc(d.proc.m.Status(), applies) {
		h.orderAt = w.Now()
	} else if w.Now()-h.orderAt > lostAfter {
		w.expire(w.orders[at])
	}
	h.look()
}

// report is the status of a running director.
func (h *healer) report() healing.Report {
	d := h.d
	now := time.Unix(0, int64(d.w.Now()+d.wall)).UTC()
	wall := func(mono time.Duration) time.Time {
		if mono == 0 {
			return time.Time{}
		}
		return now.Add(mono - d.k.Mono())
	}
	r := healing.Report{One: directors.One{Name: d.Name, Instances: d.proc.m.Status(), Trackers: d.proc.m.Trackers(),
		BGP: d.routing()}, Time: now}
	if p := d.paths(); p != nil {
		r.Generation, r.Probes, r.Conditions = max(d.generation, 1), p.m.Probes(), p.m.Conditions()
	}
	for k, in := range r.Instances {
		r.Instances[k].Since = wall(in.ChangedAt)
	}
	for k, p := range r.Probes {
		r.Probes[k].Time = wall(p.At)
	}
	for k, c := range r.Conditions {
		r.Conditions[k].Since, r.Conditions[k].Last = wall(c.SinceAt), wall(c.LastAt)
	}
	r.Conditions = append(r.Conditions, h.m.Conditions()...)
	return r
}

func (h *healer) step(ev healing.Event) {
	h.m.Step(h.d.k.Mono(), ev)
	h.look()
}

func (h *healer) look() {
	d := h.d
	h.m.Step(d.k.Mono(), healing.Look{Own: h.report(), Members: d.otherMembers(), Orders: d.w.orders})
	for _, a := range h.m.Ready() {
		h.act(a)
	}
	d.setAlarm(&h.wake, h.m.Deadline, func() {
		if d.works() && d.proc.healer == h { // otherwise housekeeping follows
			h.look()
		}
	})
}

func (h *healer) act(a healing.Action) {
	d := h.d
	switch a := a.(type) {
	case healing.Ask:
		for _, o := range d.w.members {
			h.ask(o)
		}
	case healing.Raise:
		for _, o := range d.w.members {
			d.message(o, func() { o.healer().step(healing.Alarm{}) })
		}
	case healing.Test:
		h.test(a.List)
	case healing.Write:
		d.whenRunning(messageDelay, func() { h.write(a) })
	case healing.Repair:
		d.feed(a.Misdelivered)
	}
}

func (h *healer) ask(o *daemon) {
	d, asked := h.d, h.d.k.Mono()
	if since, open := h.asking[o]; open && asked-since < askTimeout {
		return
	}
	h.asking[o] = asked
	d.message(o, func() {
		r := o.healer().report()
		o.message(d, func() {
			if d.proc.healer == h && h.asking[o] == asked {
				delete(h.asking, o)
				h.step(healing.Heard{Report: r, AskedAt: asked})
			}
		})
	})
}

func (h *healer) test(list []fitness.Test) {
	h.tests++
	id, answered := h.tests, false
	answer := func(verdicts []fitness.Verdict) {
		if !answered {
			answered = true
			h.step(healing.Tested{Verdicts: verdicts})
		}
	}
	h.d.whenRunning(2*askTimeout, func() { answer(nil) }) // the checker worker may end meanwhile
	if p := h.d.paths(); p != nil {
		p.answers[id] = answer
		p.post(0, pathcheck.Asked{ID: id, Tests: list})
	}
}

// write is the store's compare-and-swap.
func (h *healer) write(a healing.Write) {
	d, w := h.d, h.d.w
	stores := d.storeRuns() && d.store.Replica.Status().HasQuorum
	if !stores && !a.Urgent || !slices.EqualFunc(w.orders, a.Old, node.VIPOrder.Same) {
		return
	}
	for _, o := range a.New {
		if slices.ContainsFunc(a.Old, o.Same) {
			continue
		}
		w.note(d.Name, EventStore, fmt.Sprintf("automatic failover of %s from %s: %s", o.Instance, o.Replaces, o.Why))
		w.saw("automatic failover")
		w.healed(o)
		if !o.Until.IsZero() {
			w.after(o.Until.Sub(o.Time), func() { w.expire(o) })
		}
	}
	w.setOrders(a.New)
}

// needlessAfter is for how long clients must have been served without a failure to make an automatic failover needless.
// It exceeds the age that package heal allows its evidence.
const needlessAfter = 12 * time.Second

// healed records an automatic failover, and judges it by the clients of the instance.
func (w *World) healed(o node.VIPOrder) {
	w.healings = append(w.healings, healed{w.Now(), o})
	status := w.Host(o.Node).Status()
	in := status[slices.IndexFunc(status, func(in node.InstanceStatus) bool { return in.Name == o.Instance })]
	served := false
	for _, h := range w.hosts {
		for _, l := range h.loads {
			if l.port == 0 || !slices.Contains(in.VIPs, l.vip.String()) {
				continue
			}
			if !l.isServedFor(needlessAfter) {
				return
			}
			served = true
		}
	}
	if served && o.Until.IsZero() {
		w.check.NeedlessFailover(o.Instance, o.Replaces)
	}
}

// healed is an automatic failover, or the return from one.
type healed struct {
	at time.Duration
	node.VIPOrder
}
