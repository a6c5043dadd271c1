package agent

import (
	"context"
	"net/http"
	"slices"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/agent/identity"
	"quorate/agent/internal/httpreq"
	"quorate/agent/internal/localstore"
	"quorate/agent/rules"
	"quorate/api"
	"quorate/cluster"
	"quorate/internal/pulse"
	"quorate/node"
)

// handleMemberRekey gives a member another key, which that one makes: no private key ever leaves
// its host. From then on its certificate names both keys, and the others take it for the same
// member. When its store is opened with the new key it tells them, and the old one is worth
// nothing.
func (s *Server) handleMemberRekey(r *http.Request) (any, error) {
	name := r.PathValue("name")
	httpreq.Describe(r, "member rekey %s", name)
	members := s.self.Members()
	i := slices.IndexFunc(members, func(m cluster.Member) bool { return m.Name == name })
	if i < 0 {
		return nil, api.Errorf(api.CodeNotFound, "no member is named %q",
			name).WithHint("clusterctl member list")
	}
	var res api.RekeyResult
	var err error
	if members[i].ID == s.self.ID().ID {
		res, err = s.rekey(r)
	} else if res, err = s.fleet.Client(members[i]).RekeyMember(r.Context(), name); err != nil &&
		api.AsError(err).Code == api.CodeUnreachable {
		err = api.Errorf(api.CodeUnreachable, "%s does not answer at %s, and only that director can "+
			"generate its key", name,
			members[i].Address).WithHint("nothing was changed. If the director's key was stolen, remove "+
			"the director: clusterctl member remove %s",
			shellescape.Quote(name))
	}
	if err == nil && !s.auth.IsMember(r) {
		s.hearKey(r.Context(), &res)
	}
	return res, err
}

// rekey replaces the key of this director.
func (s *Server) rekey(r *http.Request) (res api.RekeyResult, err error) {
	s.rekeying.Lock()
	defer s.rekeying.Unlock()
	st, err := s.store.Get()
	if err != nil {
		return res, err
	}
	if err := rules.Understood(st, 3, "replacing a director's key"); err != nil {
		return res, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), localstore.Timeout)
	defer cancel()
	// Tokens name the old key: who has stolen it could pose as this director to a host that joins.
	if err := localstore.RevokeTokens(ctx, st); err != nil {
		return res, err
	}
	id := s.self.ID()
	if err := localstore.Sync(ctx, st, identity.KeyCluster, localstore.Timeout); err != nil {
		return res, err // the others would not hear of it
	}
	if m, ok := s.self.Trust.Member(id.ID); ok && m.Key != id.Self().Key {
		return res, api.Errorf(api.CodeConflict,
			"%s already has a new key, which is being distributed to the other directors",
			id.Name).WithHint("repeat the command in a moment")
	}
	next, err := id.Rekey()
	if err != nil {
		return res, api.Errorf(api.CodeStore, "the new key cannot be saved: %v", err).
			WithHint("the old key stays in use")
	}
	s.setKeys(next)
	by := s.auth.Author(r, "")
	s.self.Log.Warn("this director's key was replaced", "by", by)
	s.self.Journal.Add(node.Entry{Time: s.self.Now().UTC(), Node: id.Name, Event: node.EventMemberRekeyed,
		Detail: id.Name + ", by " + by})
	// Not at once: who has asked for it is answered over a connection that ends with the old key.
	time.AfterFunc(listenEvery/4, s.store.Reopen)
	return api.RekeyResult{Name: id.Name, Key: next.Self().Key}, nil
}

// setKeys takes over the keys of an identity that may be older in other respects.
func (s *Server) setKeys(from *identity.Identity) {
	for {
		was := s.self.ID()
		id := *was
		id.Key, id.Cert, id.Former = from.Key, from.Cert, from.Former
		if s.self.SwapID(was, &id) {
			return
		}
	}
}

// hearKey waits until every director that answers has the new key in its list, and names the rest.
func (s *Server) hearKey(ctx context.Context, res *api.RekeyResult) {
	ctx, cancel := context.WithTimeout(ctx, moveBudget)
	defer cancel()
	for {
		silent := 0
		res.Known, res.Behind = false, nil
		for _, r := range s.fleet.Reports(ctx) {
			switch {
			case r.Status == nil:
				silent++
				res.Behind = append(res.Behind, r.Member.Name)
			case !slices.ContainsFunc(r.Status.Store.Members, func(m cluster.Member) bool {
				return m.Name == res.Name && m.Key == res.Key
			}):
				res.Behind = append(res.Behind, r.Member.Name)
			default:
				res.Known = true
			}
		}
		if res.Known && len(res.Behind) == silent {
			return
		}
		if !pulse.Sleep(ctx, 100*time.Millisecond) {
			return
		}
	}
}

// formerFor is how long a key from before is kept after the others have the new one. This
// director's copy of a store that an etcd has may be some seconds old, and what follows encrypted
// for that key.
const formerFor = time.Minute

// forgetKeys deletes them.
func (s *Server) forgetKeys() {
	s.rekeying.Lock()
	defer s.rekeying.Unlock()
	id := s.self.ID()
	m, _ := s.self.Trust.Member(id.ID)
	if len(id.Former) == 0 || m.Key != id.Self().Key || !s.self.Trust.IsCurrent() {
		s.knownSince = time.Time{}
		return
	}
	if s.knownSince.IsZero() {
		s.knownSince = s.self.Now()
	}
	if s.self.Now().Sub(s.knownSince) < formerFor {
		return
	}
	next, err := id.Forget()
	if err != nil {
		s.self.Log.Error("cannot delete the previous key; retrying", "error", err)
		return
	}
	s.setKeys(next)
}
