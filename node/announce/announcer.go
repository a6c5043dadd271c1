package announce

import (
	"bytes"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
)

// period is how often reports and questions are repeated, and the resolution of the timers.
const period = time.Second

// Announcer is the state machine. The zero value is ready, and does nothing without a bgp block.
type Announcer struct {
	cfg        *config.BGP
	configured bool
	syncWait   time.Duration
	now        time.Duration
	nextPeriod time.Duration

	routes     []*route
	owned      map[netip.Addr]bool // nil until known
	health     map[netip.Addr]Health
	verdicts   []Verdict
	unroutable []netip.Addr
	drained    bool
	suspended  bool
	stopped    bool
	uplink     uplink
	sync       syncState
	peers      peers
	others     []string

	applied   Apply
	published []byte // without the sequence number
	sequence  byte
	actions   []Action
}

// route is the state of one VIP.
type route struct {
	RouteStatus
	admitted bool // it has finished Starting
	local    bool // the host should accept its packets
	scripts  []*config.Script
	reach    reach
	packets  uint64
	bid      uint32                   // the MED with which a new owner outbids its predecessors; 0: none
	rivals   map[uint32]time.Duration // when other owners last reported each MED
	// With kernel_table, a dead owner's route never expires. left has the MED of each director that has not
	// reported a withdrawal.
	left      map[string]uint32
	succeeded bool // it became the owner after a long time as a backup, so there was a predecessor

	announcedAt time.Duration // the last time that it was announced
	yieldedAt   time.Duration // the last time that the host had given up its local route; 0: never

	addedAt   time.Duration
	judgedAt  time.Duration // the last time that no script lacked a verdict
	bidAt     time.Duration
	rivalAt   time.Duration // the last time that routers may have had another owner's route
	refilled  time.Duration // until then, real servers may still be returning after NoServers
	demotedAt time.Duration
	trafficAt time.Duration // packets last changed
	countedAt time.Duration // packets was last read
	equalAt   time.Duration // the last time that no other director had more working services
}

// Step takes one input. now never decreases.
func (a *Announcer) Step(now time.Duration, ev Event) {
	a.now = now
	switch ev := ev.(type) {
	case Recover:
		a.recover(ev.Routes)
	case Configure:
		a.configure(ev.Config)
	case Owned:
		a.owned = make(map[netip.Addr]bool, len(ev.VIPs))
		for _, vip := range ev.VIPs {
			a.owned[vip] = true
		}
	case Serving:
		a.health = ev.VIPs
	case Verdicts:
		a.verdicts = ev.List
	case Unroutable:
		a.unroutable = ev.VIPs
	case Drain:
		a.drained = ev.On
	case Suspend:
		a.suspended = ev.On
	case Sessions:
		a.uplink.report(now, ev.List)
	case Synced:
		a.sync.done = a.sync.done || a.sync.asking && ev.ID == a.sync.id()
	case Packets:
		a.count(ev.Counts)
	case Heard:
		a.peers.hear(now, ev)
	case Directors:
		a.others = ev.Others
	case Stop:
		a.stopped = true
	}
	if a.cfg != nil {
		a.run()
	}
	if a.configured {
		a.apply()
	}
}

// Ready returns the actions to perform now, in order, and forgets them.
func (a *Announcer) Ready() []Action {
	list := a.actions
	a.actions = nil
	return list
}

// Deadline returns when Step(now, Tick{}) is due.
func (a *Announcer) Deadline() (time.Duration, bool) {
	at := a.nextPeriod
	for _, r := range a.peers {
		at = min(at, r.at+reportLifetime)
	}
	return at, a.cfg != nil && !a.stopped
}

// Watched returns the VIPs that Owned must report on.
func (a *Announcer) Watched() (list []netip.Addr) {
	for _, r := range a.routes {
		if r.Instance != "" {
			list = append(list, r.VIP)
		}
	}
	return list
}

// Status returns the sessions and routes, or nil without a bgp block.
func (a *Announcer) Status() *Status {
	if a.cfg == nil {
		return nil
	}
	return &Status{Sessions: slices.Clone(a.uplink.sessions), Routes: slices.Clone(a.applied.Checkpoint)}
}

func (a *Announcer) emit(action Action) { a.actions = append(a.actions, action) }

// recover adopts the previous worker's routes. Each stays as it is until its inputs are known.
func (a *Announcer) recover(list []RouteStatus) {
	for _, s := range list {
		r := a.newRoute(s)
		r.local = s.Instance == "" && s.State != Unprogrammed
		r.reach.partial = s.State == Partial
		r.admitted = r.local && s.State != Starting && s.State != NoSession && s.State != Stopped
		a.sync.done = a.sync.done || r.admitted && !s.Local
		switch {
		case s.Isolated: // until a session is up, or the others have had time to report that they have none
			a.uplink.of[familyOf(s.VIP)] = sessionCount{alone: true, aloneAt: a.now - isolatedAfter,
				othersAt: a.now + reportLifetime}
		case r.admitted || s.State == Active:
			kept := sessionCount{up: 1, downAt: a.now}
			a.uplink.of[anyFamily], a.uplink.of[familyOf(s.VIP)] = kept, kept
		}
		if s.Instance != "" && s.State == Active {
			r.bid, r.left[forgotten], r.succeeded = s.MED, s.MED+1, true
		}
		a.routes = append(a.routes, r)
	}
	a.applied.Checkpoint = []RouteStatus{{}} // the driver needs an Apply, if only to clean up
}

func (a *Announcer) newRoute(s RouteStatus) *route {
	s.SinceAt = a.now
	return &route{RouteStatus: s, reach: reach{since: a.now},
		addedAt: a.now, judgedAt: a.now, bidAt: a.now, demotedAt: a.now, trafficAt: a.now, equalAt: a.now,
		rivals: map[uint32]time.Duration{}, left: map[string]uint32{}}
}

func (a *Announcer) configure(c *config.Config) {
	a.cfg, a.configured, a.syncWait = c.Cluster.BGP, true, c.Cluster.SyncWait()
	old := a.routes
	if a.routes = nil; a.cfg == nil {
		a.uplink, a.sync = uplink{}, syncState{}
		return
	}
	add := func(s RouteStatus, scripts []*config.Script) {
		same := func(r *route) bool { return r.VIP == s.VIP }
		if len(a.routes) == config.MaxBGPRoutes || slices.ContainsFunc(a.routes, same) {
			return
		}
		r := a.newRoute(s)
		if k := slices.IndexFunc(old, same); k >= 0 {
			r = old[k]
			r.Instance, r.local = s.Instance, r.local && s.Instance == ""
		}
		r.scripts, r.NoLastResort = scripts, s.NoLastResort
		if s.Instance != "" {
			r.Script, r.Detail, r.Unproven, r.Local = "", "", false, false
		}
		a.routes = append(a.routes, r)
	}
	for _, vip := range c.Cluster.ActiveVIPs() {
		scripts := c.RouteScripts(vip)
		add(RouteStatus{VIP: vip, State: Unprogrammed, Unproven: len(scripts) > 0, NoLastResort: !a.cfg.LastResort.V},
			scripts)
	}
	for _, in := range c.Instances {
		if !slices.ContainsFunc(a.cfg.Announce, func(name config.Value[string]) bool { return name.V == in.Name }) {
			continue
		}
		for _, addr := range in.Addresses() {
			if vip := addr.Prefix.Addr(); vip.IsGlobalUnicast() {
				add(RouteStatus{VIP: vip, Instance: in.Name, State: Standby}, nil)
			}
		}
	}
}

func (a *Announcer) count(counts map[netip.Addr]uint64) {
	for _, r := range a.routes {
		if r.countedAt = a.now; counts[r.VIP] != r.packets {
			r.packets, r.trafficAt = counts[r.VIP], a.now
		}
	}
}

// run decides every route, and does the periodic work.
func (a *Announcer) run() {
	due := a.now >= a.nextPeriod
	if due {
		a.nextPeriod = a.now + period
	}
	a.peers.expire(a.now)
	a.uplink.update(a.now, a.cfg, a.peers)
	a.updateSync(due)

	report, draining := newReport(&a.uplink), false
	for _, r := range a.routes {
		was := r.RouteStatus
		if a.decide(r); r.State != was.State || r.Announced != was.Announced {
			a.emit(Changed{was, r.RouteStatus})
		}
		switch h, known := a.health[r.VIP]; {
		case r.Instance != "" && r.State == Active:
			report = appendEntry(report, r.VIP, int(r.MED))
		case r.Instance != "" || !r.Announced:
		case r.State != Active:
			draining = draining || !r.Local && a.dispensable(r)
		case known:
			if h.Missing > 0 {
				report = appendEntry(report, r.VIP, h.Missing)
			}
			report = appendEntry(report, r.VIP, h.Working)
		default: // recovered
			report = appendEntry(report, r.VIP, 1)
		}
	}
	if a.stopped {
		report = []byte{0}
	}
	if due || !bytes.Equal(report, a.published) {
		a.published = report
		a.sequence++
		a.emit(Publish{append([]byte{a.sequence}, report...)})
	}
	if due && draining {
		a.emit(CountPackets{})
	}
}

// apply emits an Apply if anything has changed.
func (a *Announcer) apply() {
	var next Apply
	for _, r := range a.routes {
		next.Checkpoint = append(next.Checkpoint, r.RouteStatus)
		if r.local {
			next.Local = append(next.Local, r.VIP)
		}
		if r.Announced {
			next.Routes = append(next.Routes, Route{VIP: r.VIP, MED: r.MED, Demoted: r.State != Active,
				Settled: a.cfg.ASPrepend.V == config.PrependOwner && r.Instance != "" && r.State == Active &&
					r.MED == uint32(a.cfg.MED.V)})
		}
	}
	if !slices.Equal(next.Checkpoint, a.applied.Checkpoint) || !slices.Equal(next.Local, a.applied.Local) ||
		!slices.Equal(next.Routes, a.applied.Routes) {
		a.applied = next
		a.emit(next)
	}
}
