package elector

import (
	"fmt"
	"math"
	"slices"
	"time"

	"quorate/cluster/holder"
	"quorate/config"
	"quorate/node/internal/event"
	"quorate/vrrp"
)

// leases is what an Elector knows of them.
type leases struct {
	event.Leases
	needed bool          // by an instance of this configuration, or of the one before
	want   holder.Want   // as last told
	next   time.Duration // an owner's lease ends
	heard  bool          // of any
	// patience: until then an owner whose worker has died waits for news of its leases
	patience time.Duration
}

// lease is what an instance knows of its own.
type lease struct {
	missing string        // why it may not own its addresses, as last told
	waits   time.Duration // since then it would be owner and may not; 0: that is not so
	// since is the number of the Want by which it began to want its lease; 0: as a worker before
	// this one has
	since uint64
	// regain: until then an owner may be without, as there was nobody to ask, or no need
	regain time.Duration
	begged time.Duration // not before this instant another question for the lease
}

// regainTime is how long an owner may take to get its lease when it begins to need one.
const regainTime = 2 * time.Second

func (e *Elector) leasesCame(l event.Leases) {
	if e.leases.Lost && !l.Lost {
		for _, i := range e.instances {
			i.lease.regain = e.now + regainTime
		}
	}
	first := !e.leases.heard
	if e.leases.Leases, e.leases.heard = l, true; first {
		e.evaluate()
	}
}

// leasePatience is ample for a word from the cluster worker.
const leasePatience = 500 * time.Millisecond

// awaitsLease says whether the instance was owner when the worker before this one died, and it is
// not known yet whether it may go on. Its lease outlasts that for so long.
func (i *instance) awaitsLease(e *Elector) bool {
	return e.now-e.recovered.Alive < holder.TTL/2 && i.inherited && !i.started && !e.leases.heard &&
		e.now < e.leases.patience && i.leased(e)
}

// leased says whether the instance needs a lease. An address owner has its addresses anyhow, and
// what another program of this host does nobody can forbid it.
func (i *instance) leased(e *Elector) bool {
	return e.can.Lease && e.shared == "" && !e.stopped && i.cfg.Priority.V != vrrp.PriorityOwner &&
		e.cluster().Leases(i.cfg.Name)
}

// leasedBy is another director that has the lease which the instance wants. It is not known while no
// majority answers: that one may be dead.
func (i *instance) leasedBy(e *Elector) string {
	if e.now >= e.leases.Until {
		return ""
	}
	return e.leases.Others[i.cfg.Name]
}

// unleased says why the instance may not own its addresses; empty: it may, for so long.
func (i *instance) unleased(e *Elector) (why string, until time.Duration) {
	if !e.leases.needed || !i.leased(e) {
		return "", never
	}
	l, owner, lost := &e.leases, i.m.State() == vrrp.Master, e.cluster().LeaseLost(i.cfg.Name)
	other := i.leasedBy(e)
	switch {
	case e.now < l.Until && i.lease.since <= l.Want && slices.Contains(l.Names, i.cfg.Name):
		return "", l.Until
	case l.Lost && (lost == config.WithoutQuorumVRRP || owner && lost == config.WithoutQuorumHold):
		return "", never
	case other != "":
		return other + " holds the lease", 0
	case owner && e.now < i.lease.regain:
		return "", i.lease.regain
	case l.Why != "":
		return l.Why, 0
	}
	if owner {
		return "this director's lease has expired", 0
	}
	return "this director has no lease yet", 0
}

// needLeases comes with a configuration. Who is owner goes on while it asks for its first lease.
func (e *Elector) needLeases() {
	was := e.leases.needed
	if e.leases.patience == 0 {
		e.leases.patience = e.now + leasePatience
	}
	e.leases.needed = e.can.Lease && slices.ContainsFunc(e.instances,
		func(i *instance) bool { return i.leased(e) })
	for _, i := range e.instances {
		if i.m.State() == vrrp.Master && !slices.Contains(e.leases.want.Names, i.cfg.Name) {
			i.lease.regain = e.now + regainTime
		}
	}
	if was && !e.leases.needed {
		e.leases.needed = true
		e.obeyLeases()
		e.leases.needed = false
	}
}

// obeyLeases tells instances whether they may own their addresses.
func (e *Elector) obeyLeases() {
	l := &e.leases
	l.next = never
	if !l.needed {
		return
	}
	if !l.heard && e.now < l.patience {
		l.next = l.patience
	} else if !l.heard && l.want.Number == 0 {
		e.evaluate()
	}
	for _, i := range e.instances {
		why, until := i.unleased(e)
		i.setLease(e, why)
		if i.m.State() == vrrp.Master {
			l.next = min(l.next, until)
		}
	}
}

func (i *instance) setLease(e *Elector, missing string) {
	if missing == i.lease.missing {
		return
	}
	i.lease.missing = missing
	i.step(e, vrrp.SetLease{Missing: missing})
}

// wantLeases comes last: what is not wanted any more has been given up before.
func (e *Elector) wantLeases() {
	was := e.leases.want
	if !e.leases.needed && len(was.Names) == 0 {
		return
	}
	next := holder.Want{Number: was.Number + 1}
	if was.Number == 0 { // a worker before this one has said something, too
		next.Number = uint64(max(e.now, 1))
	}
	for _, i := range e.instances {
		waits, l := i.m.Wants(), &i.lease
		if !i.started && i.leased(e) {
			return // it may be owner still
		}
		if !i.leased(e) || !waits && i.m.State() != vrrp.Master {
			l.since, l.waits = math.MaxUint64, 0
			continue
		}
		next.Names = append(next.Names, i.cfg.Name)
		next.Priorities = append(next.Priorities, i.m.Priority())
		if !waits && !slices.Contains(e.leases.Names, i.cfg.Name) {
			next.Owned = append(next.Owned, i.cfg.Name)
		}
		if l.since == math.MaxUint64 || waits && was.Number == 0 {
			l.since = next.Number
		}
		if !waits {
			l.waits = 0
		} else if l.waits == 0 {
			l.waits = e.now
		}
		if by := i.leasedBy(e); waits && by != "" && e.now >= l.begged {
			l.begged = e.now + i.cfg.AdvertInt.V
			e.emit(event.AskWitnesses{ID: e.question(), Instance: i.cfg.Name, Owner: i.source,
				Priority: i.m.Priority(),
				Of:       by, Lease: true})
		}
	}
	if !slices.Equal(next.Names, was.Names) || !slices.Equal(next.Owned, was.Owned) || was.Number == 0 {
		e.leases.want = next
		e.emit(event.WantLeases{Want: next})
	}
}

// begs takes the question of a director that is better, and cannot be owner without the lease that
// this one has.
func (i *instance) begs(e *Elector, o event.AskWitnesses) {
	at := slices.IndexFunc(e.neighbours, func(n event.Neighbour) bool { return n.Sends(o.Owner) })
	// With the same priority the first one stays owner: the other one obeys its next advert.
	if at >= 0 && i.leased(e) && o.Priority > i.m.Priority() && i.m.Outranks(o.Owner, o.Priority) {
		i.turnsDeaf(e)
		i.step(e, vrrp.Outranked{By: o.Owner, Priority: o.Priority,
			How: e.neighbours[at].Name + " is waiting for this director's lease"})
	}
}

// waitsForLease tells of an instance that would be owner and may not, or that may go on when its
// lease is over.
func (i *instance) waitsForLease(e *Elector) (c event.Condition, is bool) {
	if e.fence.lacks && i.leased(e) {
		return event.Condition{Kind: event.EventVRRPNoLease, Subject: i.cfg.Name, Reported: true, SinceAt: i.changed,
			Text: "\"takeover quorum\" cannot be enforced because the kernel has no nftables. If clusterd " +
				"hangs, this host keeps answering for the VIPs after its lease expires",
			Todo: "modprobe nf_tables, or install a kernel with nftables"}, true
	}
	c = event.Condition{Kind: event.EventVRRPNoLease, Subject: i.cfg.Name, Reported: true, SinceAt: i.lease.waits,
		Text: "this director cannot become owner without the lease that \"takeover quorum\" " +
			"requires: " + i.lease.missing,
		Todo: "restore TCP connectivity between the directors; clusterctl member list shows their addresses"}
	if by := i.leasedBy(e); by != "" {
		c.Todo = fmt.Sprintf("if this persists, find out why no adverts arrive from %s: tcpdump -ni %s vrrp",
			by,
			i.cfg.Interface.V)
	}
	return c, i.lease.missing != "" && i.lease.waits != 0
}
