package auth

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"strconv"
	"time"

	"quorate/agent/browser"
	"quorate/agent/identity"
	"quorate/agent/internal/httpreq"
	"quorate/agent/internal/localstore"
	"quorate/agent/rules"
	"quorate/api"
	"quorate/cluster"
	"quorate/internal/program/memberkey"
)

// Internal is the dashboard's in-process connection to the API.
type Internal struct{ net.Conn }

// Headers of internal requests: the visitor's ticket and remote address.
const (
	TicketHeader = "Quorate-Ticket"
	FromHeader   = "Quorate-From"
)

func isInternal(r *http.Request) bool {
	_, ok := httpreq.Conn(r).(Internal)
	return ok
}

// Ticket validates a dashboard ticket. A visitor who logged in at another director is named as that
// director's claim, because only the issuer has verified the name, and no member may write to the
// store in the name of another.
func (a *Authenticator) Ticket(text string) (browser.Ticket, error) {
	id := a.Self.ID()
	t, err := browser.Read(text, a.Self.Now(), a.Self.Trust.Member, func(k cluster.Key) api.Role {
		if k == memberkey.Public(id.Key) {
			return api.Admin
		}
		return a.RoleOfKey(k)
	})
	if err == nil && a.loggedOut(t.ID) {
		return browser.Ticket{}, api.Errorf(api.CodeDenied, "this link was revoked by a logout: ask for a new one")
	}
	if err == nil && t.By != id.ID {
		m, _ := a.Self.Trust.Member(t.By)
		t.Name = rules.Author{Verified: "member " + m.Name + "@" + id.Name,
			Claimed: api.Printable(cmp.Or(rules.ParseAuthor(t.Name).Claimed, t.Name), 64)}.String()
	}
	return t, err
}

// Visitor returns the ticket of an internal request.
func (a *Authenticator) Visitor(r *http.Request) (t browser.Ticket, ok bool) {
	if !isInternal(r) || r.Header.Get(TicketHeader) == "" {
		return t, false
	}
	t, err := a.Ticket(r.Header.Get(TicketHeader))
	return t, err == nil
}

// RoleByTicket returns the role of an internal request. Without a ticket the caller is the
// dashboard itself, which only reads.
func (a *Authenticator) RoleByTicket(r *http.Request) api.Role {
	if !isInternal(r) {
		return api.Anybody
	}
	if r.Header.Get(TicketHeader) == "" {
		return api.Viewer
	}
	t, _ := a.Visitor(r)
	return t.Role
}

// loggedOut reports whether the local replica lists a login as revoked.
func (a *Authenticator) loggedOut(id string) bool {
	st := a.Store.Current()
	if st == nil {
		return false
	}
	kv, _ := cluster.LocalKey(st, identity.KeyLogouts)
	return bytes.Contains(kv.Value, []byte(strconv.Quote(id)))
}

// LogOut revokes a login on all directors.
func (a *Authenticator) LogOut(ctx context.Context, t browser.Ticket) error {
	ctx, cancel := context.WithTimeout(ctx, localstore.Timeout)
	defer cancel()
	st, err := a.Store.Get()
	for done := false; err == nil && !done; {
		var kv cluster.KV
		if kv, err = st.Get(ctx, identity.KeyLogouts); err != nil && !errors.Is(err, cluster.ErrNotFound) {
			break
		}
		var list []identity.Logout
		_ = json.Unmarshal(kv.Value, &list) // the key may be missing
		list = identity.AddLogout(list, identity.Logout{ID: t.ID, Ends: t.Ends, Of: t.Keys[0].String()[:8]},
			a.Self.Now())
		var res cluster.TxnResult
		res, err = st.Txn(ctx, cluster.CompareAndSwap(identity.KeyLogouts, kv.ModRev, list))
		done = res.Succeeded // otherwise another logout came first
	}
	if err != nil {
		return api.Errorf(api.AsError(err).Code, "you are logged out in this browser, but the directors "+
			"could not revoke the session (%v)",
			err).WithHint("a stolen copy of the session token would work until %s. To revoke it sooner, "+
			"wait until the cluster accepts changes again, then run clusterctl user rekey (or "+
			"clusterctl member rekey if you logged in as root)",
			api.Day(time.Unix(t.Ends, 0)))
	}
	return nil
}
