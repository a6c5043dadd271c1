package elector

import (
	"cmp"
	"slices"
	"time"

	"quorate/config"
	"quorate/internal/rules/isolation"
	"quorate/node/internal/admission"
	"quorate/node/internal/event"
	"quorate/node/internal/peers"
	"quorate/node/internal/policy"
	"quorate/vrrp"
)

// ownership is an instance's input to the policy, where no other part keeps it.
type ownership struct {
	settings    policy.Settings
	tracks      []vrrp.Tracked  // as of the last evaluate
	groupTracks []vrrp.Tracked  // likewise, see policy.Input
	override    *event.VIPOrder // in force
	passed      bool            // see policy.Input
	unconfirmed string          // likewise
	next        *event.VIPOrder // the override behind the priority that is being set
	failing     []string        // see vrrp.Evaluation
	blocked     bool            // see event.Mute
	facts       event.Facts     // of the last transition
	relieved    bool            // see Detail
	boost       boost
	lease       lease

	// The start of conditions in status:
	evidenceSince, failingSince, waitsSince time.Duration
}

// updateSettings runs when the configuration, the members, the driver's capabilities or the presence
// of another VRRP daemon have changed.
func (e *Elector) updateSettings() {
	if e.generations.Running == nil {
		return
	}
	was := e.leases.needed
	e.leases.needed = false
	for _, i := range e.instances {
		i.updateSettings(e)
		e.leases.needed = e.leases.needed || i.leased()
	}
	e.leases.lifted = e.leases.lifted || was && !e.leases.needed
}

func (i *instance) updateSettings(e *Elector) {
	c, timing := e.cluster(), i.timing(e)
	s := policy.Settings{Name: i.cfg.Name, Priority: uint8(i.cfg.Priority.V), Members: len(e.peers.Members),
		AskPeers: e.can.Ask && c.Asks(i.cfg.Name), WithoutQuorum: c.LeaseLost(i.cfg.Name),
		// A lease cannot stop another VRRP daemon on this host.
		Leased:       e.can.Lease && e.otherDaemon.name == "" && !e.stopped && c.Leases(i.cfg.Name),
		DeadInterval: timing.DeadInterval, Auto: timing.Auto,
		ForeignPeer: slices.ContainsFunc(i.cfg.UnicastPeers,
			func(p config.Peer) bool { return p.Addr != i.source && e.peers.Members.Name(p.Addr) == "" })}
	if router := admission.RouterConfig(i.cfg, i.global); !router.NoPreempt {
		s.PreemptBelow = cmp.Or(router.PreemptBelow, vrrp.PriorityOwner)
	}
	s.Leased = s.Leased && s.Priority != vrrp.PriorityOwner
	for _, m := range e.peers.Members {
		if slices.Contains(m.Keeps, s.Name) {
			s.KeptBy = m.Name
		}
	}
	if i.group != nil {
		s.Group = i.group.names
	}
	if was := &i.own.settings; s.Leased && (!was.Leased || was.Name != s.Name) && i.m.State() == vrrp.Master {
		i.own.lease.grace = e.now + leaseGrace
	}
	stances := i.stances(e)
	s.KnowsAll = len(stances) > 1 && !s.ForeignPeer && len(c.Peers) == 0 && e.otherDaemon.name == ""
	s.Immediate = isolation.Immediate(stances)
	i.own.settings = s
	i.peers.Local = peers.Local{Name: s.Name, Interface: i.cfg.Interface.V, Source: i.source,
		Interval: i.cfg.AdvertInt.V, Ask: s.AskPeers, VirtualMAC: i.cfg.UseVMAC != nil && i.cfg.UseVMAC.IPVLAN == ""}
	first := i.movesWith()[0].cfg
	i.peers.Leader, i.peers.LeaderPriority = first.Name, uint8(first.Priority.V)
}

// decide asks the policy. finding may be nil.
func (i *instance) decide(e *Elector, finding peers.Finding) policy.Decision {
	in := i.input(e)
	in.Finding = finding
	return policy.Decide(&in)
}

func (i *instance) input(e *Elector) policy.Input {
	return policy.Input{
		Now:      e.now,
		Settings: i.own.settings,
		Router: policy.Router{State: i.m.State(), Priority: i.m.Priority(), HasMaster: i.m.Master().IsValid(),
			MasterPriority: i.truePriority(e, i.m.Master(), i.m.MasterPriority()),
			Replaced:       i.isReplaced(), Delays: e.now-i.last.at < i.cfg.PreemptDelay.V,
			CannotSend: i.m.CannotSend()},
		Director: policy.Director{CrashLoop: e.crashLoop.on, UnconfirmedSince: e.sync.since,
			PushStaged: e.generations.Staged != nil},
		Contest:     i.contest(e),
		Lease:       i.leaseState(e),
		Isolation:   i.isolation(e),
		Tracks:      i.own.tracks,
		Boost:       i.own.boost.active(),
		Overrides:   e.overrides.active,
		Applied:     i.own.override,
		Passed:      i.own.passed,
		GroupTracks: i.own.groupTracks,
		Primary:     i.follows() != "",
		Unconfirmed: i.own.unconfirmed,
		Keepalived:  i.awaitsKeepalived(e),
	}
}

// isReplaced implements policy.Router.Replaced.
func (i *instance) isReplaced() bool {
	steppedDown := i.m.State() == vrrp.Backup && i.tenure.Ended > 0 && i.tenure.Ended == i.last.at
	return steppedDown && i.rx.at <= i.last.at
}

// constrain hands a decision to the protocol. Its priority is applied by evaluate, which runs whenever
// an input of the priority changes.
func (i *instance) constrain(e *Elector, d policy.Decision) {
	if i.isolated.watched != d.WatchLink {
		i.isolated.watched = d.WatchLink
		i.updateDue(e)
	}
	if d.Constrain.Directive == nil && d.Constrain.Limits == i.m.Limits() {
		return
	}
	if t, ok := d.Constrain.Directive.(vrrp.ShortenTimer); ok && t.Priority != 0 {
		i.own.boost = boost{from: t.Master, priority: t.Priority}
	}
	if i.m.Evidence() == "" {
		i.own.evidenceSince = e.now
	}
	if i.m.SendFailure() == "" {
		i.own.failingSince = e.now
	}
	i.step(e, d.Constrain)
}

// react applies what the policy makes of a finding.
func (i *instance) react(e *Elector, f peers.Finding) { i.constrain(e, i.decide(e, f)) }

func (e *Elector) constrainAll() {
	for _, i := range e.instances {
		i.react(e, nil)
	}
}

// applyFindings runs after every call into the peer view that can produce findings.
func (e *Elector) applyFindings() {
	for _, f := range e.peers.Ready() {
		i := e.index.byView[f.Instance]
		if r, ok := f.Finding.(peers.AuditReply); ok && i != nil {
			i.auditReply(e, r.PeerReply)
		} else if a, ok := f.Finding.(peers.OwnerFitness); ok && i != nil {
			i.ownerAnswered(e, a)
		} else if i != nil {
			i.react(e, f.Finding)
		}
	}
}
