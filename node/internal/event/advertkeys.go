package event

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// WallClock tells what the wall clock of the host shows at this instant, as time since 1970: before
// the first Configure, and when the clock was set or has drifted by a millisecond. Signed adverts
// (auth_hmac) carry it.
type WallClock struct{ Unix time.Duration }

// AdvertKeys are what the directors of a cluster derive the keys from with which they sign adverts
// (sign_adverts), as the store has them. They replace those from before.
//
// A key is replaced in three steps: all get the next one, then all sign with it, then the former
// one goes. Each is taken when every director has the one before, so that whatever one of them
// sends, the others can check. When somebody has left, who could go on to sign, nobody is waited for
// longer than keyPatience: who was away hears from the owner in the former key until it has the new
// one, and is not obeyed.
type AdvertKeys struct {
	Number int64       `json:"number"` // counts the steps
	Active uint8       `json:"active"` // id of the key that signs
	Keys   []AdvertKey `json:"keys"`   // one or two, the newest last
	// For are the ids of those who belonged to the cluster when the newest was made.
	For []uint64 `json:"for"`
	// At is when this step was taken. Gone: somebody has left who knows the one key of two.
	At   time.Time `json:"at,omitzero"`
	Gone bool      `json:"gone,omitempty"`
	// Former is the key of those who were away when one was replaced in a hurry.
	Former *AdvertKey `json:"former,omitempty"`
}

// AdvertKey is one of them.
type AdvertKey struct {
	ID     uint8     `json:"id"`
	Secret []byte    `json:"secret"` // AdvertSecret octets
	Made   time.Time `json:"made"`
}

const (
	AdvertSecret  = 32 // octets of a key for adverts
	advertKeyLife = 24 * time.Hour
	// KeyPatience is for how long a director that does not answer is waited for when somebody has left.
	KeyPatience = 5 * time.Second
)

// Format hides the secret.
func (k AdvertKey) Format(s fmt.State, _ rune) { fmt.Fprintf(s, "key %d", k.ID) }

// KeyHolder is a member of the cluster.
type KeyHolder struct {
	ID      uint64
	Witness bool  // it sends and hears no adverts
	Step    int64 // AdvertKeys.Number that it has
}

// KnownTo says whether somebody has a key who is no member any more.
func (k AdvertKeys) KnownTo(member func(id uint64) bool) bool {
	return k.Gone || slices.ContainsFunc(k.For, func(id uint64) bool { return !member(id) })
}

// Next is the step that follows. A key lives for a day, and ends when somebody has joined or left.
// With ok false it is not time yet.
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
		next.Active, next.Keys, next.Gone = k.Newest().ID, next.Keys[1:], false
		return next, true
	case len(k.Keys) > 1 && k.Active != k.Newest().ID:
		next.Active = k.Newest().ID
		return next, true
	case len(k.Keys) > 1:
		next.Keys, next.Gone = next.Keys[1:], false
		return next, true
	case k.Former != nil && !late:
		next.Former = nil
		return next, true
	case len(k.Keys) == 1 && now.Sub(k.Newest().Made).Abs() < advertKeyLife && slices.Equal(members, k.For):
		return k, false
	}
	made := AdvertKey{ID: 1, Secret: secret[:], Made: now.UTC()}
	if len(k.Keys) > 0 {
		made.ID = k.Newest().ID%255 + 1
	} else {
		next.Active = made.ID
	}
	next.Keys, next.For, next.Gone = append(next.Keys, made), members, gone
	return next, true
}

func (k AdvertKeys) Newest() AdvertKey { return k.Keys[len(k.Keys)-1] }

// Check says what is wrong with them.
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
