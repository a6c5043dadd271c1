package membership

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
	"quorate/api/health"
	"quorate/cluster"
	"quorate/internal/base/pulse"
	"quorate/node"
)

// HandleRekey replaces a member's key. That member generates the new key, so no private key leaves
// its host. Its certificate then names both keys, and the others accept it as the same member. Once
// its store has reopened and announced the new key, the old one is invalid.
func (s *Service) HandleRekey(r *http.Request) (any, error) {
	name := r.PathValue("name")
	httpreq.Describe(r, "member rekey %s", name)
	member, err := s.member(name)
	if err != nil {
		return nil, err
	}
	var res api.RekeyResult
	if member.ID == s.Self.ID().ID {
		res, err = s.rekey(r)
	} else if res, err = s.Fleet.Client(member).RekeyMember(r.Context(), name); err != nil &&
		api.AsError(err).Code == api.CodeUnreachable {
		err = api.Errorf(api.CodeUnreachable, "cannot rekey %s, which does not answer at %s; a director "+
			"must be running to generate its new key", name,
			member.Address).WithHint("nothing was changed. If the director's key was stolen, remove "+
			"the director: clusterctl member remove %s",
			shellescape.Quote(name))
	}
	if err == nil && !s.Auth.IsMember(r) {
		s.awaitKey(r.Context(), &res)
	}
	return res, err
}

// rekey replaces this director's key.
func (s *Service) rekey(r *http.Request) (res api.RekeyResult, err error) {
	s.rekeying.Lock()
	defer s.rekeying.Unlock()
	st, err := s.Store.Get()
	if err != nil {
		return res, err
	}
	if err := rules.Understood(st, 3, "replacing a director's key"); err != nil {
		return res, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), localstore.Timeout)
	defer cancel()
	// Tokens name the old key, so a thief could use it to pose as this director to a joining host.
	if err := localstore.RevokeTokens(ctx, st); err != nil {
		return res, err
	}
	id := s.Self.ID()
	if err := localstore.Sync(ctx, st, identity.KeyCluster, localstore.Timeout); err != nil {
		return res, err // the new key could not be announced
	}
	if m, ok := s.Self.Trust.Member(id.ID); ok && m.Key != id.Self().Key {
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
	by := s.Auth.Author(r, "")
	s.Self.Log.Warn("this director's key was replaced", "by", by)
	s.Self.Journal.Add(node.Entry{Time: s.Self.Now().UTC(), Node: id.Name, Event: node.EventMemberRekeyed,
		Detail: id.Name + ", by " + by})
	// Delayed, because the reply goes over a connection that is closed with the old key.
	time.AfterFunc(listenInterval/4, s.Store.Reopen)
	return api.RekeyResult{Name: id.Name, Key: next.Self().Key}, nil
}

// setKeys adopts the keys of an identity whose other fields may be out of date.
func (s *Service) setKeys(from *identity.Identity) {
	for {
		was := s.Self.ID()
		id := *was
		id.Key, id.Cert, id.Former = from.Key, from.Cert, from.Former
		if s.Self.SwapID(was, &id) {
			return
		}
	}
}

// awaitKey waits until every reachable director refuses the old key.
func (s *Service) awaitKey(ctx context.Context, res *api.RekeyResult) {
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	for !keyReplaced(s.Fleet.Reports(ctx), res) {
		if !pulse.Sleep(ctx, 100*time.Millisecond) {
			return
		}
	}
}

// keyReplaced sets Known and Behind, and reports whether only unreachable directors are behind.
func keyReplaced(reports []health.Report, res *api.RekeyResult) bool {
	silent := 0
	res.Known, res.Behind = false, nil
	for _, r := range reports {
		if r.Status == nil {
			silent++
		} else if slices.ContainsFunc(r.Status.Store.Members, func(m cluster.Member) bool {
			return m.Name == res.Name && m.Key == res.Key
		}) {
			if res.Known = true; !slices.Contains(r.Status.StaleKeys, res.Name) {
				continue
			}
		}
		res.Behind = append(res.Behind, r.Member.Name)
	}
	return res.Known && len(res.Behind) == silent
}

// keepOldKeys is how long old keys are kept after the cluster has the new one. The local copy of an
// etcd store may be a few seconds behind, and the changes that follow it may be encrypted for an
// old key.
const keepOldKeys = time.Minute

func (s *Service) deleteOldKeys() {
	s.rekeying.Lock()
	defer s.rekeying.Unlock()
	id := s.Self.ID()
	m, _ := s.Self.Trust.Member(id.ID)
	if len(id.Former) == 0 || m.Key != id.Self().Key || !s.Self.Trust.IsCurrent() {
		s.keyKnownSince = time.Time{}
		return
	}
	if s.keyKnownSince.IsZero() {
		s.keyKnownSince = s.Self.Now()
	}
	if s.Self.Now().Sub(s.keyKnownSince) < keepOldKeys {
		return
	}
	next, err := id.Forget()
	if err != nil {
		s.Self.Log.Error("cannot delete the previous key; retrying", "error", err)
		return
	}
	s.setKeys(next)
}
