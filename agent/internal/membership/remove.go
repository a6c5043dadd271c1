package membership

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
	"quorate/agent/internal/auth"
	"quorate/agent/internal/httpreq"
	"quorate/agent/internal/localstore"
	"quorate/agent/storage"
	"quorate/api"
	"quorate/cluster"
	"quorate/internal/base/pulse"
	"quorate/internal/program/memberkey"
	"quorate/node"
)

// removeTimeout allows for a transfer of leadership, and for the remaining members to learn of the
// removal.
const removeTimeout = 2 * localstore.Timeout

// HandleRemove removes a member permanently. It can return only by joining again.
func (s *Service) HandleRemove(r *http.Request) (any, error) {
	ctx, cancel := context.WithTimeout(r.Context(), removeTimeout)
	defer cancel()
	httpreq.Describe(r, "member remove %s", r.PathValue("name"))
	return s.remove(ctx, r, r.PathValue("name"))
}

// remove removes a member here, or forwards the request to the member that can.
func (s *Service) remove(ctx context.Context, r *http.Request, name string) (cluster.Member, error) {
	for {
		var gone cluster.Member
		st, err := s.Store.Get()
		if err != nil {
			return gone, err
		}
		now := st.Status()
		to, known := remover(now, name)
		switch {
		case !now.HasQuorum || !known || to.ID == s.Self.ID().ID:
			gone, err = s.removeHere(ctx, r, st, name)
		case s.Auth.IsMember(r): // the forwarding member tries another one
			return gone, cluster.ErrNotLeader
		default: // use a new connection: the removal may close the stream before the reply arrives
			gone, err = api.NewMemberClient(to, s.Fleet.Direct(to)).RemoveMember(ctx, name)
		}
		if err == nil || api.AsError(err).Code != api.CodeNotLeader || s.Auth.IsMember(r) || ctx.Err() != nil {
			return gone, err
		}
		pulse.Sleep(ctx, 100*time.Millisecond)
	}
}

// remover selects the member that performs a removal. With raft it is the leader, which alone
// knows whether quorum would remain. With etcd it is any member except the one removed, because the
// store would refuse that member's last step, revoking the join tokens.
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

func (s *Service) removeHere(ctx context.Context, r *http.Request, st storage.Store,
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
		k, _ := memberkey.PeerKey(c.ConnectionState())
		if g, ok := inbound.Of(c); ok && k == m.Key {
			s.Gate.Conns.Keep(g) // so that the removed member gets the reply
		}
	}
	by, detail := s.Auth.Author(r, ""), m.Name
	if by == auth.Unknown { // a host that joins to replace m
		by = "member " + s.Self.Name()
	} else {
		detail += ", by " + by
	}
	if err := localstore.NoteReplenished(ctx, st); err != nil {
		s.Self.Log.Warn("cannot record that the directors lost in the recovery were replaced", "error", err)
	}
	// A leader that is asked to remove itself only hands over, and its successor starts again. There is no
	// time for both to wait for the VIPs.
	if handsOver := st.Status().Etcd == nil && m.ID == s.Self.ID().ID; !handsOver {
		s.Overrides.Evacuate(ctx, st, m.Name, by)
	}
	// The removed member may know the outstanding join tokens, and they name it as a contact. They
	// are revoked before the removal, so that none is left if this stops halfway, and again
	// afterwards, in case it created more.
	if err := localstore.RevokeTokens(ctx, st, cluster.Op{Key: identity.KeyRemoved + name,
		Value: cluster.JSON(m)}); err != nil {
		return m, fmt.Errorf("cannot revoke the join tokens before removing %s: %w", name, err)
	}
	if err := st.RemoveMember(ctx, m.ID); err != nil {
		if !slices.ContainsFunc(st.Status().Members, func(o cluster.Member) bool { return o.ID == m.ID }) &&
			!errors.Is(err, cluster.ErrNotLeader) {
			return m, notReplicated(name, err)
		}
		return m, notRemoved(name, err)
	}
	if err := localstore.RevokeTokens(ctx, st); err != nil {
		return m, api.Errorf(api.CodeStore,
			"%[1]s was removed, but could rejoin with an old join token. Revoking the tokens failed: %[2]v",
			name, err).
			WithHint("run clusterctl token list, then clusterctl token revoke for each token")
	}
	s.Self.Log.Warn("member removed", "name", m.Name, "by", by)
	s.Self.Journal.Add(node.Entry{Time: s.Self.Now().UTC(), Node: s.Self.Name(), Event: node.EventMemberRemoved,
		Detail: detail})
	return m, nil
}

// notRemoved explains why a removal was refused.
func notRemoved(name string, err error) error {
	var needed *cluster.NeededError
	var elsewhere *cluster.StoreError
	switch {
	case errors.As(err, &elsewhere): // it already has a hint
	case errors.As(err, &needed) && len(needed.Silent) > 0:
		which := strings.Join(needed.Silent, " or ")
		return api.Errorf(api.CodeNoQuorum, "cannot remove %s while there is no answer from %s, because "+
			"the cluster would lose its quorum", name, which).
			WithHint("start clusterd on %s and try again. If a host is permanently lost, remove that host "+
				"first: clusterctl member remove %s",
				which, shellescape.Quote(needed.Silent[0]))
	case errors.As(err, &needed):
		return api.Errorf(api.CodeNoQuorum, "%s was not removed: %s", name,
			needed).WithHint("repeat the command in a moment")
	case errors.Is(err, cluster.ErrNoQuorum):
		return api.Errorf(api.CodeNoQuorum, "%s was not removed: %v", name, err).
			WithHint("a removal needs cluster quorum, so start clusterd on the missing directors. If they " +
				"are permanently lost, see clusterctl recover --help")
	}
	return fmt.Errorf("cannot remove %s: %w", name, err)
}

// notReplicated is the error for a removal that has happened but has not reached a majority.
func notReplicated(name string, err error) error {
	return api.Errorf(api.AsError(err).Code,
		"the removal of %s is incomplete, because too few members have confirmed it: %v",
		name, err).
		WithHint("%[1]s could still act as a member. Keep it off the network, start clusterd on the "+
			"unreachable members, then repeat: clusterctl member remove %[1]s",
			shellescape.Quote(name))
}
