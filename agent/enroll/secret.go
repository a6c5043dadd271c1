package enroll

import (
	"bufio"
	"context"
	"crypto/hmac"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"quorate/agent/identity"
	"quorate/api"
	"quorate/cluster"
	"quorate/internal/base/pulse"
	"quorate/internal/program/memberkey"
)

// maxMembers limits JoinOptions.Members.
const maxMembers = 16

// token validates the credentials. The token of a secret has no members yet; see findMember.
func (o JoinOptions) token() (identity.Token, error) {
	if o.Secret == "" {
		return identity.ParseToken(o.Token)
	}
	if n := len(o.otherMembers()); n == 0 || n > maxMembers {
		return identity.Token{}, api.Errorf(api.CodeUsage,
			"--member needs between 1 and %d addresses of other directors (got %d)", maxMembers, n)
	}
	for _, a := range o.Members {
		if err := identity.CheckAddress(a); err != nil {
			return identity.Token{}, api.Errorf(api.CodeUsage, "--member: %v", err)
		}
	}
	return identity.SecretToken(o.Secret)
}

// otherMembers leaves out this host, so that all hosts can be given the same list.
func (o JoinOptions) otherMembers() []string {
	return slices.DeleteFunc(slices.Clone(o.Members), func(a string) bool { return a == o.Address })
}

// findMember completes the token of a join secret with a member that proves to know the secret. Hosts
// that are provisioned together start in any order, so it retries until ctx ends or a host refuses.
func findMember(ctx context.Context, o JoinOptions, tok *identity.Token, own tls.Certificate) error {
	if len(tok.Members) > 0 {
		return nil
	}
	addresses := o.otherMembers()
	tried := slices.Clone(addresses)
	for {
		var refusal error
		for i, address := range addresses {
			key, err := exchangeProofs(ctx, o, address, tok.ProofKey(), own)
			var e *api.Error
			switch {
			case err == nil:
				tok.Members = []identity.TokenMember{{Address: address, Key: key}}
				return nil
			case errors.As(err, &e) && e.Code != api.CodeStore:
				refusal = err
			case ctx.Err() == nil:
				why, _ := explainSilence(err, false)
				tried[i] = address + " (" + why + ")"
			}
		}
		if refusal != nil {
			return refusal
		}
		if !pulse.Sleep(ctx, time.Second) {
			return api.Errorf(api.CodeUnreachable, "no member of the cluster answers; tried %s",
				strings.Join(tried, ", ")).
				WithHint("check that clusterd runs there and that firewalls allow TCP to that port, or wait " +
					"longer with --timeout")
		}
	}
}

// exchangeProofs returns the key of the host at address, if that host has proofKey.
func exchangeProofs(ctx context.Context, o JoinOptions, address string, proofKey []byte,
	own tls.Certificate) (none cluster.Key, err error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	anyKey := func() error { return nil } // the proof authenticates the key
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: 3 * time.Second},
		Config: memberkey.ClientTLS(own, none, identity.ProtoHTTP, anyKey)}
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return none, err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	session := conn.(*tls.Conn).ConnectionState()
	proof, err := identity.Proof(proofKey, identity.JoiningHost, &session)
	if err != nil {
		return none, err
	}
	answer, err := post(ctx, address, Request{Name: o.Name, Address: o.Address, Proof: proof},
		func(r *http.Request) (*http.Response, error) {
			if err := r.Write(conn); err != nil {
				return nil, err
			}
			return http.ReadResponse(bufio.NewReader(io.LimitReader(conn, 64<<10)), r)
		})
	if err != nil {
		return none, err
	}
	want, err := identity.Proof(proofKey, identity.AdmittingMember, &session)
	if err != nil {
		return none, err
	}
	key, ok := memberkey.PeerKey(session)
	if !ok || !hmac.Equal(answer.Proof, want) {
		return none, api.Errorf(api.CodeDenied, "the host at %s cannot prove that it knows the join secret", address).
			WithHint("check the address in --member. If it is right, something is intercepting the " +
				"connection; the secret was not sent")
	}
	return key, nil
}
