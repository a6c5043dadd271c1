package rules

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorate/agent/identity"
	"quorate/api"
	"quorate/cluster"
)

// KeyJoins + name is the last host that a token has admitted under that name: cluster.Member,
// JSON.
const KeyJoins = "/joins/"

const (
	MaxTokens = 1000    // join tokens that exist at a time
	MaxUsers  = 1000    // the same
	maxUser   = 4 << 10 // bytes of one in the store
)

// token is for a new one, and for one that a join spends.
func (w write) token(hash string, value []byte) error {
	if value == nil {
		return nil // revoked
	}
	t, err := readToken(value)
	if err != nil {
		return err
	}
	if old, exists := w.p.State.Get(identity.KeyTokens + hash); exists {
		if was, err := readToken(old.Value); err == nil {
			return w.spent(hash, was, t)
		}
	}
	switch {
	case len(hash) != 64 || strings.Trim(hash, "0123456789abcdef") != "":
		return errors.New("the join token has an invalid hash")
	case t.Left < 1 || t.Left > identity.MaxTokenUses:
		return fmt.Errorf("a new join token must allow 1 to %d uses, not %d", identity.MaxTokenUses, t.Left)
	case len(t.Admitted) > 0:
		return errors.New("the new join token is invalid: it is already marked as used")
	case !t.Expires.After(t.Created.Add(-time.Second)) ||
		t.Expires.Sub(t.Created) > identity.MaxTokenLife+time.Second:
		return fmt.Errorf("a join token must expire within %d days of its creation, but this one was "+
			"created at %s and expires at %s", identity.MaxTokenLife/(24*time.Hour), api.Day(t.Created),
			api.Day(t.Expires))
	case t.Replaces != "" && ruled(w.p.State) >= 2 && identity.CheckName(t.Replaces) != nil:
		return errors.New("the join token has an invalid name for the member to replace")
	case w.p.By == nil:
		return nil
	case t.Replaces != "" && ruled(w.p.State) < 2:
		return errors.New("some members run a version that does not support clusterctl member replace; " +
			"upgrade them first")
	case w.count(identity.KeyTokens) > MaxTokens:
		return fmt.Errorf("too many join tokens; the limit is %d", MaxTokens)
	case t.Created.After(w.Now().Add(24 * time.Hour)): // clocks differ
		return fmt.Errorf("the join token's creation time, %s, is more than a day in the future",
			api.Day(t.Created))
	}
	return w.author(t.By)
}

// user is for one who is made, gets another key, or is removed.
func (w write) user(name string, value []byte) error {
	if value == nil {
		return nil
	}
	var u api.User
	if err := errors.Join(json.Unmarshal(value, &u), identity.CheckName(name)); err != nil {
		return err
	}
	switch {
	case u.Name != name || !u.Role.Known() || u.Key == (cluster.Key{}) || len(value) > maxUser:
		return errors.New("the user record is too large, or has an invalid name, role or key")
	case w.p.By == nil:
		return nil
	case w.count(identity.KeyUsers) > MaxUsers:
		return fmt.Errorf("too many users; the limit is %d", MaxUsers)
	}
	old, _ := w.p.State.Get(identity.KeyUsers + name)
	if was, err := ReadUser(old); err == nil && was.By == u.By {
		return nil // it gets another key, perhaps elsewhere than it was made
	}
	return w.author(u.By)
}

// count is how many keys with that prefix there are afterwards.
func (w write) count(prefix string) int {
	n := len(w.p.State.Range(prefix))
	for key, value := range w.ops {
		if _, exists := w.p.State.Get(key); strings.HasPrefix(key, prefix) &&
			exists != (value != nil) {
			if value != nil {
				n++
			} else {
				n--
			}
		}
	}
	return n
}

func readToken(value []byte) (t api.TokenRecord, err error) {
	err = json.Unmarshal(value, &t)
	return t, err
}

// spent says whether one of the hosts that join in this transaction was admitted by that token.
func (w write) spent(hash string, was, is api.TokenRecord) error {
	_, seen := w.seen[identity.KeyTokens+hash]
	for key, value := range w.ops {
		var m cluster.Member
		if !seen || !strings.HasPrefix(key, KeyJoins) || json.Unmarshal(value, &m) != nil {
			continue
		}
		// Whether it had expired is judged by who admits: clocks differ.
		if want, err := identity.Spend(was, api.Host{Name: m.Name, Address: m.Address},
			time.Time{}); err == nil && sameToken(want, is) &&
			(want.Replaces == is.Replaces || ruled(w.p.State) < 2) {
			return nil
		}
	}
	return errors.New("an existing join token may not be modified")
}

func sameToken(a, b api.TokenRecord) bool {
	return a.Left == b.Left && a.By == b.By && a.Created.Equal(b.Created) && a.Expires.Equal(b.Expires) &&
		slices.Equal(a.Admitted, b.Admitted)
}

// join is for a host that takes its name, and a use of a token: see Server.claim.
func (w write) join(name string, value []byte) error {
	var m cluster.Member
	if err := json.Unmarshal(value, &m); err != nil {
		return err
	}
	if err := errors.Join(identity.CheckName(m.Name), identity.CheckAddress(m.Address)); err != nil {
		return err
	}
	if m.Name != name || m.ID == 0 || !m.Learner || m.Key == (cluster.Key{}) {
		return errors.New("the join request has an invalid member ID, key, name or voting role")
	}
	if m.Witness && w.p.By != nil && ruled(w.p.State) < 2 {
		return errors.New("some members do not support witnesses")
	}
	for key, v := range w.ops {
		if hash, ok := strings.CutPrefix(key, identity.KeyTokens); ok && v != nil {
			old, exists := w.p.State.Get(key)
			was, err := readToken(old.Value)
			is, ierr := readToken(v)
			if exists && errors.Join(err, ierr) == nil && slices.Contains(is.Admitted,
				api.Host{Name: m.Name, Address: m.Address}) && w.spent(hash, was, is) == nil {
				return nil
			}
		}
	}
	return errors.New("the host is joining without a valid join token")
}

// removal is the note of a member that is about to be removed, or was.
func (w write) removal(name string, op cluster.Op) error {
	var m, old cluster.Member
	if err := json.Unmarshal(op.Value, &m); err != nil {
		return err
	}
	kv, _ := w.p.State.Get(op.Key)
	_ = json.Unmarshal(kv.Value, &old)
	same := func(o cluster.Member) bool { return o.ID == m.ID && o.Name == m.Name && o.Key == m.Key }
	if m.Name != name || w.p.By != nil && !same(old) && !slices.ContainsFunc(w.p.Members, same) {
		return errors.New("the member to be removed does not exist")
	}
	return nil
}

// ReadUser reads what a key below identity.KeyUsers holds.
func ReadUser(kv cluster.KV) (u api.User, err error) {
	err = json.Unmarshal(kv.Value, &u)
	if err == nil && identity.KeyUsers+u.Name != kv.Key {
		err = errors.New("the user record has an inconsistent user name")
	}
	return u, err
}
