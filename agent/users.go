package agent

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/agent/identity"
	"quorate/agent/internal/httpreq"
	"quorate/agent/internal/localstore"
	"quorate/agent/rules"
	"quorate/api"
	"quorate/cluster"
)

// userOf is the user whose key that is, by this director's copy of the store.
func (s *Server) userOf(k cluster.Key) (api.User, bool) {
	st := s.store.Current()
	if st == nil || k == (cluster.Key{}) {
		return api.User{}, false
	}
	for _, kv := range first(st.LocalRange(identity.KeyUsers)) {
		if !bytes.Contains(kv.Value, []byte(k.String())) {
			continue // no need to read it
		}
		if u, err := rules.ReadUser(kv); err == nil && u.Key == k {
			return u, true
		}
	}
	return api.User{}, false
}

// users are those whose keys are good now.
func (s *Server) users() (out []api.User) {
	st := s.store.Current()
	if st == nil {
		return nil
	}
	for _, kv := range first(st.LocalRange(identity.KeyUsers)) {
		if u, err := rules.ReadUser(kv); err == nil && !u.Expired(s.self.Now()) {
			out = append(out, u)
		}
	}
	return out
}

// handleUsers lists who may use the cluster from elsewhere.
func (s *Server) handleUsers(r *http.Request) (any, error) {
	st, err := s.store.Get()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), localstore.Timeout)
	defer cancel()
	kvs, _, err := st.Range(ctx, identity.KeyUsers)
	if err != nil {
		return nil, err
	}
	out := []api.User{}
	for _, kv := range kvs {
		if u, err := rules.ReadUser(kv); err == nil { // what cannot be read lets nobody in
			out = append(out, u)
		}
	}
	return out, nil
}

// handleUserAdd makes a user, or refuses if there is one of that name or with that key.
func (s *Server) handleUserAdd(r *http.Request) (any, error) {
	var req api.UserRequest
	if err := httpreq.ReadJSON(r, &req); err != nil {
		return nil, err
	}
	if err := identity.CheckName(req.Name); err != nil {
		return nil, api.Errorf(api.CodeUsage, "%s", strings.Replace(err.Error(), "node", "user", 1))
	}
	if !req.Role.Known() {
		return nil, api.Errorf(api.CodeUsage, "unknown role %q: expected viewer, operator or admin", req.Role)
	}
	if req.TTL < 0 || req.TTL > 100*365*24*time.Hour {
		return nil, api.Errorf(api.CodeUsage, "invalid user lifetime %s: it must be between 0 and 100 years",
			req.TTL)
	}
	u := api.User{Name: req.Name, Role: req.Role, Key: req.Key, By: s.author(r, req.By),
		Created: s.self.Now().UTC().Truncate(time.Second)}
	if req.TTL > 0 {
		u.Expires = u.Created.Add(req.TTL)
	}
	return s.putUser(r, u, nil)
}

// handleRekey gives a user another key. That the connection holds the old one is the proof.
func (s *Server) handleRekey(r *http.Request) (any, error) {
	var req api.RekeyRequest
	if err := httpreq.ReadJSON(r, &req); err != nil {
		return nil, err
	}
	u, ok := s.userOf(httpreq.Key(r))
	if !ok {
		return nil, api.Errorf(api.CodeUsage, "\"clusterctl user rekey\" replaces the caller's own key, so "+
			"it must be run with a user's context").
			WithHint("clusterctl --context NAME user rekey")
	}
	was := u
	u.Key = req.Key
	return s.putUser(r, u, &was)
}

// putUser writes a user who is new, or was what was says.
func (s *Server) putUser(r *http.Request, u api.User, was *api.User) (any, error) {
	if u.Key == (cluster.Key{}) {
		return nil, api.Errorf(api.CodeUsage, "a user needs a key")
	}
	if was != nil {
		httpreq.Describe(r, "user rekey")
	} else {
		httpreq.Describe(r, "user add %s as %s", u.Name, u.Role)
	}
	st, err := s.store.Get()
	if err != nil {
		return nil, err
	}
	if err := rules.Understood(st, 2, "users"); err != nil {
		return nil, err
	}
	if _, taken := s.self.Trust.Holder(u.Key); taken || u.Key == s.self.ID().Self().Key {
		return nil, api.Errorf(api.CodeConflict, "that key belongs to a director")
	}
	if o, taken := s.userOf(u.Key); taken {
		return nil, api.Errorf(api.CodeConflict, "that key belongs to user %s", o.Name)
	}
	ctx, cancel := context.WithTimeout(r.Context(), localstore.Timeout)
	defer cancel()
	kvs, _, err := st.Range(ctx, identity.KeyUsers)
	if err != nil {
		return nil, err
	}
	key := identity.KeyUsers + u.Name
	rev := int64(0)
	if i := slices.IndexFunc(kvs, func(kv cluster.KV) bool { return kv.Key == key }); i >= 0 {
		rev = kvs[i].ModRev
		if now, err := rules.ReadUser(kvs[i]); err == nil && (was == nil || now.Key != was.Key) {
			return nil, api.Errorf(api.CodeConflict, "user %s already exists", u.Name).
				WithHint("clusterctl user list shows the users. To change the role or issue a new context "+
					"file, first run: clusterctl user remove %s",
					shellescape.Quote(u.Name))
		}
	} else if was != nil {
		return nil, api.Errorf(api.CodeNotFound, "user %s was removed", u.Name)
	} else if len(kvs) >= rules.MaxUsers {
		return nil, api.Errorf(api.CodeConflict, "there are already %d users", len(kvs)).
			WithHint("run clusterctl user list, then clusterctl user remove for users who no " +
				"longer need access")
	}
	res, err := st.Txn(ctx, cluster.CompareAndSwap(key, rev, u))
	if err != nil {
		return nil, err
	}
	if !res.Succeeded {
		return nil, api.Errorf(api.CodeConflict, "user %s was changed by another request at the same time",
			u.Name).
			WithHint("clusterctl user list")
	}
	return api.CreatedUser{User: u, Cluster: s.self.ID().Cluster, Members: s.self.Members()}, nil
}

// handleUserRemove makes a user's key useless. Connections that it has open end within a second.
func (s *Server) handleUserRemove(r *http.Request) (any, error) {
	name := r.PathValue("name")
	httpreq.Describe(r, "user remove %s", name)
	st, err := s.store.Get()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), localstore.Timeout)
	defer cancel()
	kv, err := st.Get(ctx, identity.KeyUsers+name)
	if errors.Is(err, cluster.ErrNotFound) {
		return nil, api.Errorf(api.CodeNotFound, "there is no user %q", name).WithHint("clusterctl user list")
	}
	if err != nil {
		return nil, err
	}
	if _, err := st.Txn(ctx, cluster.Txn{Then: []cluster.Op{{Key: kv.Key}}}); err != nil {
		return nil, err
	}
	u, err := rules.ReadUser(kv)
	if err != nil { // it let nobody in
		u = api.User{Name: name}
	}
	return u, nil
}
