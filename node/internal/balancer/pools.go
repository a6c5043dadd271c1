package balancer

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"quorate/checker"
	"quorate/node/internal/event"
)

// pools drives the checker.Pool of each service, reports its decisions, and collects the services
// whose table entries must be planned again.
type pools struct {
	out      *outbox
	timed    []*service // those whose pool has a deadline; usually few
	changed  []*service // since the last plan
	notifier notifier
	flaps    serverFlaps
	uplinks  uplinks
	doubts   doubts

	unsurveyed bool // a pool or a check has changed since the survey last looked
}

func (p *pools) remove(d *diff) {
	p.changed = slices.DeleteFunc(p.changed, d.removes)
	p.timed = slices.DeleteFunc(p.timed, d.removes)
	p.doubts.services = slices.DeleteFunc(p.doubts.services, d.removes)
}

// configurePool passes the servers and their checks' verdicts to the pool. oldIndex is as in addition,
// and hadQuorum as in checker.PoolConfig.
func (v *service) configurePool(now time.Duration, oldIndex []int, hadQuorum bool) {
	sorry := v.cfg.SorryServer
	cfg := checker.PoolConfig{Quorum: v.cfg.Quorum.V, Hysteresis: v.cfg.Hysteresis.V, HadQuorum: hadQuorum,
		Sorry: sorry != nil, SorryInhibit: sorry != nil && sorry.Inhibit,
		PanicThreshold: v.cfg.PanicThreshold.V, SlowStart: v.cfg.SlowStart.V, Damping: v.cfg.FlapDamping.V,
		Servers: make([]checker.ServerConfig, len(v.servers))}
	opinions := make([]checker.Opinion, 0, len(v.checks))
	for k, r := range each(v.servers) {
		first := len(opinions)
		for _, c := range each(r.checks) {
			opinions = append(opinions, c.opinion())
		}
		cfg.Servers[k] = checker.ServerConfig{Weight: r.cfg.Weight.V, Inhibit: r.cfg.InhibitOnFailure.V,
			Backup: r.cfg.Backup, Order: poolOrder(r.override), Checks: slices.Clip(opinions[first:]),
			Untried: oldIndex != nil && oldIndex[k] < 0 && len(r.checks) > 0}
		if r.drained {
			cfg.Servers[k].Order.Mode = checker.Maint
		}
	}
	wasUp := make([]bool, len(oldIndex))
	for k, at := range oldIndex {
		wasUp[k] = at >= 0 && v.pool.Up(at)
	}
	v.pool.Step(now, checker.Configure{PoolConfig: cfg, Was: oldIndex})
	for k, at := range oldIndex {
		if at >= 0 && v.pool.Up(k) != wasUp[k] {
			v.servers[k].changedAt = now
		}
	}
}

// setVerdict passes a check's opinion to its pool. up is the verdict to name in notifications.
func (p *pools) setVerdict(c *check, up bool) {
	c.service.pool.Step(p.out.now, checker.Finding{Server: int(c.serverIndex), Check: int(c.index), Opinion: c.opinion()})
	outcome := " failed on service" // keepalived's words
	if up {
		outcome = " succeeded on service"
	}
	p.settle(c.service, strings.ReplaceAll(c.cfg.Kind, "_", " ")+outcome)
}

// admit lets a server that was added to a running service have clients, once all its checks have passed.
func (p *pools) admit(c *check) {
	v, k := c.service, int(c.serverIndex)
	if !v.pool.Untried(k) {
		return
	}
	for _, c := range each(c.server().checks) {
		if !c.hasPassed() {
			return
		}
	}
	v.pool.Step(p.out.now, checker.Passed{Server: k})
	p.settle(v, "")
}

func (p *pools) tick() {
	for _, v := range slices.Clone(p.timed) {
		if t, ok := v.pool.Deadline(v.steppedAt); ok && t <= p.out.now {
			v.pool.Step(p.out.now, checker.Tick{})
			p.settle(v, "")
		}
	}
}

// settle carries out the actions of a service's pool. It must follow each step of the pool. why is the
// reason to give in notifications about real servers.
func (p *pools) settle(v *service, why string) {
	now := p.out.now
	for _, a := range v.pool.Ready() {
		switch a := a.(type) {
		case checker.ServerChanged:
			r := &v.servers[a.Server]
			if !a.Up && !p.uplinks.explainFailure(now, r.cfg.Addr.V) {
				p.flaps.failed(now, v, r)
			}
			r.changedAt = now
			if !a.Held && !r.unsure { // while it is held, nothing changes for clients
				p.notifier.server(v, r, a.Up, why)
			}
			r.unsure = false
		case checker.ServerReturned:
			p.notifier.server(v, &v.servers[a.Server], true, "the real server is stable again (flap_damping)")
		case checker.QuorumChanged:
			en := event.Entry{Instance: v.name, Event: event.EventQuorumGained, To: "up", Detail: a.String()}
			if !a.Held {
				en.Event, en.To, en.Warn = event.EventQuorumLost, "down", true
			}
			p.out.Report(en)
			p.notifier.service(v, a.Held, a.String())
		case checker.Panicked:
			p.out.Report(panicEntry(v, a.Kept))
		}
	}
	v.steppedAt = now
	if _, timed := v.pool.Deadline(now); timed != v.timed {
		if v.timed = timed; timed {
			p.timed = append(p.timed, v)
		} else {
			p.timed = slices.DeleteFunc(p.timed, func(o *service) bool { return o == v })
		}
	}
	v.recount()
	p.doubts.update(v)
	p.markChanged(v)
}

func panicEntry(v *service, kept int) event.Entry {
	if kept == 0 {
		return event.Entry{Instance: v.name, Event: event.EventPanicOver,
			Detail: "panic mode ended: failed real servers are no longer kept in service"}
	}
	return event.Entry{Instance: v.name, Event: event.EventPanicBegun, Warn: true,
		Detail: fmt.Sprintf("panic mode: keeping %s in service (panic_threshold %d%%)",
			event.Plural(kept, "failed real server"), v.cfg.PanicThreshold.V)}
}

func (v *service) recount() {
	v.up, v.overridden, v.takenOut = 0, 0, 0
	for k, r := range each(v.servers) {
		if v.pool.Up(k) {
			v.up++
			if r.isTakenOut() {
				v.takenOut++
			}
		}
		if hasEffect(r.override) || r.lowered != nil {
			v.overridden++
		}
	}
}

func (p *pools) markChanged(v *service) {
	if p.unsurveyed = true; !v.changed {
		v.changed = true
		p.changed = append(p.changed, v)
	}
}

func (p *pools) clearChanged() {
	for _, v := range p.changed {
		v.changed = false
	}
	p.changed = nil
}
