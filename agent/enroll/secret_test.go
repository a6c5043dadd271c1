package enroll

import (
	"crypto/tls"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"quorate/agent/identity"
	"quorate/api"
	"quorate/cluster"
	"quorate/internal/program/memberkey"
)

// A host trusts a key only after a proof for this secret, this direction and this TLS session.
func TestFindMember(t *testing.T) {
	key, err := memberkey.New()
	if err != nil {
		t.Fatal(err)
	}
	cert, err := memberkey.Certificate(key, "d1")
	if err != nil {
		t.Fatal(err)
	}
	secret := identity.Token{Secret: [16]byte{1}}
	proof := func(tok identity.Token, session *tls.ConnectionState) Admission {
		p, _ := identity.Proof(tok.ProofKey(), identity.AdmittingMember, session)
		return Admission{Proof: p}
	}
	var first atomic.Pointer[tls.ConnectionState]
	const refused = "cannot prove"
	for _, c := range []struct {
		name, want string
		answer     func(Request, *tls.ConnectionState) any
	}{
		{"valid", "", func(_ Request, s *tls.ConnectionState) any { first.Store(s); return proof(secret, s) }},
		{"other session", refused, func(Request, *tls.ConnectionState) any { return proof(secret, first.Load()) }},
		{"other secret", refused, func(_ Request, s *tls.ConnectionState) any { return proof(identity.Token{}, s) }},
		{"echo", refused, func(r Request, _ *tls.ConnectionState) any { return Admission{Proof: r.Proof} }},
		{"none", refused, func(Request, *tls.ConnectionState) any { return Admission{} }},
		{"old release", `unknown field "proof"`, func(Request, *tls.ConnectionState) any {
			return api.Errorf(api.CodeUsage, `request body: json: unknown field "proof"`)
		}},
	} {
		member := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var req Request
			if err := json.NewDecoder(r.Body).Decode(&req); err != nil || req.Secret != nil {
				t.Errorf("%s: request %+v, %v; want one without the secret", c.name, req, err)
			}
			answer := c.answer(req, r.TLS)
			if e, ok := answer.(*api.Error); ok {
				w.WriteHeader(e.Code.HTTPStatus())
			}
			w.Write(cluster.JSON(answer))
		}))
		member.TLS = identity.ServerTLS(cert)
		member.StartTLS()
		tok := secret
		err := findMember(t.Context(), JoinOptions{Members: []string{member.Listener.Addr().String()}}, &tok, cert)
		member.Close()
		trusted := len(tok.Members) == 1 && tok.Members[0].Key == memberkey.Public(key)
		if trusted != (c.want == "") || trusted != (err == nil) || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: trusted %v, error %v; want %q", c.name, trusted, err, c.want)
		}
	}
}
