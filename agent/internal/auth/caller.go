package auth

import (
	"bytes"
	"crypto/tls"
	"net"
	"net/http"
	"os"
	"slices"

	"al.essio.dev/pkg/shellescape"

	"quorate/agent/identity"
	"quorate/agent/inbound"
	"quorate/agent/internal/httpreq"
	"quorate/agent/internal/local"
	"quorate/agent/internal/localstore"
	"quorate/agent/rules"
	"quorate/api"
	"quorate/cluster"
	"quorate/internal/program/memberkey"
	"quorate/internal/rules/problem"
)

// Authenticator identifies the callers of the API.
type Authenticator struct {
	Self  *local.Self
	Store *localstore.Manager
	Gate  *Gate
}

// Unknown is the author of a request from an unidentified caller.
const Unknown = "unknown"

// Author names the caller by what this director can verify: the user on the control socket, the
// holder of the TLS key, or the dashboard ticket. claimed is the client's own statement, such as
// the user behind sudo, and is marked as such.
func (a *Authenticator) Author(r *http.Request, claimed string) string {
	name := Unknown
	switch c := httpreq.Conn(r).(type) {
	case *net.UnixConn:
		name = peerUser(c)
		if claimed == name {
			claimed = ""
		}
		name += "@" + a.Self.Name()
	case *tls.Conn:
		if k, ok := memberkey.PeerKey(c.ConnectionState()); ok {
			if m, ok := a.Self.Trust.Holder(k); ok {
				name = "member " + m.Name + "@" + a.Self.Name()
			} else if u, ok := a.userOf(k); ok {
				name = "user " + u.Name + "@" + a.Self.Name()
			}
		}
	case Internal:
		if t, ok := a.Visitor(r); ok {
			name = t.Name
		}
	}
	return rules.Author{Verified: name, Claimed: api.Printable(claimed, 64)}.String()
}

// Origin describes where a request came from.
func Origin(r *http.Request) string {
	if c, ok := httpreq.Conn(r).(*net.UnixConn); ok {
		if login := peerLogin(c); login != "" {
			return "control socket, logged in as " + login
		}
		return "control socket"
	}
	if isInternal(r) {
		from, _, _ := net.SplitHostPort(r.Header.Get(FromHeader))
		return "dashboard, from " + from
	}
	from, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		return "nowhere"
	}
	return from
}

// RoleByKey returns the role of the connection's TLS key.
func (a *Authenticator) RoleByKey(r *http.Request) api.Role { return a.RoleOfKey(httpreq.Key(r)) }

// RoleOfKey returns the current role of a key. Directors are admins, because their keys can write
// to the store anyway.
func (a *Authenticator) RoleOfKey(k cluster.Key) api.Role {
	if _, ok := a.Self.Trust.Holder(k); ok {
		return api.Admin
	}
	if u, ok := a.userOf(k); ok && !u.Expired(a.Self.Now()) {
		return u.Role
	}
	return api.Anybody
}

// RoleBySocket returns the role of a local user. Root and the user running clusterd are admins.
// Others can connect only through the socket's group, and get the role that the policy gives to it.
func (a *Authenticator) RoleBySocket(r *http.Request) api.Role {
	c, ok := httpreq.Conn(r).(*net.UnixConn)
	if !ok {
		return api.Anybody
	}
	cred, err := peerCred(c)
	if err != nil {
		return api.Anybody
	}
	if cred.Uid == 0 || int(cred.Uid) == os.Geteuid() {
		return api.Admin
	}
	group, role, err := a.Self.Gens.Policy.Socket()
	if err != nil || group == "" || !api.Role(role).Known() {
		return api.Anybody
	}
	return api.Role(role)
}

// IsMember reports whether a request comes from another director.
func (a *Authenticator) IsMember(r *http.Request) bool {
	_, ok := a.Self.Trust.Holder(httpreq.Key(r))
	return ok
}

// IsKnown reports whether the caller has a name. Requests from unknown callers are only counted, or
// they would crowd out the audit log.
func (a *Authenticator) IsKnown(r *http.Request) bool {
	if r.TLS == nil {
		return true
	}
	_, user := a.userOf(httpreq.Key(r))
	return user || a.IsMember(r)
}

// Recheck checks the role of a remote caller that requests a change against the current members and
// users. This director may have missed the caller's removal.
func (a *Authenticator) Recheck(r *http.Request, roleOf func(*http.Request) api.Role, needs api.Role) error {
	if r.TLS == nil && !isInternal(r) || r.Method == http.MethodGet || r.URL.Path == "/api/v1/check" ||
		r.URL.Path == "/api/v1/deliver" {
		return nil
	}
	st, err := a.Store.Get()
	if err != nil {
		return err
	}
	if err := localstore.Sync(r.Context(), st, identity.KeyCluster, localstore.Timeout); err != nil {
		return err
	}
	if role := roleOf(r); !role.May(needs) {
		return a.Deny(r, role, needs)
	}
	return nil
}

// Deny returns the error for a caller whose role is insufficient, and records unknown callers.
func (a *Authenticator) Deny(r *http.Request, role, needs api.Role) *api.Error {
	e := api.Errorf(api.CodeDenied, "%s",
		api.NotMember).Because(problem.NotMember).WithHint("run clusterctl on a director, or ask a cluster admin to create a key for " +
		"you with clusterctl user add")
	k := httpreq.Key(r)
	u, user := a.userOf(k)
	switch {
	case role != api.Anybody:
		return api.Errorf(api.CodeDenied, "%s is %s, but this request requires %s", a.Author(r, ""), role.WithArticle(),
			needs.WithArticle()).WithHint("ask an admin of the cluster (docs/security.md lists the roles)")
	case r.TLS == nil:
		return api.Errorf(api.CodeDenied, "%s may not use the control socket", a.Author(r, "")).
			WithHint("run the command as root, or ask root to grant access in %s; for example, the line "+
				"\"socket adm viewer\" gives the group \"adm\" the role \"viewer\"", a.Self.Gens.Policy)
	case user:
		return api.Errorf(api.CodeDenied, "the key of user %s expired at %s", u.Name, api.Day(u.Expires)).
			WithHint("ask a cluster admin to issue a new key: clusterctl user remove %[1]s; clusterctl "+
				"user add %[1]s --role %v",
				shellescape.Quote(u.Name), u.Role)
	}
	_, former := a.Self.Trust.FormerHolder(k)
	if said := a.Store.LostMessage(k); said != "" {
		e.Message += "; " + said
		e.Dropped, e.JoinAs = a.Store.Dropped(k)
	} else if k != (cluster.Key{}) && !former { // a removed member is recorded when it connects
		a.Gate.Reject(inbound.StrangeRequest, "",
			"access denied: "+r.Method+" "+api.OneLine(r.URL.Path, 100), r.RemoteAddr)
	}
	return e
}

// userOf looks a key up in the local replica's users.
func (a *Authenticator) userOf(k cluster.Key) (api.User, bool) {
	st := a.Store.Current()
	if st == nil || k == (cluster.Key{}) {
		return api.User{}, false
	}
	users, _ := st.LocalRange(identity.KeyUsers)
	for _, kv := range users {
		if !bytes.Contains(kv.Value, []byte(k.String())) {
			continue // skip decoding
		}
		if u, err := rules.ReadUser(kv); err == nil && u.Key == k {
			return u, true
		}
	}
	return api.User{}, false
}

// users returns the users that have not expired.
func (a *Authenticator) users() (out []api.User) {
	st := a.Store.Current()
	if st == nil {
		return nil
	}
	users, _ := st.LocalRange(identity.KeyUsers)
	for _, kv := range users {
		if u, err := rules.ReadUser(kv); err == nil && !u.Expired(a.Self.Now()) {
			out = append(out, u)
		}
	}
	return out
}

// DisconnectFormerUsers closes the connections of removed and expired users.
func (a *Authenticator) DisconnectFormerUsers() {
	users := a.users() // not during the sweep: a busy store would block new connections
	a.Gate.Conns.Sweep(func(k cluster.Key, user bool) bool {
		_, member := a.Self.Trust.Holder(k)
		return !user || member || slices.ContainsFunc(users, func(u api.User) bool { return u.Key == k })
	})
}
