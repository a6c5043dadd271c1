package sim

import (
	"net/netip"
	"slices"
	"time"

	"quorate/internal/rules/fitness"
	healing "quorate/internal/rules/heal"
	"quorate/internal/rules/pathcheck"
	"quorate/node"
	"quorate/node/directors"
)

// Gray faults. Those of the link have the names of package fitness.
const (
	grayFirewall = "service-filter" // found by the host checks
	grayACL      = "acl"            // on the switch port, where only probes find it
	grayNoServer = "no-server"      // the program on the director has ended
)

var (
	grayService = netip.MustParseAddrPort("10.0.0.100:80")
	grayRoute   = pathcheck.Route{Dev: "eth0", Gateway: netip.MustParseAddr("10.0.0.254")}
)

// grayHost drives the machines that find and heal gray faults, beside a simulated director's elector. Their pings,
// probes and status requests are not frames: each result is drawn from the faults of that moment.
type grayHost struct {
	*daemon
	r      *grayRun
	faults map[string]int // how many times each is injected
	skew   time.Duration

	gateway   pathcheck.Gateway
	lookedAt  time.Duration
	looking   bool
	tracker   pathcheck.Tracker
	probeAt   time.Duration
	finding   node.Condition // of the host checks
	examineAt time.Duration
	holds     bool

	machine healing.Machine
	wakeAt  time.Duration
	asking  map[*grayHost]bool
	orderAt time.Duration // when its failover was last in force
}

func (h *grayHost) runs() bool { return h.works() && !h.k.Frozen() }

func (h *grayHost) has(fault string) bool { return h.faults[fault] > 0 }

func (h *grayHost) isClosed() bool {
	return h.has(grayFirewall) || h.has(grayACL) || h.has(grayNoServer) || h.k.Frozen()
}

// passes reports whether a packet and its reply pass the host's port.
func (h *grayHost) passes() bool {
	loss := h.r.noise
	if h.has(fitness.Loss) {
		loss = h.r.loss
	}
	return h.r.dice.Float64() >= loss
}

// later calls f after a delay, or when the host runs again.
func (h *grayHost) later(d time.Duration, f func()) {
	h.w.after(d, func() {
		if h.runs() {
			f()
		} else {
			h.later(100*time.Millisecond, f)
		}
	})
}

func (h *grayHost) wall(at time.Duration) time.Time { return time.Unix(0, int64(at)).Add(h.skew).UTC() }

// housekeep is the checker worker's second.
func (h *grayHost) housekeep() {
	defer h.later(time.Second, h.housekeep)
	now := h.w.Now()
	if holds := h.k.Local(grayService.Addr()); holds != h.holds {
		h.holds, h.probeAt = holds, 0
		h.gateway.Hold(now, holds, false)
		h.tracker.Held(func(netip.Addr) bool { return holds })
	}
	if plan := h.gateway.Next(); !h.looking && now >= h.lookedAt+plan.Pause*3/4 {
		h.looking = true
		h.observe(plan, func(*pathcheck.Observation) { h.looking = false })
	}
	if now >= h.examineAt {
		h.examine()
	}
	if now >= h.probeAt {
		h.probeAt = now + pathcheck.Round*3/4
		for _, p := range h.tracker.Pick(now, func(yield func(netip.AddrPort, bool) bool) { _ = h.holds || yield(grayService, true) }) {
			h.probeService(p)
		}
	}
	h.endLostFailover()
	h.look()
}

func (h *grayHost) observe(plan pathcheck.Plan, done func(*pathcheck.Observation)) {
	o, took := pathcheck.Observation{Began: h.w.Now()}, time.Millisecond
	if h.lookedAt = o.Began; !h.has(fitness.NoRoute) {
		o.Route, o.Pings, took = grayRoute, plan.Pings, 250*time.Millisecond
		answers := func() bool { return !h.has(fitness.Gateway) && h.passes() }
		for range o.Pings {
			if answers() {
				o.Replies++
			}
		}
		if plan.Large {
			o.Size, o.LargePassed = 1500, answers() && !h.has(fitness.MTU)
		}
		if o.Replies < o.Pings || plan.Large && !o.LargePassed {
			took = 800 * time.Millisecond
		}
	}
	h.later(took, func() {
		if h.w.Now()-o.Began > time.Second { // the driver discards it after a stall
			done(nil)
			return
		}
		h.gateway.Record(h.w.Now(), o)
		h.tellFitness()
		done(&o)
		h.look()
	})
}

func (h *grayHost) examine() {
	h.finding, h.examineAt = node.Condition{}, h.w.Now()+20*time.Second
	if h.has(grayFirewall) {
		h.finding = node.Condition{Kind: node.EventPathFinding, Case: grayFirewall, LastAt: h.w.Now()}
		h.examineAt = h.w.Now() + 5*time.Second
	}
	h.tellFitness()
}

func (h *grayHost) findings() (list []node.Condition) {
	if c, is := h.gateway.Fault(); is {
		list = append(list, c)
	}
	if h.finding.Kind != "" {
		list = append(list, h.finding)
	}
	return list
}

func (h *grayHost) tellFitness() {
	var names fitness.Names
	for _, c := range h.findings() {
		names.Add(string(c.Case))
	}
	now := fitness.Facts{Host: names, Suspect: h.gateway.Suspect()}
	if was := h.proc.m.Status()[0].Fitness; !slices.Equal(names.List, was.Host.List) || now.Suspect != was.Suspect {
		h.feed(node.Fitness{Report: fitness.Report{Instances: map[string]fitness.Facts{"VI_1": now}}})
	}
}

func (h *grayHost) probeService(p pathcheck.Probe) {
	r, owner := pathcheck.Result{Target: p.Target}, h.r.owner()
	if owner != nil {
		r.Sent, r.Owner[0] = p.Count, byte(slices.Index(h.r.hosts, owner))
		closed := owner.isClosed() || h.r.hasClients && h.has(grayACL)
		for range p.Count {
			if !closed && owner.passes() && h.passes() {
				r.Accepted++
			}
		}
	}
	h.later(time.Second, func() { h.tracker.Record(h.w.Now(), r) })
}

func (h *grayHost) report() healing.Report {
	r := healing.Report{One: directors.One{Name: h.Name, Instances: h.proc.m.Status(), Trackers: h.proc.m.Trackers()},
		Time: h.wall(h.w.Now()), Generation: 1, Probes: h.tracker.Probes(), Conditions: h.findings()}
	for k, in := range r.Instances {
		r.Instances[k].Since = h.wall(h.w.Now() - (h.k.Mono() - in.ChangedAt))
	}
	for k, p := range r.Probes {
		if p.At != 0 {
			r.Probes[k].Time = h.wall(p.At)
		}
	}
	for k, c := range r.Conditions {
		r.Conditions[k].Last = h.wall(c.LastAt)
	}
	r.Conditions = append(r.Conditions, h.machine.Conditions()...)
	return r
}

func (h *grayHost) step(ev healing.Event) {
	h.machine.Step(h.w.Now(), ev)
	h.look()
}

func (h *grayHost) look() {
	l := healing.Look{Own: h.report(), Orders: h.w.orders}
	others := slices.DeleteFunc(slices.Clone(h.r.hosts), func(o *grayHost) bool { return o == h })
	for _, o := range others {
		l.Members = append(l.Members, o.Name)
	}
	h.machine.Step(h.w.Now(), l)
	for _, a := range h.machine.Ready() {
		switch a := a.(type) {
		case healing.Ask:
			for _, o := range others {
				h.ask(o)
			}
		case healing.Raise:
			for _, o := range others {
				o.later(h.delayTo(o), func() { o.step(healing.Alarm{}) })
			}
		case healing.Test:
			h.test(a.List)
		case healing.Write:
			h.later(h.delayTo(others[0]), func() { h.r.write(a) })
		}
	}
	if at, wanted := h.machine.Deadline(); wanted && at < h.w.Now()+time.Second && at != h.wakeAt {
		h.wakeAt = at
		h.later(at-h.w.Now(), h.look)
	}
}

// delayTo returns how long a message takes, with TCP's retransmissions.
func (h *grayHost) delayTo(o *grayHost) time.Duration {
	d := time.Millisecond
	for !h.passes() || !o.passes() {
		d += 200*time.Millisecond + d/4
	}
	return d
}

func (h *grayHost) ask(o *grayHost) {
	if h.asking[o] {
		return
	}
	asked := h.w.Now()
	h.asking[o] = true
	o.later(h.delayTo(o), func() {
		r := o.report()
		h.later(h.delayTo(o), func() {
			h.asking[o] = false
			h.step(healing.Heard{Report: r, AskedAt: asked})
		})
	})
}

func (h *grayHost) test(list []fitness.Test) {
	if list[0].Clients { // an owner has no other test
		v := map[bool]fitness.Verdict{true: fitness.Fit, false: fitness.Unknown}[h.r.hasClients && !h.isClosed()]
		h.later(2*time.Second, func() { h.step(healing.Tested{Verdicts: []fitness.Verdict{v}}) })
		return
	}
	h.examine()
	reached := true
	for range 5 {
		owner := h.r.owner()
		reached = reached && owner != nil && owner.passes() && h.passes()
	}
	serves := !h.has(grayNoServer)
	h.observe(pathcheck.TestPlan, func(o *pathcheck.Observation) {
		var verdicts []fitness.Verdict
		for _, t := range list {
			v := fitness.Unknown
			switch {
			case h.finding.Kind != "" || t.Service().IsValid() && !serves:
				v = fitness.Unfit
			case o == nil:
				v = fitness.Untested
			case reached || !t.Peer.IsValid():
				v = h.gateway.Judge(t.Finding, *o)
			}
			verdicts = append(verdicts, v)
		}
		h.machine.Step(h.w.Now(), healing.Tested{Verdicts: verdicts})
	})
}

// endLostFailover deletes this director's failover once it has lost the VIP, as the cluster worker does.
func (h *grayHost) endLostFailover() {
	at := slices.IndexFunc(h.w.orders, func(o node.VIPOrder) bool { return o.Node == h.Name && !o.Drains() })
	if at < 0 || h.proc.m.Status()[0].Order != nil {
		h.orderAt = h.w.Now()
	} else if h.w.Now()-h.orderAt > 7*time.Second {
		h.w.expire(h.w.orders[at])
	}
}
