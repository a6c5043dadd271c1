package agent

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/agent/identity"
	"quorate/agent/inbound"
	"quorate/agent/internal/httpreq"
	"quorate/agent/internal/localstore"
	"quorate/agent/storage"
	"quorate/api"
	"quorate/cluster"
	"quorate/internal/pulse"
	"quorate/node"
)

// removeBudget is how long a removal may take: the leader may have to hand over first, and those
// who stay must learn of it.
const removeBudget = 2 * localstore.Timeout

// handleMemberRemove takes a member out of the cluster for good: it can come back only by joining
// anew.
func (s *Server) handleMemberRemove(r *http.Request) (any, error) {
	ctx, cancel := context.WithTimeout(r.Context(), removeBudget)
	defer cancel()
	httpreq.Describe(r, "member remove %s", r.PathValue("name"))
	return s.takeOut(ctx, r, r.PathValue("name"))
}

// takeOut does so, wherever the leader is. r is whose wish that is.
func (s *Server) takeOut(ctx context.Context, r *http.Request, name string) (cluster.Member, error) {
	for {
		var gone cluster.Member
		st, err := s.store.Get()
		if err != nil {
			return gone, err
		}
		now := st.Status()
		to, known := remover(now, name)
		switch {
		case !now.HasQuorum || !known || to.ID == s.self.ID().ID:
			gone, err = s.removeMember(ctx, r, st, name)
		case s.auth.IsMember(r): // who asks does so again, elsewhere
			return gone, cluster.ErrNotLeader
		default: // the standing connection may end with a membership, before the answer
			gone, err = api.NewMemberClient(to, s.fleet.Direct(to)).RemoveMember(ctx, name)
		}
		if err == nil || api.AsError(err).Code != api.CodeNotLeader || s.auth.IsMember(r) || ctx.Err() != nil {
			return gone, err
		}
		pulse.Sleep(ctx, 100*time.Millisecond)
	}
}

// remover is who takes that member out: the leader, which alone knows who would be missing. With an
// etcd anybody can but the member itself, whose last step, revoking join tokens, the store would
// refuse.
func remover(now cluster.Status, name string) (cluster.Member, bool) {
	if now.Etcd != nil && now.Self.Name != name {
		return now.Self, true
	}
	i := slices.IndexFunc(now.Members, func(m cluster.Member) bool {
		if now.Etcd != nil {
			return m.Name != name && !m.Learner
		}
		return m.ID == now.Leader
	})
	if i < 0 {
		return cluster.Member{}, false
	}
	return now.Members[i], true
}

// removeMember does so here.
func (s *Server) removeMember(ctx context.Context, r *http.Request, st storage.Store,
	name string) (cluster.Member, error) {
	members := st.Status().Members
	i := slices.IndexFunc(members, func(m cluster.Member) bool { return m.Name == name })
	var m cluster.Member
	if i >= 0 {
		m = members[i]
	} else if kv, err := st.Get(ctx, identity.KeyRemoved+name); err != nil || json.Unmarshal(kv.Value,
		&m) != nil {
		return m, api.Errorf(api.CodeNotFound, "no member is named %q",
			name).WithHint("clusterctl status lists them")
	}
	if i >= 0 && len(members) == 1 {
		return m, api.Errorf(api.CodeUsage, "%s is the only member",
			name).WithHint("to dissolve the cluster, stop clusterd and remove its state directory")
	}
	if err := st.MayRemove(ctx, m.ID); err != nil {
		return m, notRemoved(name, err)
	}
	if c, ok := httpreq.Conn(r).(*tls.Conn); ok {
		k, _ := identity.PeerKey(c.ConnectionState())
		if g, ok := inbound.Of(c); ok && k == m.Key {
			s.gate.Conns.Keep(g) // to hear the answer
		}
	}
	s.overrides.Evacuate(ctx, st, m.Name, s.auth.Author(r, ""))
	// The removed member may know the join tokens that are under way, and is named in them as one
	// to ask. They go before it does, so that none is left if this stops half-way, and those that
	// it made meanwhile go after it.
	if err := localstore.RevokeTokens(ctx, st, cluster.Op{Key: identity.KeyRemoved + name,
		Value: cluster.JSON(m)}); err != nil {
		return m, fmt.Errorf("revoke the join tokens before %s is removed: %w", name, err)
	}
	if err := st.RemoveMember(ctx, m.ID); err != nil {
		if !slices.ContainsFunc(st.Status().Members, func(o cluster.Member) bool { return o.ID == m.ID }) &&
			!errors.Is(err, cluster.ErrNotLeader) {
			return m, notKnown(name, err)
		}
		return m, notRemoved(name, err)
	}
	if err := localstore.RevokeTokens(ctx, st); err != nil {
		return m, api.Errorf(api.CodeStore,
			"%s is removed, but join tokens that it may know could not be revoked: %v", name, err).
			WithHint("run clusterctl token list, then clusterctl token revoke for each token")
	}
	s.self.Log.Warn("member removed", "name", m.Name, "by", s.auth.Author(r, ""))
	s.self.Journal.Add(node.Entry{Time: s.self.Now().UTC(), Node: s.self.Name(), Event: node.EventMemberRemoved,
		Detail: m.Name + ", by " + s.auth.Author(r, "")})
	return m, nil
}

// notRemoved explains why a member is one still.
func notRemoved(name string, err error) error {
	var needed *cluster.NeededError
	var elsewhere *cluster.StoreError
	switch {
	case errors.As(err, &elsewhere): // says what to do
	case errors.As(err, &needed) && len(needed.Silent) > 0:
		which := strings.Join(needed.Silent, " or ")
		return api.Errorf(api.CodeNoQuorum, "%s was not removed: %s", name, needed).
			WithHint("start clusterd on %s first; or, if it is permanently lost, remove it first: "+
				"clusterctl member remove %s",
				which, shellescape.Quote(needed.Silent[0]))
	case errors.As(err, &needed):
		return api.Errorf(api.CodeNoQuorum, "%s was not removed: %s", name,
			needed).WithHint("repeat the command in a moment")
	case errors.Is(err, cluster.ErrNoQuorum):
		return api.Errorf(api.CodeNoQuorum, "%s was not removed: %v", name, err).
			WithHint("a removal needs cluster quorum: start clusterd on the missing directors; if they " +
				"are permanently lost: clusterctl recover --help")
	}
	return fmt.Errorf("remove %s: %w", name, err)
}

// notKnown is the error of a removal that has happened, and that too few know of.
func notKnown(name string, err error) error {
	return api.Errorf(api.AsError(err).Code,
		"%s is removed, but the removal has not reached a majority of the remaining members yet: %v",
		name, err).
		WithHint("%[1]s could still form a majority with the members that do not know about the removal. "+
			"Keep the removed host off the network, start clusterd on the missing directors, then "+
			"repeat: clusterctl member remove %[1]s",
			shellescape.Quote(name))
}
