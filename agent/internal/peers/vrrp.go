package peers

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"quorate/agent/fleet"
	"quorate/agent/internal/workers"
	"quorate/api"
	"quorate/cluster"
	"quorate/node"
	"quorate/node/host/supervisor"
)

// SyncVRRP saves the peer list for the vrrp worker and notifies it of changes.
func (s *Set) SyncVRRP() {
	if !s.workers.Has(workers.VRRP) {
		return
	}
	n := &s.view
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.list == nil {
		n.list, _ = s.self.Gens.Neighbours() // otherwise the file is written again
	}
	if st := s.store.Current(); st != nil && st.Status().HasQuorum {
		n.quorum = time.Now()
	}
	// After a while without quorum, the member list may be out of date. So it may if this host has another
	// address: a member that has moved too cannot say so.
	alone := time.Since(n.quorum) > 3*time.Second || s.self.LacksAddress()
	list, members := []node.Neighbour{}, s.self.Members()
	s.mu.Lock()
	for _, m := range members {
		if m.Witness || m.Name == s.self.Name() {
			continue
		}
		o := node.Neighbour{Name: m.Name, Host: api.HostOf(m), Sources: s.sources[m.Name],
			Generation: s.generations[m.Name], Doubtful: alone, MACs: s.macs[m.Name], Keeps: s.keeps[m.Name],
			Stances: s.stances[m.Name]}
		at := slices.IndexFunc(n.list, func(o node.Neighbour) bool { return o.Name == m.Name })
		if at >= 0 && o.Generation == 0 {
			o.Generation = n.list[at].Generation
		}
		list = append(list, o)
	}
	s.mu.Unlock()
	if n.saved && reflect.DeepEqual(list, n.list) {
		return
	}
	n.list = list
	_, err := s.self.Gens.SaveNeighbours(list)
	if err == nil {
		err = s.workers.Send(workers.VRRP, supervisor.Message{Kind: supervisor.KindMembers})
	}
	if n.saved = err == nil; !n.saved {
		s.self.Log.Debug("cannot send the member list to the vrrp worker; retrying", "error", err)
	}
}

// RepeatVRRP makes the next SyncVRRP confirm the peer list to a vrrp worker that has just started.
func (s *Set) RepeatVRRP() {
	s.view.mu.Lock()
	defer s.view.mu.Unlock()
	s.view.saved = false
}

// SetKeeps records which instances a member owns with local changes, and tells the vrrp worker at once.
func (s *Set) SetKeeps(member string, instances []string) {
	s.mu.Lock()
	changed := !slices.Equal(s.keeps[member], instances)
	s.keeps[member] = instances
	s.mu.Unlock()
	if changed {
		s.SyncVRRP()
	}
}

// Keeps reports whether SetKeeps has recorded any instance for a member.
func (s *Set) Keeps(member string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.keeps[member]) > 0
}

const (
	// queryTimeout is how long a backup's query stays useful with an advert interval of one second.
	queryTimeout = time.Second
	// maxQueries limits the concurrent queries of the vrrp worker. An instance that gets no reply
	// takes over as in plain VRRP.
	maxQueries = 16
)

// Query relays the vrrp worker's queries to the other directors. Each reply is forwarded as it
// arrives, so a dead director delays nothing.
func (s *Set) Query(ctx context.Context, list []node.PeerQuery) {
	defer s.queries.Add(-1)
	if s.queries.Add(1) > maxQueries {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, m := range s.self.Members() {
		queries := slices.DeleteFunc(slices.Clone(list),
			func(q node.PeerQuery) bool { return q.Of != "" && q.Of != m.Name })
		if m.Witness || m.ID == s.self.ID().ID || len(queries) == 0 { // a witness hears no adverts
			continue
		}
		wg.Go(func() { s.queryMember(ctx, m, queries) })
	}
	wg.Wait()
}

func (s *Set) queryMember(ctx context.Context, m cluster.Member, list []node.PeerQuery) {
	got, err := s.Fleet.Client(m).Testify(ctx, list)
	if err == nil && len(got) <= len(list) {
		admits := slices.ContainsFunc(got, func(r node.PeerReply) bool { return r.Mute }) && acceptsConnection(ctx, m)
		for i := range got {
			got[i].From, got[i].Admits = m.Name, admits
		}
		err = s.workers.Send(workers.VRRP, supervisor.Message{Kind: supervisor.KindWitness, Testimony: got})
	}
	if err != nil {
		s.self.Log.Debug("a director did not answer a query about VIP owners", "member", m.Name, "error", err)
	}
}

// acceptsConnection opens a connection to a member's cluster port, because the existing ones pass a full conntrack table.
func acceptsConnection(ctx context.Context, m cluster.Member) bool {
	conn, err := fleet.Dialer(100*time.Millisecond).DialContext(ctx, "tcp", m.Address)
	if err == nil {
		_ = conn.Close()
	}
	return err == nil
}

// HandleQuery answers another director's query about the masters that this one hears.
func (s *Set) HandleQuery(r *http.Request) (any, error) {
	var q supervisor.Question
	if err := json.Unmarshal([]byte(r.URL.Query().Get("of")), &q.Witness); err != nil || q.Check() != nil {
		return nil, api.Errorf(api.CodeUsage, "invalid list of owners: %v", cmp.Or(err, q.Check()))
	}
	out := []node.PeerReply{}
	if len(q.Witness) == 0 {
		return out, nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), queryTimeout)
	defer cancel()
	err := s.workers.Ask(ctx, "vrrp", q, &out)
	if name := q.Witness[0].Contact; err == nil && len(out) > 0 && name != "" {
		out[0].Missed = s.misses(r.Context(), name)
	}
	return out, err
}

// misses reports whether a request to a member times out.
func (s *Set) misses(ctx context.Context, name string) bool {
	members := s.self.Members()
	at := slices.IndexFunc(members, func(m cluster.Member) bool { return m.Name == name })
	if at < 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, fleet.StatusBudget/2)
	defer cancel()
	_, err := s.Fleet.Client(members[at]).Me(ctx)
	return err != nil && ctx.Err() != nil
}

// QuorumLostEverywhere reports whether most voters are reachable and none of them has quorum, as
// when etcd is down. Then no director can have quorum. A member with a full disk counts as without
// quorum: it still follows its leader, but cannot store a lease renewal.
func (s *Set) QuorumLostEverywhere(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	var wg sync.WaitGroup
	var same, led atomic.Int64
	voters := 0
	for _, m := range s.self.Members() {
		if m.Learner {
			continue
		}
		voters++
		if m.ID == s.self.ID().ID {
			same.Add(1)
			continue
		}
		wg.Go(func() {
			switch st, err := s.Fleet.Client(m).Node(ctx); {
			case err != nil:
			case st.Store.HasQuorum && st.Store.Full == "":
				led.Add(1)
			default:
				same.Add(1)
			}
		})
	}
	wg.Wait()
	return led.Load() == 0 && 2*same.Load() > int64(voters)
}
