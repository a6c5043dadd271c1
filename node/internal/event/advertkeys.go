package event

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// WallClock reports the time since 1970, which signed adverts carry. It comes before the first Configure,
// and whenever the clock was set or has drifted by a millisecond.
type WallClock struct{ Unix time.Duration }

// AdvertKeys are the cluster's secrets for sign_adverts, as kept in the store.
//
// A key is replaced in three steps: all directors get the next one, all sign with it, and the old one is
// dropped. Each step waits until every director has taken the previous one, so all adverts can be
// verified. If a member that knows the key has left, a step waits at most KeyPatience. A director that
// missed it receives the master's adverts under the Former key until it has the new one, and its own
// adverts are rejected.
type AdvertKeys struct {
	Number int64       `json:"number"` // counts the steps
	Active uint8       `json:"active"` // id of the key that signs
	Keys   []AdvertKey `json:"keys"`   // one or two, the newest last
	// For lists the members at the time the newest key was made.
	For []uint64 `json:"for"`
	// At is when this step was taken. Gone says that a former member knows the older of the two keys.
	At   time.Time `json:"at,omitzero"`
	Gone bool      `json:"gone,omitempty"`
	// Former is the key of the directors that missed a forced replacement.
	Former *AdvertKey `json:"former,omitempty"`
}

// AdvertKey is one signing key.
type AdvertKey struct {
	ID     uint8     `json:"id"`
	Secret []byte    `json:"secret"` // AdvertSecret octets
	Made   time.Time `json:"made"`
}

const (
	AdvertSecret  = 32 // octets of a key for adverts
	advertKeyLife = 24 * time.Hour
	// KeyPatience is how long a step waits for a director after a member has left.
	KeyPatience = 5 * time.Second
)

// Format hides the secret.
func (k AdvertKey) Format(s fmt.State, _ rune) { fmt.Fprintf(s, "key %d", k.ID) }

// KeyHolder is a member of the cluster.
type KeyHolder struct {
	ID      uint64
	Witness bool  // it neither sends nor receives adverts
	Step    int64 // the AdvertKeys.Number that it has
}

// KnownTo reports whether a former member knows a key.
func (k AdvertKeys) KnownTo(member func(id uint64) bool) bool {
	return k.Gone || slices.ContainsFunc(k.For, func(id uint64) bool { return !member(id) })
}

// Next returns the next step, or false if none is due. A key is replaced after a day, and when a member
// joins or leaves.
func (k AdvertKeys) Next(now time.Time, all []KeyHolder,
	secret [AdvertSecret]byte) (next AdvertKeys, ok bool) {
	next = k
	next.Number, next.Keys, next.At = k.Number+1, slices.Clone(k.Keys), now.UTC()
	var members []uint64
	for _, h := range all {
		members = append(members, h.ID)
	}
	slices.Sort(members)
	late := k.Number > 0 &&
		slices.ContainsFunc(all, func(h KeyHolder) bool { return !h.Witness && h.Step != k.Number })
	gone := k.KnownTo(func(id uint64) bool { return slices.Contains(members, id) })
	switch {
	case late && (!gone || now.Sub(k.At).Abs() < KeyPatience):
		return k, false
	case len(k.Keys) > 1 && late:
		if k.Former == nil {
			next.Former = &k.Keys[0]
		}
		next.Active, next.Keys, next.Gone = k.newest().ID, next.Keys[1:], false
		return next, true
	case len(k.Keys) > 1 && k.Active != k.newest().ID:
		next.Active = k.newest().ID
		return next, true
	case len(k.Keys) > 1:
		next.Keys, next.Gone = next.Keys[1:], false
		return next, true
	case k.Former != nil && !late:
		next.Former = nil
		return next, true
	case len(k.Keys) == 1 && now.Sub(k.newest().Made).Abs() < advertKeyLife && slices.Equal(members, k.For):
		return k, false
	}
	made := AdvertKey{ID: 1, Secret: secret[:], Made: now.UTC()}
	if len(k.Keys) > 0 {
		made.ID = k.newest().ID%255 + 1
	} else {
		next.Active = made.ID
	}
	next.Keys, next.For, next.Gone = append(next.Keys, made), members, gone
	return next, true
}

func (k AdvertKeys) newest() AdvertKey { return k.Keys[len(k.Keys)-1] }

// Check validates the keys.
func (k AdvertKeys) Check() error {
	if len(k.Keys) < 1 || len(k.Keys) > 2 || k.Number < 1 {
		return fmt.Errorf("invalid advert key set: %d keys (expected 1 or 2), rotation step %d (expected 1 "+
			"or higher)", len(k.Keys), k.Number)
	}
	if slices.ContainsFunc(k.Keys, func(o AdvertKey) bool {
		return o.ID == 0 || len(o.Secret) != AdvertSecret
	}) ||
		len(k.Keys) == 2 && k.Keys[0].ID == k.Keys[1].ID {
		return errors.New("invalid advert key")
	}
	if !slices.ContainsFunc(k.Keys, func(o AdvertKey) bool { return o.ID == k.Active }) {
		return fmt.Errorf("the active advert key %d is not in the key set", k.Active)
	}
	return nil
}

func (WallClock) event()  {}
func (AdvertKeys) event() {}
