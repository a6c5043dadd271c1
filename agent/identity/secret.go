package identity

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/tls"
	"strings"
	"unicode/utf8"

	"quorate/api"
)

// Limits of a join secret, in characters. A host that poses as a member receives a proof, against which
// it can test guesses offline, so the secret must be too long to guess.
const (
	MinJoinSecret = 32
	MaxJoinSecret = 1024
)

// SecretToken derives a token from a join secret, which the operator chose in advance. The token has no
// members: a joining host learns a member's key by exchanging a [Proof] with it. All releases must derive
// the same token.
func SecretToken(secret string) (Token, error) {
	const generate = "generate one with: openssl rand -hex 32"
	secret = strings.TrimSpace(secret)
	if strings.HasPrefix(secret, tokenPrefix) {
		return Token{}, api.Errorf(api.CodeUsage, "expected a join secret, but got a join token").
			WithHint("to join with this token, pass it on standard input: clusterctl join --address IP < FILE")
	}
	if n := utf8.RuneCountInString(secret); n < MinJoinSecret || n > MaxJoinSecret {
		return Token{}, api.Errorf(api.CodeUsage, "the join secret has %s, but needs %d to %d",
			api.Plural(n, "character"), MinJoinSecret, MaxJoinSecret).WithHint(generate)
	}
	key, err := pbkdf2.Key(sha256.New, secret, []byte("quorate join secret 1"), 100_000, secretLen)
	if err != nil {
		return Token{}, err
	}
	return Token{Secret: [secretLen]byte(key)}, nil
}

// ProofKey is what the cluster stores to prove that it was given a join secret. It does not admit a
// host. It is independent of Hash, which appears in listings and logs.
func (t Token) ProofKey() []byte { return mac(t.Secret[:], []byte("quorate join proof key")) }

// Prover is the side of a connection that sends a proof.
type Prover string

// The two sides send different proofs, so that neither can echo the other's.
const (
	JoiningHost     Prover = "host"
	AdmittingMember Prover = "member"
)

// Proof shows knowledge of a ProofKey. It is valid only in the given TLS session (RFC 8446, section 7.5),
// so a host in the middle cannot relay it.
func Proof(key []byte, by Prover, session *tls.ConnectionState) ([]byte, error) {
	binding, err := session.ExportKeyingMaterial("EXPORTER-quorate-join", []byte(by), sha256.Size)
	if err != nil {
		return nil, err
	}
	return mac(key, binding), nil
}

func mac(key, message []byte) []byte {
	h := hmac.New(sha256.New, key)
	h.Write(message)
	return h.Sum(nil)
}
