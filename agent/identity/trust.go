package identity

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"al.essio.dev/pkg/shellescape"

	"quorate/api"
	"quorate/cluster"
	"quorate/cluster/raftstore"
	"quorate/internal/base/durable"
	"quorate/internal/rules/problem"
	"quorate/node/host/statedir"
)

// Trust is whose keys this director accepts, on the raft port and in the API: those of the member
// list, and nobody else's.
//
// The store says who is a member. While it is closed, and after a restart until it has caught up,
// the list as it was last known counts as well, less those who are known to be removed: a director
// that was restarted must let in the leader that brings it up to date, though its own copy of the
// log may not know that leader yet.
type Trust struct {
	self uint64
	path string // roster.json

	mu    sync.Mutex
	store raftstore.Roster // the store's list; before it was opened, the saved one
	// known from elsewhere; nil once a read through the leader has shown that the store is current
	others  []cluster.Member
	current bool
	// those that were removed while this director knew them, and keys that were replaced, the
	// newest last
	former  []cluster.Member
	older   []cluster.Member            // keys that differ from the list, until that is current
	heirs   map[cluster.Key]cluster.Key // keys that have taken the place of one in the list
	written savedRoster                 // what path holds
	Changed chan struct{}               // has one element when path is to be written
}

// NewTrust begins with the list as it was last known.
func NewTrust(id *Identity) *Trust {
	t := &Trust{self: id.ID, path: filepath.Join(id.Dir, rosterName), store: id.Roster,
		others:  id.Roster.Members,
		Changed: make(chan struct{}, 1)}
	if b, err := os.ReadFile(t.path); err == nil {
		_ = json.Unmarshal(b, &t.written) // LoadIdentity has read it before
	}
	t.former = t.written.Former
	return t
}

// savedRoster is the content of roster.json.
type savedRoster struct {
	raftstore.Roster
	Former []cluster.Member `json:"former,omitempty"`
}

// maxFormer bounds the removed members that are remembered by name and key.
const maxFormer = 100

// Set takes over the store's list, and reports whether a key is of no use any more.
func (t *Trust) Set(r raftstore.Roster) (lost bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	// an id is never used again, so that the two can only differ in age
	removed := slices.Concat(t.store.Removed, r.Removed)
	slices.Sort(removed)
	r.Removed = slices.Compact(removed)
	if t.current { // else this may be how things were
		t.former = slices.DeleteFunc(slices.Clone(t.former), func(m cluster.Member) bool {
			now, listed := r.Find(m.ID)
			return listed && now.Key == m.Key
		})
	}
	for _, m := range slices.Concat(t.store.Members, t.others) {
		now, stays := r.Find(m.ID)
		replaced := stays && now.Key != m.Key
		if replaced && !t.current && len(t.older) < maxFormer {
			t.older = append(t.older, m)
		}
		if replaced && t.current || r.WasRemoved(m.ID) {
			lost = t.retire(m) || lost
		}
	}
	t.store = r
	t.touch()
	return lost
}

// retire remembers whose a key was.
func (t *Trust) retire(m cluster.Member) (news bool) {
	if slices.Contains(t.former, m) {
		return false
	}
	t.former = append(slices.Clip(t.former), m)
	t.former = t.former[max(0, len(t.former)-maxFormer):]
	return true
}

// Learn adds members that a member in contact with the leader has named.
func (t *Trust) Learn(ms []cluster.Member) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range ms {
		if _, ok := t.find(func(o cluster.Member) bool { return o.ID == m.ID }); !ok && m.ID != 0 &&
			len(t.others) < maxLearned {
			t.others, t.current = append(slices.Clip(t.others), m), false
		}
	}
	t.touch()
}

// Shown notes the keys of a connection, the present one first. A director that has replaced its key
// while this one did not hear of it is known by the one that it had.
func (t *Trust) Shown(keys []cluster.Key) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i, k := range keys {
		if _, ok := t.holder(k); !ok {
			continue
		}
		if i > 0 {
			if t.heirs == nil || len(t.heirs) >= maxLearned {
				t.heirs = map[cluster.Key]cluster.Key{}
			}
			t.heirs[keys[0]] = k
		}
		return
	}
}

// maxLearned bounds what others can make this director remember.
const maxLearned = 100

// Settle notes that the store is current: nobody but its members counts from now on.
func (t *Trust) Settle() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range slices.Concat(t.older, t.others) { // replaced while this director was away
		if now, stays := t.store.Find(m.ID); stays && now.Key != m.Key {
			t.retire(m)
		}
	}
	t.older, t.others, t.current = nil, nil, true
	t.touch()
}

// Reopen notes that the store is opened anew. It may not know yet what it knew before.
func (t *Trust) Reopen() {
	known := t.Roster().Members
	t.mu.Lock()
	defer t.mu.Unlock()
	t.others, t.current = known, false
}

// IsCurrent reports whether the store's list is known to be the present one.
func (t *Trust) IsCurrent() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.current
}

func (t *Trust) touch() {
	select {
	case t.Changed <- struct{}{}:
	default:
	}
}

// find returns the first member that ok accepts. The store's word counts before what was heard
// elsewhere.
func (t *Trust) find(ok func(cluster.Member) bool) (cluster.Member, bool) {
	for _, ms := range [][]cluster.Member{t.store.Members, t.others} {
		for _, m := range ms {
			if ok(m) && !t.store.WasRemoved(m.ID) {
				return m, true
			}
		}
	}
	return cluster.Member{}, false
}

// Holder is the member that a key belongs to.
func (t *Trust) Holder(k cluster.Key) (cluster.Member, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if k == (cluster.Key{}) {
		return cluster.Member{}, false
	}
	m, ok := t.holder(k)
	if !ok && t.heirs[k] != (cluster.Key{}) {
		m, ok = t.holder(t.heirs[k])
	}
	return m, ok && m.ID != t.self
}

func (t *Trust) holder(k cluster.Key) (cluster.Member, bool) {
	return t.find(func(m cluster.Member) bool { return m.Key == k && !t.retired(k) })
}

func (t *Trust) retired(k cluster.Key) bool {
	return slices.ContainsFunc(t.former, func(m cluster.Member) bool { return m.Key == k })
}

// StaleKeys names the other members in list for which a different key is accepted.
func (t *Trust) StaleKeys(list []cluster.Member) (names []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range list {
		if _, stale := t.find(func(o cluster.Member) bool {
			return o.ID == m.ID && o.ID != t.self && o.Key != m.Key && !t.retired(o.Key)
		}); stale {
			names = append(names, m.Name)
		}
	}
	return names
}

// FormerHolder is the removed member that a key belonged to, or the member that has another one
// now.
func (t *Trust) FormerHolder(k cluster.Key) (cluster.Member, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := slices.IndexFunc(t.former, func(m cluster.Member) bool { return m.Key == k && k != cluster.Key{} })
	if i < 0 {
		return cluster.Member{}, false
	}
	return t.former[i], true
}

// Member is the one of that id.
func (t *Trust) Member(id uint64) (cluster.Member, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.find(func(m cluster.Member) bool { return m.ID == id })
}

// Roster is everybody who is trusted, by name.
func (t *Trust) Roster() raftstore.Roster {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := raftstore.Roster{Cluster: t.store.Cluster, Removed: t.store.Removed}
	for _, m := range slices.Concat(t.store.Members, t.others) {
		if _, known := r.Find(m.ID); !known && !r.WasRemoved(m.ID) {
			r.Members = append(r.Members, m)
		}
	}
	slices.SortFunc(r.Members, func(a, b cluster.Member) int { return strings.Compare(a.Name, b.Name) })
	return r
}

// Save writes the list to the state directory if it has changed.
func (t *Trust) Save() error {
	r := savedRoster{Roster: t.Roster()}
	t.mu.Lock()
	r.Former = t.former
	t.mu.Unlock()
	if slices.Equal(r.Members, t.written.Members) && slices.Equal(r.Removed, t.written.Removed) &&
		slices.Equal(r.Former, t.written.Former) {
		return nil
	}
	if err := durable.ReplaceFile(t.path, rosterJSON(r)); err != nil {
		return err
	}
	t.written = r
	return nil
}

// rosterName is the file of the state directory that holds the member list as last known.
const rosterName = "roster.json"

func rosterJSON(r savedRoster) []byte {
	b, err := json.MarshalIndent(struct {
		Version int `json:"version"`
		savedRoster
	}{statedir.Version, r}, "", "  ")
	if err != nil {
		panic(fmt.Sprintf("cannot encode a member list: %v (unexpected, because it contains only strings "+
			"and numbers)", err))
	}
	return append(b, '\n')
}

// LoadRoster reads the saved list.
func LoadRoster(dir string) (raftstore.Roster, error) {
	var r raftstore.Roster
	b, err := os.ReadFile(filepath.Join(dir, rosterName))
	if err != nil {
		return r, err
	}
	if err := statedir.CheckVersion(filepath.Join(dir, rosterName), b); err != nil {
		return r, err
	}
	if err := json.Unmarshal(b, &r); err != nil {
		return r, fmt.Errorf("%s: %w", rosterName, err)
	}
	return r, nil
}

// Mismatch says that a member's address leads to somebody else.
func Mismatch(m cluster.Member, address string) error {
	name := cmp.Or(m.Name, "the member")
	return api.Errorf(api.CodeDenied, "the host at %s %s %s", address, api.WrongKey, name).Because(problem.WrongKey).
		WithHint("if %[1]s was reinstalled or lost its state directory, run clusterctl member replace "+
			"%[1]s. Otherwise, another host has taken its IP address", shellescape.Quote(cmp.Or(m.Name, "NAME")))
}
