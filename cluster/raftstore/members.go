package raftstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"al.essio.dev/pkg/shellescape"
	"go.etcd.io/raft/v3/raftpb"

	"quorate/cluster"
	"quorate/cluster/replica"
)

// change is one of the member list.
type change struct {
	kind   raftpb.ConfChangeType
	member cluster.Member
}

// AddMember makes m a member. It begins as a learner, which counts for no majority; the leader
// makes it a voter once it has caught up. m must run, or soon, with a store made by InitMember. If
// m is a member already only its address and name are brought up to date. Repeating a call does no
// harm.
func (g *Group) AddMember(ctx context.Context, m cluster.Member) error {
	if err := cluster.CheckMember(m); err != nil {
		return err
	}
	err := g.changeMembers(ctx, func(r *Roster) (*change, error) {
		old, known := r.Find(m.ID)
		switch {
		case r.WasRemoved(m.ID):
			return nil, fmt.Errorf("member ID %d belonged to a removed member and cannot be reused; empty "+
				"the joining host's state directory and join again", m.ID)
		case known && old.Name == m.Name && old.Address == m.Address:
			return nil, nil
		case known:
			n := m
			n.Learner = old.Learner
			return &change{raftpb.ConfChangeUpdateNode, n}, nil
		}
		if o, clash := r.Clash(m); clash {
			return nil, fmt.Errorf("an existing member (%s at %s) already uses this name, address or key; "+
				"remove that member first", o.Name, o.Address)
		}
		n := m
		n.Learner = true
		return &change{raftpb.ConfChangeAddLearnerNode, n}, nil
	})
	if err != nil {
		return fmt.Errorf("add member %s: %w", m.Name, err)
	}
	return nil
}

// MayRemove says whether RemoveMember would be refused, and why: with a NeededError if too few of
// those who stay work, and with ErrNotLeader if another member leads. It gives those who were not
// heard of for a moment the time of an election.
func (g *Group) MayRemove(ctx context.Context, id uint64) error {
	if err := g.Barrier(ctx); err != nil {
		return err
	}
	for ticks := 2 * g.cfg.ElectionTicks; ; ticks-- {
		g.mu.RLock()
		err := g.rep.MayRemove(id)
		g.mu.RUnlock()
		if needed := (*cluster.NeededError)(nil); !errors.As(err, &needed) || ticks == 0 {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-g.done:
			return g.stopped()
		case <-time.After(g.cfg.Tick):
		}
	}
}

// RemoveMember takes the member out, and returns when a majority of those who stay knows it:
// whoever else does not, could not elect a leader together with the removed one. If that takes too
// long the member is removed all the same, and repeating the call finishes it.
//
// It works also for a member that is dead, as long as a majority of those who stay lives. The
// removed one learns it when it is connected, and stops. Only the leader removes a voter
// (ErrNotLeader); one that is to remove itself hands over first.
func (g *Group) RemoveMember(ctx context.Context, id uint64) error {
	learner := false
	err := g.MayRemove(ctx, id)
	if err == nil {
		err = g.changeMembers(ctx, func(r *Roster) (*change, error) {
			m, known := r.Find(id)
			switch {
			case !known && !r.WasRemoved(id):
				return nil, fmt.Errorf("no member has id %d", id)
			case !known && learner:
				return nil, nil
			case !known:
				m.ID = id // only to be confirmed
			}
			learner = m.Learner
			return &change{raftpb.ConfChangeRemoveNode, m}, nil
		})
	}
	if err != nil {
		return fmt.Errorf("remove member %d: %w", id, err)
	}
	return nil
}

// changeMembers proposes what plan wants until plan wants nothing more. Raft silently replaces a
// change by an empty entry while another one is under way, so a proposal that is not heard of is
// made again.
func (g *Group) changeMembers(ctx context.Context, plan func(*Roster) (*change, error)) error {
	ctx, cancel := context.WithTimeout(ctx, 2*g.cfg.RequestTimeout)
	defer cancel()
	for {
		if err := g.Barrier(ctx); err != nil {
			return err
		}
		g.mu.RLock()
		r := *g.rep.Roster()
		g.mu.RUnlock()
		req, err := plan(&r)
		if err != nil || req == nil {
			return err
		}
		_, err = g.submit(ctx, 20*g.cfg.Tick, func(id cluster.RequestID, live func() bool) replica.Event {
			return replica.Change{ID: id, Kind: req.kind, Member: req.member, Live: live}
		})
		switch {
		case err == nil:
			return nil
		case ctx.Err() == nil && errors.Is(err, cluster.ErrTimeout):
		default:
			return err
		}
	}
}

// LastHeard is when the member said something last, which it does every ten seconds at least; zero:
// not since this store was opened.
func (g *Group) LastHeard(id uint64) time.Time { return g.tr.lastHeard(id) }

// The following is what the transport asks, from its own goroutines.

func (g *Group) hello(to uint64) hello {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return hello{Protocol: protocol(g.cfg.Group), Group: g.cfg.Group, Cluster: g.rep.Roster().Cluster,
		From: g.cfg.Self,
		To:   to, Start: g.ids.prefix, Fresh: g.rep.Fresh(), Reads: cluster.CommandVersion}
}

// admit validates an incoming hello.
func (g *Group) admit(h hello) answer {
	g.mu.RLock()
	defer g.mu.RUnlock()
	a := answer{Cluster: g.rep.Roster().Cluster, From: g.cfg.Self, Start: g.ids.prefix, Fresh: g.rep.Fresh(),
		Reads: cluster.CommandVersion, Between: true}
	known, isMember := g.rep.Roster().Find(h.From.ID)
	switch {
	case h.Group != g.cfg.Group:
		a.Reason = unknownGroup
	case h.Protocol != protocol(g.cfg.Group):
		a.Reason = fmt.Sprintf("the connecting member uses protocol version %d, but %s uses version %d",
			h.Protocol, g.cfg.Self.Name, protocol(g.cfg.Group))
	case h.To != g.cfg.Self.ID:
		a.Reason = fmt.Sprintf("this is member %d (%s), not %d", g.cfg.Self.ID, g.cfg.Self.Name, h.To)
	case h.From.ID == 0:
		a.Reason = "the connecting member sent no member id"
	case h.From.ID == g.cfg.Self.ID:
		a.Reason = fmt.Sprintf("the connecting host and %s both have member ID %d", g.cfg.Self.Name,
			h.From.ID)
	case h.Cluster != 0 && a.Cluster != 0 && h.Cluster != a.Cluster:
		a.Reason = fmt.Sprintf("the connecting member belongs to cluster %x, but %s belongs to cluster %x",
			h.Cluster, g.cfg.Self.Name, a.Cluster)
	case g.rep.Roster().WasRemoved(h.From.ID):
		a.Reason, a.Removed = "the connecting member was removed from the cluster", true
	case max(h.Reads, 1) < g.rep.State().Version():
		a.Reason = outdated(h.From.Name)
	case isMember && !known.Learner && h.Fresh:
		a.Reason = fmt.Sprintf("%[1]s has lost its data, so %[2]s no longer accepts it. Run clusterctl "+
			"member remove %[1]s, then join %[1]s again",
			shellescape.Quote(known.Name), g.cfg.Self.Name)
	default:
		a.OK = true
	}
	return a
}

// outdated is about a member that would skip entries of the log, and hold another state than the
// rest.
func outdated(name string) string {
	return name + " runs an older version that cannot read the current raft log format: upgrade it"
}

// vet validates the answer to this member's hello.
func (g *Group) vet(to uint64, a answer) error {
	g.mu.RLock()
	own, members := g.rep.Roster().Cluster, g.rep.Roster().Members
	known, isMember := g.rep.Roster().Find(to)
	version := g.rep.State().Version()
	g.mu.RUnlock()
	says := a.Removed && a.From.ID == to && (own == 0 || a.Cluster == own)
	if own == 0 {
		members = g.cfg.Seeds
	}
	if g.denied(to, says, members) {
		g.reported(report{id: to, removed: true})
		return replica.ErrRemoved
	}
	switch {
	case !a.OK:
		return fmt.Errorf("refused: %s", a.Reason)
	case a.From.ID != to:
		return fmt.Errorf("reached member %d (%s) instead of the member expected at that address",
			a.From.ID, a.From.Name)
	case max(a.Reads, 1) < version:
		return errors.New(outdated(a.From.Name))
	case own != 0 && a.Cluster != 0 && own != a.Cluster:
		return fmt.Errorf("the peer belongs to cluster %x, but this member belongs to cluster %x",
			a.Cluster, own)
	case isMember && !known.Learner && a.Fresh:
		return fmt.Errorf("%[1]s has lost its data. Run clusterctl member remove %[1]s, then "+
			"join %[1]s again", shellescape.Quote(known.Name))
	}
	return nil
}

// denied notes whether a member says that this one was removed, and reports whether enough do to
// believe it.
func (g *Group) denied(by uint64, says bool, members []cluster.Member) bool {
	g.denyMu.Lock()
	defer g.denyMu.Unlock()
	g.denials = slices.DeleteFunc(g.denials, func(id uint64) bool { return id == by })
	if says {
		g.denials = append(g.denials, by)
	}
	return says && cluster.ProvesRemoval(members, g.cfg.Self.ID, g.denials)
}

// leads reports whether that member is the present leader.
func (g *Group) leads(id uint64) bool { return g.status.Load().Leader == id }

// received returns false if the store is closing.
func (g *Group) received(p parcel) bool {
	select {
	case g.recv <- p:
	case <-g.done:
		return false
	}
	if p.taken == nil {
		return true
	}
	select {
	case <-p.taken:
		return true
	case <-g.done:
		return false
	}
}

func (g *Group) reported(r report) {
	if r.failure && !r.snap {
		select {
		case g.reports <- r:
		default: // one more or less does not matter
		}
		return
	}
	select {
	case g.reports <- r:
	case <-g.done:
	}
}
