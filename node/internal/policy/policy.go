package policy

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"quorate/config"
	"quorate/internal/rules/fitness"
	"quorate/node/internal/event"
	"quorate/node/internal/peers"
	"quorate/vrrp"
)

const never = time.Duration(math.MaxInt64)

// Decide applies all ownership rules to one instance.
func Decide(in *Input) Decision {
	d := Decision{HoldUntil: never}
	limits := &d.Constrain.Limits
	// The VIPs of an address owner are the host's own addresses, so nothing can keep it from them.
	if in.Settings.Priority != vrrp.PriorityOwner {
		limits.Forbid, d.HoldUntil = in.lease()
		limits.NoPreempt = in.noPreempt()
		d.Override = in.override()
	}
	if in.Keepalived != "" {
		limits.Forbid = in.Keepalived
	}
	drained := d.Override != nil && d.Override.Drains()
	if drained && !in.succeeds(d.Override) {
		limits.Resign = d.Override.String()
		if limits.Barred = d.Override.Kind() == event.OverrideBarred; limits.Barred {
			limits.Forbid = limits.Resign
		}
	} else {
		// Only another primary can be BACKUP. It must win even if it may not preempt.
		limits.Resign = in.Unconfirmed
	}
	// Once another host is promoted, writes to the former primary are lost. So the new one takes over even if it is drained.
	limits.ResignOften = in.Unconfirmed != "" || in.Primary && in.Router.State != vrrp.Master
	limits.IgnoreStop = in.Primary && in.Contest.sparesOwner()
	// With automatic fast takeover a successor is likely after a stall, and it has the newer connections.
	limits.YieldAfterStall = in.Settings.Auto && in.Settings.DeadInterval > 0
	limits.Isolated, d.WatchLink = in.isolatedPriority(), in.yieldsOnReturn()

	base := in.Settings.Priority
	if d.Override != nil && !drained {
		// Never lower: the next failover must outrank the priority that this director returns to.
		base = max(base, uint8(d.Override.Priority))
	}
	d.CheckFails = slices.ContainsFunc(in.Tracks, vrrp.Tracked.CheckFails) ||
		slices.ContainsFunc(in.GroupTracks, vrrp.Tracked.CheckFails)
	d.Priority = in.priority(base, d.Override, d.CheckFails)
	d.Outbid = int(in.Router.MasterPriority) + 1 + int(base) - int(in.Router.Priority)

	fast := in.Router.State == vrrp.Backup && in.Router.HasMaster && in.Settings.DeadInterval > 0 &&
		in.Settings.Members > 0
	d.PingMaster = fast && !in.Settings.ForeignPeer
	// An unreachable master needs a majority against it. With a lease it loses the VIP anyway.
	d.CheckMaster = fast && in.Settings.AskPeers && in.Settings.Members > 1 && d.Override == nil &&
		!in.Settings.Leased && in.Router.MasterPriority < vrrp.PriorityOwner-1
	_, unreachable := in.Finding.(peers.MasterUnreachable)
	d.Force = unreachable && d.CheckMaster

	// Without its raise, a claim would only interrupt the master.
	outranked := d.CheckFails && in.Router.State == vrrp.Backup && d.Priority.Priority <= in.Router.MasterPriority
	if o := d.Override; in.Commit && o != nil && o != in.Applied && !drained && !outranked {
		d.Constrain.Directive = claim(o)
	} else {
		d.Constrain.Directive = in.directive(d.PingMaster, drained)
	}
	return d
}

// succeeds reports whether a promoted primary keeps its priority in spite of a drain, because the VIP could only go to
// its predecessor.
func (in *Input) succeeds(drain *event.VIPOrder) bool {
	return in.Primary && in.Contest.Outranks != 0 && drain.Kind() != event.OverrideBarred
}

// lease answers whether the director may hold the VIP. It returns why not, or until when.
func (in *Input) lease() (forbid string, until time.Duration) {
	l, master, mode := &in.Lease, in.Router.State == vrrp.Master, in.Settings.WithoutQuorum
	switch {
	case !in.Settings.Leased:
		return "", never
	case l.Granted && in.Now < l.Until:
		return "", l.Until
	case l.QuorumLost && in.Now >= l.Until && // until then other directors may have leases too
		(mode == config.WithoutQuorumVRRP || master && mode == config.WithoutQuorumHold):
		return "", never
	case l.Holder != "":
		return l.Holder + " holds the lease", 0
	case master && in.Now < l.Grace:
		return "", l.Grace
	case l.Problem != "":
		return l.Problem, 0
	case master:
		return "this director's lease has expired", 0
	}
	return "this director has no lease yet", 0
}

// noPreempt returns why a worse master keeps the VIP for now.
func (in *Input) noPreempt() string {
	switch answer := fitness.Judge(&in.Contest.Own, in.Contest.owner()); {
	case in.Director.CrashLoop: // it would lose the VIP again at the next crash
		return "this director's vrrp worker crashed repeatedly"
	case in.Primary && (in.Contest.Deposed || in.Contest.sparesOwner()):
		return "this director was the primary before, and may not know that it was replaced"
	case in.Isolation.Owner: // its adverts arrive, so plain VRRP would leave it alone
		return "the owner has lowered its priority only because it reaches no other host"
	case in.Contest.protectsOwner(answer):
		return "this director " + answer.String()
	case in.Settings.KeptBy != "": // clients would lose the effect of those changes
		return in.Settings.KeptBy + " has local changes that this director lacks"
	}
	return ""
}

// owner returns the owner's facts, or nil if they are unknown. An old answer still counts against a director that
// would drop client traffic or lacks a service: whatever has happened to the owner since, a move would not end the outage.
func (c *Contest) owner() *fitness.Facts {
	if !c.Stale {
		return c.Owner
	}
	if a := fitness.Judge(&c.Own, c.Owner); a.FailsClients() && !a.AboutConnections() {
		return c.Owner
	}
	return nil
}

// failsClients reports whether this director is known to fail clients whom the owner serves.
func (c *Contest) failsClients() bool { return fitness.Judge(&c.Own, c.owner()).FailsClients() }

// protectsOwner reports whether the owner keeps the VIP because this director is not known to be as fit. Only the
// owner's own word that it is healthy can make that last: its answer, or the adverts of a steady owner.
func (c *Contest) protectsOwner(a fitness.Answer) bool {
	switch {
	case a.Verdict == fitness.Fit, c.Weakened:
		return false
	case c.owner() == nil && c.Steady && c.unsynced() && !c.Bounded: // as behind a blocked cluster port
		return true
	case c.owner() == nil: // it may be failing, which is worse than a minor fault here
		minor := a.Reason == fitness.CheckFails || a.Reason == fitness.LacksServer ||
			a.Reason == fitness.NoScript && c.Foreign // keepalived may lack the script too, and would never say so
		return !c.WaitOver && (!minor || c.unsynced())
	case fitness.OwnerFails(c.Owner, &c.Own) && !c.Shared: // otherwise the owner may have recovered as well
		return false
	case a.AboutConnections() && (c.Bounded || c.Owner.Sync == fitness.SyncOff):
		return !c.WaitOver
	}
	return true
}

func (c *Contest) unsynced() bool {
	return c.Own.Sync != fitness.SyncOff && c.Own.Sync != fitness.Confirmed
}

// lackedConnections reports whether this director may have lacked connections some time ago. A doubt that began
// later is an effect of the owner's silence: a pair then loses the quorum of its connection sync.
func (in *Input) lackedConnections(ago time.Duration) bool {
	return in.Contest.Own.Sync == fitness.Unconfirmed && in.Director.UnconfirmedSince <= in.Now-ago
}

// override selects a drain, or else the latest failover, or else the takeover from an unreachable
// master. The last two apply to a whole sync group.
func (in *Input) override() *event.VIPOrder {
	var found *event.VIPOrder
	for k := range in.Overrides {
		o := &in.Overrides[k]
		if o.Drains() {
			found = o
			break
		}
		named := o.Instance == in.Settings.Name || slices.Contains(in.Settings.Group, o.Instance)
		if named && (o.Kind() != event.OverrideForced || found == nil) {
			found = o
		}
	}
	if found != nil && in.Applied != nil && found.Same(*in.Applied) {
		return in.Applied
	}
	return found
}

// priority adds the tracking weights to base. A drain (but see succeeds) or an unconfirmed primary replaces the result, a
// failed check suspends the raise of any other override, and a fast takeover or a promotion sets a lower bound.
func (in *Input) priority(base uint8, o *event.VIPOrder, checkFails bool) vrrp.Evaluation {
	p := vrrp.Evaluate(base, in.Tracks)
	why := ""
	switch ended := in.Applied; {
	case o != nil && o.Drains() && !in.succeeds(o):
		p.Priority, p.Lowered, p.Detail = 1, "", o.String()
		return p
	case in.Unconfirmed != "":
		p.Priority, p.Lowered, p.Detail = 1, "", in.Unconfirmed
		return p
	case o != nil && checkFails && !o.Drains():
		p.Priority, why = in.whileFailing(o), o.String()+", but a check fails"
	case o != nil:
		why = o.String()
	case ended != nil && ended.Kind() == event.OverrideForced:
		why = ended.Relieves + " responds again"
	case ended != nil:
		why = "no longer " + ended.String()
	}
	if why != "" {
		p.Detail = strings.TrimSuffix(why+", "+p.Detail, ", ")
	}
	p.Priority = max(p.Priority, in.Boost)
	if former := min(in.Contest.Outranks, vrrp.PriorityOwner-2); in.Primary && former >= p.Priority {
		p.Priority, p.Detail = former+1, "to outrank a former primary that returns"
	}
	return p
}

// whileFailing returns the priority that the file gives a director with a failed check, so that the
// override cannot keep the VIP from a healthy one. The exception is an override that was made in spite of
// the failure, because there was no healthy director.
func (in *Input) whileFailing(o *event.VIPOrder) uint8 {
	own := vrrp.Evaluate(in.Settings.Priority, in.Tracks).Priority
	if in.Passed && o == in.Applied {
		return own
	}
	return uint8(min(max(int(own), o.WhileFailing), vrrp.PriorityOwner-1))
}

// claim begins a failover or a forced takeover. It ignores nopreempt, but still waits for a lease.
func claim(o *event.VIPOrder) vrrp.Directive {
	if o.Kind() == event.OverrideForced {
		return vrrp.Claim{Reason: vrrp.ReasonCutOff, Detail: o.String()}
	}
	return vrrp.Claim{Reason: vrrp.ReasonOrder, Detail: o.String()}
}

// directive returns what follows from the finding: a change of the timer, or a master's reaction to
// another master.
func (in *Input) directive(fast, drained bool) vrrp.Directive {
	switch f := in.Finding.(type) {
	case peers.MasterSilent:
		switch {
		case !fast:
		case f.For > 0 && in.Director.PushStaged: // the instance may already have another master
		case f.For > 0 && in.Settings.Auto && in.lackedConnections(f.For): // the move would not be harmless
		case f.For > 0 && in.Settings.Auto && in.Contest.failsClients(): // nor here, and another backup may be fit
		default:
			return vrrp.ShortenTimer{Master: f.Master, For: f.For, Skew: in.Settings.DeadInterval * 2 / 5,
				Late: f.Late, Priority: in.boost(drained)}
		}
	case peers.MasterAlive:
		// A drained master waits for a successor, but its priority 0 does not arrive either.
		if (!f.Resigns || drained) && !in.preempts(f.Priority) {
			return vrrp.ExtendTimer{Master: f.Master, Age: f.Age, Evidence: f.Evidence}
		}
	case peers.AdvertDropped:
		listens := in.Settings.AskPeers && in.Router.State == vrrp.Backup && f.Priority != vrrp.PriorityStop
		follows := (in.Router.HasMaster || f.Priority >= in.Router.Priority) && !in.preempts(f.Priority)
		if listens && (follows || in.isShutIn()) {
			return vrrp.ExtendTimer{Master: f.Sender, Evidence: f.Evidence}
		}
	case peers.MasterUnpinged:
		return in.giveWay(f)
	case peers.BetterMaster:
		if in.isShutIn() && in.Router.State == vrrp.Master && f.Priority != vrrp.PriorityStop {
			return vrrp.Delivery{Peer: f.Master, Failure: f.Evidence} // a mute master yields at any priority
		}
		return vrrp.YieldTo{Master: f.Master, Priority: f.Priority, Evidence: f.Evidence, Case: f.Case}
	case peers.LeaseRequested:
		// At equal priority the holder stays, and the other director follows its next advert.
		if in.Settings.Leased && f.Priority > in.Router.Priority {
			return vrrp.YieldTo{Master: f.Source, Priority: f.Priority, Waiting: true, Case: vrrp.CaseWaiting,
				Evidence: f.Member + " wants to preempt, and has asked for the VIP's lease"}
		}
	case peers.SendFailed:
		return vrrp.Delivery{Failure: f.Why}
	case peers.Delivered:
		if f.Yes {
			return vrrp.Delivery{Peer: f.Peer}
		}
		if in.outlasts(f) {
			return nil
		}
		return vrrp.Delivery{Peer: f.Peer, Failure: fmt.Sprintf("%v does not receive them", f.Peer)}
	case peers.PeerYielded:
		return vrrp.Reannounce{Router: f.Peer, Evidence: f.Evidence}
	}
	return nil
}

// preempts reports whether this director would replace a master of that priority if its adverts arrived.
// Evidence that such a master is alive is no reason to wait: its checks may be failing.
func (in *Input) preempts(master uint8) bool {
	outranks := master > 0 && master < min(in.Router.Priority, in.Settings.PreemptBelow)
	return outranks && !in.Router.Delays && in.noPreempt() == ""
}

// boost returns the priority for an automatic fast takeover, or 0 for the instance's own. The silent
// master may only be paused. It would return as master and win the VIP back at once, without the
// connections that were opened meanwhile. Against a higher priority it yields, syncs, and then preempts.
func (in *Input) boost(drained bool) uint8 {
	p := in.Router.MasterPriority
	if !in.Settings.Auto || drained || p == 0 || p >= vrrp.PriorityOwner-1 {
		return 0
	}
	return p + 1
}
