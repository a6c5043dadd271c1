package sim

import (
	"slices"
	"strings"
	"time"

	"quorate/node"
	"quorate/vrrp"
)

// exception is a way of being worse than plain VRRP that follows from the design. docs/split-brain.md
// gives the reason for each.
type exception struct {
	name string
	// allowance is how much of a cost the exception explains in this comparison.
	allowance func(comparison, cost) int64
}

func exceptions() []exception {
	return []exception{
		{"connection opened just before a fast takeover", comparison.unsyncedConnections},
		{"fenced host whose successor failed", comparison.fencedFallback},
		{"unheard master stepped down", comparison.unheardMaster},
		{"pings between directors are blocked later", comparison.blockedPings},
		{"fault hit a master that plain VRRP had already left", comparison.otherMaster},
	}
}

// unexplained subtracts what the exceptions explain from our costs. It returns the costs that are
// still higher than the baseline's and the names of the exceptions that applied.
func (c comparison) unexplained() (worse []cost, applied []string) {
	for _, e := range exceptions() {
		for _, k := range c.ourCosts.above(c.baseCosts) {
			n := min(e.allowance(c, k), c.ourCosts[k]-c.baseCosts[k])
			c.ourCosts[k] -= n
			if n > 0 && !slices.Contains(applied, e.name) {
				applied = append(applied, e.name)
			}
		}
	}
	return c.ourCosts.above(c.baseCosts), applied
}

// loadOf returns the load that a client's cost was measured on.
func (w *World) loadOf(k cost) *load {
	for _, l := range w.Host(k.host).loads {
		if l.vip == k.vip && (l.held != nil) == (k.kind == costConnection) {
			return l
		}
	}
	return nil
}

// syncDelay is the longest time from a connection's handshake until the backups have it.
const syncDelay = 130 * time.Millisecond

// syncRecovery is how long a daemon that was stalled needs to catch up on synchronization.
const syncRecovery = time.Second

// unsyncedConnections counts broken connections that were opened too late to be synchronized: between
// syncDelay before a fault and the fast takeover that it caused. Connections are synchronized by the
// daemon, so if the master's daemon was not running at the fault or just before it, its stall or end counts instead.
func (c comparison) unsyncedConnections(k cost) (n int64) {
	if k.kind != costConnection {
		return 0
	}
	for _, conn := range c.ours.loadOf(k).broken {
		if conn.slot == k.slot && slices.ContainsFunc(c.ours.faults, func(f observedFault) bool {
			at, ok := c.ours.fastTakeoverAfter(f.at)
			return ok && conn.opened >= c.ours.syncEnded(f)-syncDelay && conn.opened <= at && conn.broke >= at
		}) {
			n++
		}
	}
	return n
}

// syncEnded returns when the director that served the clients at a fault stopped synchronizing.
func (w *World) syncEnded(f observedFault) time.Duration {
	for _, l := range slices.Backward(w.life) {
		if l.at < f.at && len(f.servers) > 0 && l.host == f.servers[0].director {
			if l.what == "paused" || l.what == "killed" {
				return l.at
			}
			if f.at-l.at > syncRecovery {
				break
			}
		}
	}
	return f.at
}

// fastTakeoverAfter returns when a backup took over from a master that went silent at the given time.
func (w *World) fastTakeoverAfter(fault time.Duration) (time.Duration, bool) {
	var noticed []string
	for _, e := range w.journal {
		switch {
		case e.At < fault || e.At > fault+time.Second || e.Kind != EventReport:
		case e.Entry.Event == node.EventVRRPSilent:
			noticed = append(noticed, e.Host)
		case e.Entry.To == vrrp.Master.String() && slices.Contains(noticed, e.Host):
			return e.At, true
		}
	}
	return 0, false
}

// fencedFallback is the time for which we gave no answer while plain VRRP's client had returned from
// a successor to a host whose daemon was dead or hung. We fence such a host when the successor
// announces itself.
func (c comparison) fencedFallback(k cost) (n int64) {
	if k.kind != costOutage {
		return 0
	}
	for _, back := range c.plain.loadOf(k).fallbacks {
		for _, gap := range c.ours.loadOf(k).outages() {
			n += int64(max(min(back.To, gap.To)-max(back.From, gap.From), 0))
		}
	}
	return n
}

// unheardMaster allows one failover and one failback for each director that stepped down because
// adverts do not pass between it and a second master. Plain VRRP keeps both masters. No outage is allowed.
func (c comparison) unheardMaster(k cost) int64 {
	var directors []string
	for _, e := range c.ours.journal {
		unheard := e.Entry.Reason == vrrp.ReasonMute.String() ||
			strings.HasSuffix(e.Entry.Detail, "its adverts do not reach this host")
		if e.Kind == EventReport && e.Entry.From == vrrp.Master.String() && unheard && !slices.Contains(directors, e.Host) {
			directors = append(directors, e.Host)
		}
	}
	switch {
	case k.kind == costMove, k.kind == costConnection:
		return 2 * int64(len(directors))
	case k.kind == costNotify && slices.Contains(directors, k.host):
		return 1
	}
	return 0
}

// blockedPings allows one move there and one back, with the connections that they break, for each
// fast takeover that follows a cut of pings between directors whose adverts still pass.
func (c comparison) blockedPings(k cost) (n int64) {
	if k.kind != costMove && k.kind != costConnection {
		return 0
	}
	for _, f := range c.ours.faults {
		_, protocols, _ := strings.Cut(f.Text, "proto=")
		if _, moved := c.ours.fastTakeoverAfter(f.at); moved && strings.HasPrefix(f.Text, "cut ") &&
			strings.Contains(protocols, "icmp") && !strings.Contains(protocols, "vrrp") {
			n += 2
		}
	}
	return n
}

// otherMaster allows what one failover and failback cost with plain VRRP, for each fault that hit the
// director serving our clients while with plain VRRP it no longer served them or was no longer master.
func (c comparison) otherMaster(k cost) (n int64) {
	for i, f := range c.ours.faults {
		words := strings.FieldsFunc(f.Text, func(r rune) bool { return r == ' ' || r == '>' })
		for j, s := range f.servers {
			plain := c.plain.faults[i]
			left := plain.servers[j].director != s.director || f.master(s.director) && !plain.master(s.director)
			if !left || !slices.Contains(words, s.director) || k.kind != costNotify && s.vip != k.vip {
				continue
			}
			switch h := c.ours.Host(s.director); k.kind {
			case costOutage:
				n += int64(c.ours.slowestMasterDown(h))
			case costMove:
				n += 2
			default:
				n++
			}
			break
		}
	}
	return n
}

// slowestMasterDown is the longest time that another director waits for master's adverts.
func (w *World) slowestMasterDown(master *Host) (d time.Duration) {
	for _, h := range w.hosts {
		if h == master || h.conf == nil {
			continue
		}
		for _, i := range h.conf.Instances {
			d = max(d, MasterDown(i))
		}
	}
	return d
}
