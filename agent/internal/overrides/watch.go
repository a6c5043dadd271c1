package overrides

import (
	"context"
	"slices"
	"time"

	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/internal/base/pulse"
	"quorate/internal/rules/forecast"
	"quorate/node"
	"quorate/node/host/generations"
)

const (
	// maxMisses is how many queries in a row a member may leave unanswered before its last answer stops
	// restricting this director.
	maxMisses = 2
	// absentEvery is the number of rounds between queries to a disconnected member, while there is quorum.
	absentEvery = 5
)

// Watch expires local overrides, and follows the two answers of other members that restrict this
// director's elections: that they run local changes, and that they have recovered the cluster without
// it. It polls, because a stream can take longer to reconnect than an election takes.
func (s *Service) Watch(ctx context.Context) {
	misses, hasLocal, hadQuorum := map[string]int{}, map[string]bool{}, false
	for round := 0; ; round++ {
		st, removed := s.Store.State()
		if removed {
			return
		}
		quorum, dropped := st != nil && st.Status().HasQuorum, s.localOverrides().Dropped
		members := slices.DeleteFunc(slices.Clone(s.Self.Members()), func(m cluster.Member) bool {
			due := !quorum || !hadQuorum || hasLocal[m.Name] || s.Peers.Keeps(m.Name) ||
				dropped != nil && dropped.By == m.Name ||
				round%absentEvery == 0 && !slices.Contains(s.Fleet.Streams.Connected(), m.Name)
			return !due || m.Name == s.Self.Name()
		})
		hadQuorum = quorum
		next := time.Now().Add(pulse.Next(time.Second))
		for _, r := range s.Fleet.ReportsOf(ctx, members) {
			if misses[r.Member.Name]++; r.Status != nil || r.GivenUp != "" {
				delete(misses, r.Member.Name)
			} else if misses[r.Member.Name] < maxMisses {
				continue
			}
			hasLocal[r.Member.Name] = servesLocal(r.Status)
			s.Peers.SetKeeps(r.Member.Name, keptInstances(r.Status))
			dropped = s.nextDropped(dropped, r, quorum)
		}
		if dropped != nil && !s.Self.HasMember(dropped.By) {
			dropped = nil
		}
		if err := s.changeLocal(func(l *generations.LocalOverrides) error {
			l.Dropped = dropped
			return s.expireLocal(l)
		}); err != nil {
			s.Self.Log.Debug("cannot update the local overrides; retrying", "error", err)
		}
		s.SettleConfig()
		s.watchHostFile(false)
		if !pulse.Sleep(ctx, time.Until(next)) {
			return
		}
	}
}

// servesLocal reports whether a director has local changes that affect its clients.
func servesLocal(st *api.NodeStatus) bool {
	return st != nil && st.Local != nil && (st.Local.Config != nil || len(st.Local.Servers) > 0)
}

// keptInstances returns the instances that a member owns with local changes. Preempting them would undo
// those changes for the clients. An instance with a failing tracker may move all the same.
func keptInstances(st *api.NodeStatus) (names []string) {
	if !servesLocal(st) || !st.Electing() {
		return nil
	}
	for _, in := range st.Instances {
		if in.State == "MASTER" && forecast.Keeps(in) {
			names = append(names, in.Name)
		}
	}
	return names
}

// nextDropped updates the drain of a director that a recovery has dropped, given a member's answer.
//
// A drain alone is not enough: the recovered cluster may send adverts that this director rejects or never
// receives. So the director is barred from all VIPs, but only while the recovered director answers, and
// not if the old cluster still has quorum, which suggests that the recovery was a mistake.
func (s *Service) nextDropped(old *node.VIPOrder, r health.Report, quorum bool) *node.VIPOrder {
	switch {
	case old == nil && r.GivenUp == "", old != nil && old.By != r.Member.Name:
		return old
	case r.Status != nil: // it accepts this director again
		return nil
	}
	barred := r.GivenUp != "" && !quorum && !r.Member.Witness
	if old != nil && old.Barred == barred {
		return old
	}
	return &node.VIPOrder{Node: s.Self.Name(), By: r.Member.Name, Time: s.Self.Now().UTC(), Local: true,
		Dropped: true, Barred: barred}
}
