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
	"quorate/cluster/flows"
	"quorate/cluster/holder"
)

// MaxMessage is how long the message of a push may be, in characters.
const MaxMessage = 500

// Judge implements cluster.Rules. It holds members to what the API would let them do: their
// programs may be somebody else's.
type Judge struct {
	Now   func() time.Time
	Cache cluster.Cache // may be nil; it never changes a verdict
}

// Txn implements cluster.Rules. It reads the state only of keys that t compares, or that never
// change, so that what was right when it was proposed is right when it is applied.
func (r Judge) Txn(p cluster.Proposal, t cluster.Txn) error {
	if p.By == nil && ruled(p.State) == 0 {
		return nil
	}
	if err := ended(p.State); err != nil {
		return err
	}
	w := write{r, p, map[string][]byte{}, map[string]int64{}}
	for _, c := range t.If {
		w.seen[c.Key] = c.ModRev
		kv, exists := p.State.Get(c.Key)
		switch {
		case p.By != nil && c.ModRev > p.State.Rev():
			return fmt.Errorf("the write to %q refers to store revision %d, but the latest revision is %d",
				c.Key, c.ModRev,
				p.State.Rev())
		case kv.ModRev == c.ModRev:
		case p.By == nil, exists && !removable(c.Key), c.ModRev > 0:
			return w.otherwise(t) // somebody was faster, and it stays so
		}
	}
	for _, op := range t.Then {
		if _, twice := w.ops[op.Key]; twice {
			return fmt.Errorf("the transaction writes %q twice", op.Key)
		}
		w.ops[op.Key] = op.Value
	}
	pushed := false
	for _, op := range t.Then {
		if ofPush(op.Key) && op.Lease == 0 {
			if pushed {
				continue // all of a push is judged at once
			}
			pushed = true
		}
		if err := w.check(op); err != nil {
			return fmt.Errorf("%q: %w", op.Key, err)
		}
	}
	return w.otherwise(t)
}

// removable says whether a key may be gone again when a transaction is applied.
func removable(key string) bool {
	return slices.ContainsFunc([]string{identity.KeyTokens, identity.KeyUsers, cluster.PrefixGenerations,
		holder.Prefix},
		func(prefix string) bool { return strings.HasPrefix(key, prefix) })
}

// write is a transaction under judgement.
type write struct {
	Judge
	p    cluster.Proposal
	ops  map[string][]byte // what it writes
	seen map[string]int64  // what it compares
}

func (w write) otherwise(t cluster.Txn) error {
	if len(t.Else) > 0 {
		return errors.New(`the store does not support transactions with an "else" branch`)
	}
	return nil
}

var errNotWritten = errors.New("members may not modify this entry")

func (w write) check(op cluster.Op) error {
	if name, ok := strings.CutPrefix(op.Key, holder.Prefix); ok && ruled(w.p.State) >= 5 {
		return w.owner(name, op)
	}
	if op.Lease != 0 {
		return errors.New("this entry is permanent and cannot have an expiry time")
	}
	under := func(prefix string) (name string, ok bool) { return strings.CutPrefix(op.Key, prefix) }
	if hash, ok := under(identity.KeyTokens); ok {
		return w.token(hash, op.Value)
	}
	if ofPush(op.Key) {
		return w.push()
	}
	if name, ok := under(KeyJoins); ok {
		return w.join(name, op.Value)
	}
	if name, ok := under(identity.KeyUsers); ok && ruled(w.p.State) >= 2 {
		return w.user(name, op.Value)
	}
	if name, ok := under(identity.KeyRemoved); ok {
		return w.removal(name, op)
	}
	switch {
	case op.Key == KeyNext && ruled(w.p.State) >= 2:
		return w.migration(op.Value)
	case op.Key == flows.KeyGroup && ruled(w.p.State) >= 4:
		return w.formation(op.Value)
	case op.Key == cluster.KeyAdvertKeys && ruled(w.p.State) >= 5:
		return w.advertKeys(op.Value)
	case op.Key == cluster.KeyOrders:
		return w.orders(op.Value)
	case op.Key == cluster.KeyVIPOrders && ruled(w.p.State) >= 2:
		return w.vipOrders(op.Value)
	case op.Key == KeyVariables && ruled(w.p.State) >= NewFeatures:
		return variables(op.Value)
	case op.Key == cluster.KeyKeep && ruled(w.p.State) >= 2:
		var k cluster.Keep
		if err := json.Unmarshal(op.Value, &k); err != nil {
			return err
		}
		return k.Check()
	case op.Key == identity.KeyLogouts && w.p.By != nil:
		var list []identity.Logout
		if err := json.Unmarshal(op.Value, &list); err != nil || len(list) > identity.MaxLogouts ||
			len(op.Value) > maxLogouts {
			return errors.New("the list of dashboard logouts is malformed or too long")
		}
		return nil
	case op.Key == KeyVersion && !w.raises(op.Value), op.Key == identity.KeyCluster,
		op.Key == KeyHere && ruled(w.p.State) >= 2, strings.HasPrefix(op.Key, cluster.PrefixGenerations):
		return errNotWritten
	case op.Key == KeyVersion && ruled(w.p.State) >= Baseline && VersionOf(cluster.KV{Value: op.Value}) > ruled(w.p.State):
		return nil // a push through any member raises it
	case w.p.By != nil: // what only a leader writes, and what nobody reads
		return errNotWritten
	}
	return nil
}

// maxLogouts bounds the bytes of identity.KeyLogouts.
const maxLogouts = 32 << 10

// ofPush says whether only a push writes a key.
func ofPush(key string) bool {
	_, ok := cluster.GenerationNumber(key)
	return ok || key == cluster.KeyActive
}

// push is for a new generation and the pointer to it, which come together. Old ones may go with it.
func (w write) push() error {
	ptr, err := cluster.DecodePointer(w.ops[cluster.KeyActive])
	if err != nil {
		return err
	}
	key := cluster.GenerationKey(ptr.Number)
	rev, seen := w.seen[cluster.KeyActive]
	_, free := w.seen[key]
	active, _ := w.p.State.Get(cluster.KeyActive)
	all := cluster.Generations(w.p.State.Range(cluster.PrefixGenerations))
	last, _ := all.Newest(active)
	if w.p.By != nil || ruled(w.p.State) >= 2 {
		if over, err := w.trial(active, last); over || err != nil {
			return err
		}
	}
	switch {
	case !seen || !free || active.ModRev != rev:
		return errors.New("the push could overwrite a concurrent push")
	case ptr.Number != last.Number+1:
		return fmt.Errorf("generation %d cannot follow generation %d", ptr.Number, last.Number)
	}
	newer := ruled(w.p.State) >= 2
	var deleted []string
	for k, value := range w.ops {
		if k == key || !strings.HasPrefix(k, cluster.PrefixGenerations) {
			continue
		}
		if _, seen := w.seen[cluster.KeyKeep]; !newer || !seen || value != nil {
			return errors.New("this push may not modify or delete a stored generation")
		}
		deleted = append(deleted, k)
	}
	if !newer && cluster.IsPacked(w.ops[key]) {
		return errors.New("the push stores the generation in a format that some members do not support")
	}
	keep, _ := w.p.State.Get(cluster.KeyKeep)
	g, err := all.With(w.Cache).CheckPush(w.ops[key], keep, last.Number, deleted)
	switch {
	case err != nil:
		return err
	case Needed(&g) > ruled(w.p.State):
		return errors.New("the configuration is too large for members that run an older release")
	case g.Pointer() != ptr:
		return fmt.Errorf("the push is inconsistent: it stores generation %d, but activates a different "+
			"generation", g.Number)
	case w.p.By == nil:
		return nil
	case len(deleted) > 0 && g.Time.After(w.Now().Add(24*time.Hour)): // clocks differ
		return fmt.Errorf("the push is dated %s, which is more than a day in the future; check "+
			"the directors' clocks", api.Day(g.Time))
	case g.ID == "" || len(g.ID) > 64 || g.Message != api.OneLine(g.Message, MaxMessage):
		return errors.New("the generation's ID is missing or too long, or its message (-m) is invalid")
	case g.Source != "" && !strings.HasPrefix(g.Source, w.p.By.Name+":"):
		return fmt.Errorf("the push claims to come from %q, but a different member sent it", g.Source)
	}
	return w.author(g.Author)
}

// trial is for what a push says of its trial. It is all that is written when a trial goes on or
// ends.
func (w write) trial(active cluster.KV, last cluster.Pointer) (whole bool, err error) {
	is, err := cluster.DecodeActive(w.ops[cluster.KeyActive])
	if err != nil {
		return false, err
	}
	was, _ := cluster.DecodeActive(active.Value)
	rev, seen := w.seen[cluster.KeyActive]
	whole = len(w.ops) == 1 && is.Pointer == was.Pointer && was.Trial != nil
	switch t := is.Trial; {
	case whole && (!seen || active.ModRev != rev):
		return false, errors.New("the update of the pending push could overwrite a concurrent change")
	case t == nil:
		return whole, nil
	case ruled(w.p.State) < 2:
		return false, errors.New("some members run an older version that cannot roll back a push automatically")
	case len(t.Only) > maxNames,
		slices.ContainsFunc(t.Only, func(n string) bool { return identity.CheckName(n) != nil }):
		return false, errors.New("the push has an invalid list of directors")
	case whole && t.Before != was.Trial.Before, !whole && t.Before != last:
		return false, fmt.Errorf("the push has an invalid rollback target: generation %d is not "+
			"the previous generation", t.Before.Number)
	}
	return whole, nil
}

// maxNames bounds the members that a trial names.
const maxNames = 1000

// author refuses a name that author would not give to anybody at the proposing member.
func (w write) author(name string) error {
	if w.p.By == nil {
		return nil
	}
	who := ParseAuthor(name).Verified
	if name != api.OneLine(name, 400) || !strings.HasSuffix(who, "@"+w.p.By.Name) && who != "member "+
		w.p.By.Name {
		return fmt.Errorf("%s may not record %q as the author of a change", w.p.By.Name, name)
	}
	return nil
}

// Lease implements cluster.Rules. The first lease of a cluster keeps older programs out for good.
func (r Judge) Lease(p cluster.Proposal, l cluster.LeaseChange) error {
	if p.By == nil && ruled(p.State) == 0 {
		return nil
	}
	if err := ended(p.State); err != nil {
		return err
	}
	if ruled(p.State) < 5 {
		return errors.New("VIP leases are not available until all members are upgraded")
	}
	return ownerLease(p, l)
}

// Member implements cluster.Rules: who joins has spent a use of a token, and a member says only
// of itself where it lives.
func (r Judge) Member(p cluster.Proposal, m cluster.Member, joins bool) error {
	if p.By == nil && ruled(p.State) == 0 {
		return nil
	}
	if err := ended(p.State); err != nil {
		return err
	}
	if err := errors.Join(identity.CheckName(m.Name), identity.CheckAddress(m.Address)); err != nil {
		return err
	}
	if !joins {
		if p.By != nil && p.By.ID != m.ID {
			return fmt.Errorf("%s may not change the name, address or key of member %d", p.By.Name, m.ID)
		}
		if ruled(p.State) < 3 && !slices.ContainsFunc(p.Members, func(o cluster.Member) bool {
			return o.ID == m.ID && o.Key == m.Key
		}) {
			return errors.New("cannot replace a member's key until all members are upgraded")
		}
		return nil
	}
	var admitted cluster.Member
	kv, _ := p.State.Get(KeyJoins + m.Name)
	if json.Unmarshal(kv.Value, &admitted) != nil || admitted.ID != m.ID || admitted.Key != m.Key ||
		admitted.Address != m.Address || admitted.Witness != m.Witness && ruled(p.State) >= 2 {
		return fmt.Errorf("%s at %s tried to join without a valid join token", m.Name, m.Address)
	}
	return nil
}
