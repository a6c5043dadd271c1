package membership

import (
	"context"
	"crypto/hmac"
	"encoding/hex"
	"encoding/json"
	"net/http"

	"quorate/agent/enroll"
	"quorate/agent/identity"
	"quorate/agent/inbound"
	"quorate/api"
	"quorate/cluster"
)

// proveSecret answers a host's proof of a join secret with this member's proof. It changes nothing: the
// host then joins as with any token, and expiry and uses are checked there.
func (s *Service) proveSecret(ctx context.Context, r *http.Request, st cluster.Store, got []byte) (any, error) {
	if r.TLS == nil {
		return nil, api.Errorf(api.CodeUsage, "join: a join secret can be verified only on a TLS connection")
	}
	kvs, _, err := st.Range(ctx, identity.KeyTokens)
	if err != nil {
		return nil, err
	}
	for _, kv := range kvs {
		var rec api.TokenRecord
		if json.Unmarshal(kv.Value, &rec) != nil || len(rec.ProofKey) == 0 {
			continue
		}
		want, err := identity.Proof(rec.ProofKey, identity.JoiningHost, r.TLS)
		if err != nil {
			return nil, err
		}
		if hmac.Equal(got, want) {
			own, err := identity.Proof(rec.ProofKey, identity.AdmittingMember, r.TLS)
			return enroll.Admission{Members: []cluster.Member{}, Proof: own}, err
		}
	}
	s.wrongTokens.Note(r.RemoteAddr, s.Self.Now())
	s.Gate.Reject(inbound.WrongToken, "", "", r.RemoteAddr)
	return nil, api.Errorf(api.CodeDenied, "the join secret is not known to this cluster").
		WithHint("check the secret. If it is correct, register it on a member: clusterctl token create " +
			"--secret-file FILE (secrets are revoked whenever a member is removed)")
}

// renewSecret returns the token of a TokenRequest.Secret, and deletes its record if it was registered
// before: the store lets only a join modify an existing record.
func renewSecret(ctx context.Context, st cluster.Store, secret string) (tok identity.Token, err error) {
	b, err := hex.DecodeString(secret)
	if err != nil || len(b) != len(tok.Secret) {
		return tok, api.Errorf(api.CodeUsage, "the token secret must be %d hexadecimal digits", 2*len(tok.Secret))
	}
	copy(tok.Secret[:], b)
	_, err = st.Txn(ctx, cluster.Txn{Then: []cluster.Op{{Key: identity.KeyTokens + tok.Hash()}}})
	return tok, err
}
