package auth

import (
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

// HandleUsers lists the users.
func (a *Authenticator) HandleUsers(r *http.Request) (any, error) {
	st, err := a.Store.Get()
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
		if u, err := rules.ReadUser(kv); err == nil { // an unreadable record grants nothing
			out = append(out, u)
		}
	}
	return out, nil
}

// HandleUserAdd adds a user, unless the name or key is taken.
func (a *Authenticator) HandleUserAdd(r *http.Request, req api.UserRequest) (any, error) {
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
	u := api.User{Name: req.Name, Role: req.Role, Key: req.Key, By: a.Author(r, req.By),
		Created: a.Self.Now().UTC().Truncate(time.Second)}
	if req.TTL > 0 {
		u.Expires = u.Created.Add(req.TTL)
	}
	return a.putUser(r, u, nil)
}

// HandleUserRekey replaces the caller's key. The connection proves possession of the old one.
func (a *Authenticator) HandleUserRekey(r *http.Request, req api.RekeyRequest) (any, error) {
	u, ok := a.userOf(httpreq.Key(r))
	if !ok {
		return nil, api.Errorf(api.CodeUsage, "\"clusterctl user rekey\" replaces your own user key, so you "+
			"must run it with your context file (--context)").
			WithHint("clusterctl --context NAME user rekey")
	}
	was := u
	u.Key = req.Key
	return a.putUser(r, u, &was)
}

// putUser writes a new user, or replaces was.
func (a *Authenticator) putUser(r *http.Request, u api.User, was *api.User) (any, error) {
	if u.Key == (cluster.Key{}) {
		return nil, api.Errorf(api.CodeUsage, "a user needs a key")
	}
	if was != nil {
		httpreq.Describe(r, "user rekey")
	} else {
		httpreq.Describe(r, "user add %s as %s", u.Name, u.Role)
	}
	st, err := a.Store.Get()
	if err != nil {
		return nil, err
	}
	if err := rules.Understood(st, 2, "users"); err != nil {
		return nil, err
	}
	if _, taken := a.Self.Trust.Holder(u.Key); taken || u.Key == a.Self.ID().Self().Key {
		return nil, api.Errorf(api.CodeConflict, "that key belongs to a director")
	}
	if o, taken := a.userOf(u.Key); taken {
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
				WithHint("to list the users, run clusterctl user list. To change this user's role or "+
					"issue a new context file, first run: clusterctl user remove %s",
					shellescape.Quote(u.Name))
		}
	} else if was != nil {
		return nil, api.Errorf(api.CodeNotFound, "user %s was removed", u.Name)
	} else if len(kvs) >= rules.MaxUsers {
		return nil, api.Errorf(api.CodeConflict, "the cluster already has the maximum of %d users", len(kvs)).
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
	return api.CreatedUser{User: u, Cluster: a.Self.ID().Cluster, Members: a.Self.Members()}, nil
}

// HandleUserRemove removes a user. The user's connections are closed within a second.
func (a *Authenticator) HandleUserRemove(r *http.Request) (any, error) {
	name := r.PathValue("name")
	httpreq.Describe(r, "user remove %s", name)
	st, err := a.Store.Get()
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
	if err != nil { // the record granted nothing
		u = api.User{Name: name}
	}
	return u, nil
}
