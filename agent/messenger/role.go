package messenger

import (
	"cmp"
	"context"
	"slices"
	"time"

	"quorate/agent/fleet"
	"quorate/api"
	"quorate/cluster"
	"quorate/internal/base/pulse"
)

// watchRole finds out until ctx ends whether this director is the one to send.
func (m *Messenger) watchRole(ctx context.Context) {
	for ctx.Err() == nil {
		m.say(m.role(ctx))
		pulse.Sleep(ctx, pulse.Next(roleEvery))
	}
}

// role makes this director the sender if it leads the cluster or, if no leader answers for a while, is the
// first of those that answer it.
func (m *Messenger) role(ctx context.Context) role {
	var now cluster.Status
	if st := m.cfg.Store(); st != nil {
		now = st.Status()
	}
	self, began, away := m.cfg.Fleet.Self().ID, time.Now(), now.Unreached
	if now.Etcd != nil && m.wanted.Load() { // there are no heartbeats between the members
		away = m.unreached(ctx)
	}
	if m.standsInForLossy(now) {
		m.led, m.whole = began, began
		return role{sends: true}
	}
	// With etcd, a lost leader keeps its title for a while. With Raft, quorum proves that it is heard.
	if now.HasQuorum && now.Leader != 0 && (now.Etcd == nil || !slices.Contains(away, now.Leader)) {
		if m.led = began; len(away) == 0 {
			m.whole = began
			return role{sends: now.Leader == self}
		}
		return role{now.Leader == self, time.Since(m.whole)}
	}
	if began.Sub(m.led) < leaderless || !m.wanted.Load() || isOutside(m.cfg.Fleet.Own()) {
		return role{}
	}
	if now.Etcd == nil {
		away = m.unreached(ctx)
	}
	first := !slices.ContainsFunc(m.cfg.Fleet.All(), func(o cluster.Member) bool {
		return o.ID < self && !slices.Contains(away, o.ID)
	})
	return role{first, time.Since(m.whole)}
}

// isOutside reports whether a host must leave the alerts to the members: it was removed, or is a
// running member's clone.
func isOutside(st api.NodeStatus) bool {
	isClone := st.Location != nil && st.Location.Clone != nil && st.Location.Clone.OriginalRuns
	return st.Removed != nil || isClone
}

// standsInForLossy reports whether this director sends because another one loses packets. Leadership then changes too
// often for any leader to get a message out, so the first member with a sound link sends, unless such a member leads.
func (m *Messenger) standsInForLossy(now cluster.Status) bool {
	f, all := m.cfg.Fleet, now.Members
	sound := slices.DeleteFunc(slices.Clone(all), func(o cluster.Member) bool { return f.IsLossy(o.ID) })
	hasSoundLeader := now.HasQuorum && now.Leader != 0 && !f.IsLossy(now.Leader)
	if len(sound) == 0 || len(sound) == len(all) || hasSoundLeader {
		return false
	}
	return slices.MinFunc(sound, func(a, b cluster.Member) int { return cmp.Compare(a.ID, b.ID) }).ID == f.Self().ID
}

// unreached returns the other members that do not answer a trivial request.
func (m *Messenger) unreached(ctx context.Context) (ids []uint64) {
	ctx, cancel := context.WithTimeout(ctx, fleet.StatusBudget)
	defer cancel()
	answers := fleet.Ask(ctx, m.cfg.Fleet, func(string) bool { return true },
		func(context.Context) (bool, error) { return true, nil },
		func(ctx context.Context, c *api.Client) (bool, error) {
			_, err := c.Me(ctx)
			return true, err
		})
	for _, o := range m.cfg.Fleet.All() {
		if slices.ContainsFunc(answers, func(a api.Answer[bool]) bool { return a.Node == o.Name && a.Err != nil }) {
			ids = append(ids, o.ID)
		}
	}
	return ids
}
