package identity

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"quorate/api"
	"quorate/cluster"
)

const (
	tokenPrefix = "quorate1."
	// TokenLife is how long a join token can be used when nothing else is said.
	TokenLife = 24 * time.Hour
	// MaxTokenLife and MaxTokenUses bound a token: it is a password that admits to the cluster.
	MaxTokenLife = 30 * 24 * time.Hour
	MaxTokenUses = 100
	// maxToken bounds what ParseToken looks at: a token with five members is about 700 characters.
	maxToken  = 4096
	secretLen = 16
)

// Token is what a director needs to join: whom to ask, by address and key, and a secret. Its text
// is one line without blanks: "quorate1." and the base64url of JSON followed by its CRC-32, so that
// a line cut short by copy and paste is recognised as such.
type Token struct {
	Members []TokenMember
	Secret  [secretLen]byte
}

// TokenMember is a member that can admit: whoever answers at Address must hold Key.
type TokenMember struct {
	Address string      `json:"a"`
	Key     cluster.Key `json:"k"`
}

type tokenJSON struct {
	Members []TokenMember `json:"m"`
	Secret  []byte        `json:"s"`
	// Authority is set only in tokens of release 506b534.
	Authority []byte `json:"h,omitempty"`
}

// NewToken makes a token with a fresh secret.
func NewToken(members []cluster.Member) (Token, error) {
	var t Token
	for _, m := range members {
		t.Members = append(t.Members, TokenMember{m.Address, m.Key})
	}
	_, err := rand.Read(t.Secret[:])
	return t, err
}

func (t Token) String() string {
	b, err := json.Marshal(tokenJSON{Members: t.Members, Secret: t.Secret[:]})
	if err != nil {
		panic(fmt.Sprintf("strings and bytes always marshal, got %v", err))
	}
	b = binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b))
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(b)
}

// ParseToken reads the text of a token. The error says how the text differs from one.
func ParseToken(s string) (Token, error) {
	var t Token
	bad := func(format string, args ...any) (Token, error) {
		return Token{}, api.Errorf(api.CodeUsage, "the join token "+format,
			args...).WithHint("copy the whole line that clusterctl init or clusterctl token create printed")
	}
	s = strings.TrimSpace(s)
	body, ok := strings.CutPrefix(s, tokenPrefix)
	switch {
	case s == "":
		return bad("is empty")
	case len(s) > maxToken:
		return bad("is too long (%d characters)", len(s))
	case !ok:
		return bad("does not begin with %q", tokenPrefix)
	}
	b, err := base64.RawURLEncoding.Strict().DecodeString(body)
	if err != nil {
		return bad("is not base64url (%v)", err)
	}
	if len(b) < 4 {
		return bad("is truncated")
	}
	b, sum := b[:len(b)-4], binary.BigEndian.Uint32(b[len(b)-4:])
	if crc32.ChecksumIEEE(b) != sum {
		return bad("is truncated or mistyped (its checksum does not match)")
	}
	var j tokenJSON
	if err := json.Unmarshal(b, &j); err != nil {
		return bad("is malformed: %v", err)
	}
	if j.Authority != nil {
		return Token{}, api.Errorf(api.CodeUsage, "the join token was created by an older release (0.6.0)").
			WithHint("upgrade the directors, then create a new token: clusterctl token create")
	}
	if len(j.Secret) != len(t.Secret) {
		return bad("has a secret of %d bytes, expected %d", len(j.Secret), len(t.Secret))
	}
	if len(j.Members) == 0 {
		return bad("contains no member address")
	}
	for _, m := range j.Members {
		if err := CheckAddress(m.Address); err != nil {
			return bad("has an invalid %v", err)
		}
		if m.Key == (cluster.Key{}) {
			return bad("has no key for %s", m.Address)
		}
	}
	t.Members = j.Members
	copy(t.Secret[:], j.Secret)
	return t, nil
}

// Hash is what the store keeps of a token's secret: KeyTokens + Hash is its key. Since the hash of
// what a stranger sends is compared, nothing can be learned from how long the comparison takes.
func (t Token) Hash() string {
	h := sha256.Sum256(t.Secret[:])
	return hex.EncodeToString(h[:])
}

// NewTokenRecord checks what was asked for.
func NewTokenRecord(req api.TokenRequest, by string, now time.Time) (api.TokenRecord, error) {
	if req.TTL <= 0 || req.TTL > MaxTokenLife {
		return api.TokenRecord{},
			api.Errorf(api.CodeUsage, "invalid join token lifetime %s: it must be positive and at most %d days",
				req.TTL, MaxTokenLife/(24*time.Hour))
	}
	if req.Replaces != "" && req.Uses > 1 {
		return api.TokenRecord{}, api.Errorf(api.CodeUsage, "a join token for replacing %s can admit only "+
			"one host, not %d",
			req.Replaces,
			req.Uses)
	}
	if req.Uses < 0 || req.Uses > MaxTokenUses {
		return api.TokenRecord{},
			api.Errorf(api.CodeUsage, "a join token cannot admit %d hosts: the allowed range is 1 to %d",
				req.Uses,
				MaxTokenUses)
	}
	now = now.UTC()
	return api.TokenRecord{Created: now.Truncate(time.Second),
		Expires: now.Add(req.TTL).Truncate(time.Second), By: by, Left: max(req.Uses, 1),
		Replaces: req.Replaces}, nil
}

// Spend takes one use off a token for a host. A host that it has admitted may come again: its first
// attempt may have failed after that, and whether it became a member is judged elsewhere.
func Spend(t api.TokenRecord, h api.Host, now time.Time) (api.TokenRecord, error) {
	again := "create a new one on any member: clusterctl token create"
	switch {
	case now.After(t.Expires):
		return t, api.Errorf(api.CodeDenied, "the join token expired at %s, %s ago", api.Day(t.Expires),
			now.Sub(t.Expires).Round(time.Second)).WithHint("%s", again)
	case slices.Contains(t.Admitted, h):
		return t, nil
	case t.Left < 1:
		return t, api.Errorf(api.CodeDenied, "the join token is used up").
			WithHint("%s; to see which hosts used the token, run clusterctl token list on a member", again)
	}
	t.Left--
	t.Admitted = append(slices.Clone(t.Admitted), h)
	return t, nil
}
