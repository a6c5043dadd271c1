package browser

import (
	"cmp"
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"quorate/api"
	"quorate/cluster"
)

// Ticket says who somebody is. A director signs it, so that each of the others takes it, without a
// quorum too. Keys are those of who has asked for the first one, and of all directors that have
// signed one since: it gives no more than each of them does now, so that nobody who has lost his
// rights keeps some in a browser.
type Ticket struct {
	ID   string        `json:"i"` // stays the same from the link on, and ends with a log-out
	Name string        `json:"n"` // as the logs call him
	Keys []cluster.Key `json:"k,omitempty"`
	Role api.Role      `json:"r"`
	Ends int64         `json:"e"` // in Unix seconds
	// Opens is the end of what it may be exchanged for, if it is a link that lets somebody in; 0:
	// it is what he got for that.
	Opens int64  `json:"o,omitempty"`
	By    uint64 `json:"b"` // the member
}

// Times of tickets.
const (
	LinkLasts    = 10 * time.Minute // until somebody has opened it
	PassLasts    = 2 * time.Minute  // to the next director, when one is gone
	SessionLasts = 12 * time.Hour   // unless another time was asked for
	MaxSession   = 366 * 24 * time.Hour
)

// purpose begins what is signed: the same key signs other things.
const purpose = "quorate ticket\n"

// Sign makes the text of a ticket.
func (t Ticket) Sign(by uint64, key ed25519.PrivateKey) string {
	t.By = by
	b, _ := json.Marshal(t) // plain fields: it always has one
	text := base64.RawURLEncoding.EncodeToString(b)
	return text + "." + base64.RawURLEncoding.EncodeToString(ed25519.Sign(key, []byte(purpose+text)))
}

// maxTicket bounds its text.
const maxTicket = 2 << 10

// Read judges a ticket. member finds who has signed it, and role says what a key is good for.
func Read(s string, now time.Time, member func(uint64) (cluster.Member,
	bool), role func(cluster.Key) api.Role) (Ticket, error) {
	var t Ticket
	text, sig, _ := strings.Cut(s, ".")
	b, err := base64.RawURLEncoding.DecodeString(text)
	mark, merr := base64.RawURLEncoding.DecodeString(sig)
	if len(s) > maxTicket || cmp.Or(err, merr) != nil || json.Unmarshal(b, &t) != nil || !t.Role.Known() ||
		t.ID == "" {
		return Ticket{}, api.Errorf(api.CodeDenied, "that is not a token from clusterctl dashboard --link")
	}
	m, ok := member(t.By)
	if !ok || !ed25519.Verify(m.Key[:], []byte(purpose+text), mark) {
		return Ticket{}, api.Errorf(api.CodeDenied, "that token was not issued by a current director of "+
			"this cluster")
	}
	if now.Unix() >= t.Ends {
		return Ticket{}, api.Errorf(api.CodeDenied, "the token expired at %s", api.Day(time.Unix(t.Ends, 0)))
	}
	if !slices.Contains(t.Keys, m.Key) {
		t.Keys = append(t.Keys, m.Key)
	}
	for _, k := range t.Keys {
		has := role(k)
		if has == api.Anybody {
			return Ticket{}, api.Errorf(api.CodeDenied,
				"the token of %s is no longer valid: the user or director that issued it was removed or "+
					"has a new key",
				api.OneLine(t.Name, 100))
		}
		if !has.May(t.Role) {
			t.Role = has
		}
	}
	return t, nil
}
