package membership

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"time"

	"quorate/agent/identity"
	"quorate/agent/internal/httpreq"
	"quorate/agent/internal/localstore"
	"quorate/agent/rules"
	"quorate/api"
	"quorate/cluster"
)

// HandleTokens lists the join tokens. Their secrets are not stored.
func (s *Service) HandleTokens(r *http.Request) (any, error) {
	st, err := s.Store.Get()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), localstore.Timeout)
	defer cancel()
	kvs, _, err := st.Range(ctx, identity.KeyTokens)
	if err != nil {
		return nil, err
	}
	out := []api.TokenRecord{}
	for _, kv := range kvs {
		var t api.TokenRecord
		if json.Unmarshal(kv.Value, &t) != nil {
			continue // it admits nobody, and is deleted when the next token is created
		}
		t.Hash, t.ProofKey = strings.TrimPrefix(kv.Key, identity.KeyTokens), nil
		out = append(out, t)
	}
	slices.SortFunc(out, func(a, b api.TokenRecord) int { return a.Created.Compare(b.Created) })
	return out, nil
}

// HandleTokenCreate creates a join token, and deletes those that expired more than a day ago.
func (s *Service) HandleTokenCreate(r *http.Request, req api.TokenRequest) (any, error) {
	if req.Replaces != "" {
		httpreq.Describe(r, "member replace %s (token valid for %s)", req.Replaces, req.TTL)
	} else {
		httpreq.Describe(r, "token create for %s, valid for %s", api.Plural(max(req.Uses, 1), "host"),
			req.TTL)
	}
	now := s.Self.Now()
	rec, err := identity.NewTokenRecord(req, s.Auth.Author(r, req.By), now)
	if err != nil {
		return nil, err
	}
	st, err := s.Store.Get()
	if err != nil {
		return nil, err
	}
	if req.Replaces != "" {
		if err := rules.Understood(st, 2, "a token to replace a member"); err != nil {
			return nil, err
		}
		if !s.Self.HasMember(req.Replaces) {
			return nil, api.Errorf(api.CodeNotFound, "no member is named %q", req.Replaces).
				WithHint("to list the members, run clusterctl member list; to add a director, run " +
					"clusterctl member add")
		}
	}
	ctx, cancel := context.WithTimeout(r.Context(), localstore.Timeout)
	defer cancel()
	self := s.Self.ID().Self()
	named := []cluster.Member{self}
	for _, m := range s.Self.Members() {
		if m.ID != self.ID && m.Key != (cluster.Key{}) && len(named) < 5 && m.Name != req.Replaces {
			named = append(named, m)
		}
	}
	tok, err := identity.NewToken(named)
	if err != nil {
		return nil, err
	}
	text := tok.String()
	if req.Secret != "" {
		if tok, err = renewSecret(ctx, st, req.Secret); err != nil {
			return nil, err
		}
		text, rec.ProofKey = "", tok.ProofKey()
	}
	ops := []cluster.Op{{Key: identity.KeyTokens + tok.Hash(), Value: cluster.JSON(rec)}}
	all, _ := st.LocalRange(identity.KeyTokens)
	all = slices.DeleteFunc(slices.Clone(all), func(kv cluster.KV) bool { return kv.Key == ops[0].Key })
	left := len(all)
	for _, kv := range all {
		var t api.TokenRecord
		if json.Unmarshal(kv.Value, &t) != nil || now.Sub(t.Expires) > 24*time.Hour {
			ops = append(ops, cluster.Op{Key: kv.Key})
			left--
		}
	}
	if left >= rules.MaxTokens {
		return nil, api.Errorf(api.CodeConflict, "the cluster already has the maximum of %d join tokens",
			left).WithHint("run clusterctl token list, then clusterctl token revoke for unused tokens")
	}
	if _, err := st.Txn(ctx, cluster.Txn{Then: ops}); err != nil {
		return nil, err
	}
	return api.CreatedToken{Token: text, Hash: tok.Hash(), Expires: rec.Expires}, nil
}

// HandleTokenRevoke deletes the token with a given hash or hash prefix.
func (s *Service) HandleTokenRevoke(r *http.Request) (any, error) {
	prefix := r.PathValue("hash")
	st, err := s.Store.Get()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), localstore.Timeout)
	defer cancel()
	kvs, _, err := st.Range(ctx, identity.KeyTokens+prefix)
	if err != nil {
		return nil, err
	}
	switch {
	case len(kvs) == 0:
		return nil, api.Errorf(api.CodeNotFound, "no join token has a hash that begins with %q",
			prefix).WithHint("clusterctl token list")
	case len(kvs) > 1:
		return nil, api.Errorf(api.CodeUsage, "%d tokens have a hash that begins with %q", len(kvs),
			prefix).WithHint("give a longer prefix")
	}
	if _, err := st.Txn(ctx, cluster.Txn{Then: []cluster.Op{{Key: kvs[0].Key}}}); err != nil {
		return nil, err
	}
	return map[string]string{"revoked": strings.TrimPrefix(kvs[0].Key, identity.KeyTokens)}, nil
}
