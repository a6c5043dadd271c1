package invariant

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"quorate/cluster"
	"quorate/sim/internal/journal"
	"quorate/sim/wire"
)

// storeState is the state of S3, which checks the disks and what the members have applied:
//
//   - Each term has one leader, which has all entries committed before.
//   - All members apply the same entry at an index.
//   - After entry i, a member's state equals that of a model which executed each entry up to i once.
//   - An entry is synced on a majority of disks before any member applies it.
//   - Acknowledged writes are in the log, and every later read sees them.
//   - A store ends only with its daemon or its disk.
//   - A push creates one generation, however often it is retried.
//   - A leased key is deleted when its lease expires, and not before.
//   - A director activates only committed generations, never an older one than it runs, and never one
//     that other directors are to try first.
type storeState struct {
	members []*Host
	leader  map[uint64]*Host // by term
	log     []logEntry       // log[0] is firstIndex
	model   *cluster.Machine
	acked   []acked
	leased  []*Lease
	catchUp catchUp
}

// logEntry is an entry as the first member applied it, with the resulting state.
type logEntry struct {
	term  uint64
	data  []byte
	state wire.Hash
	// by is the term in which it was first applied. It was committed in that term or earlier.
	by uint64
}

// acked is an acknowledged write.
type acked struct{ key, id string }

// firstIndex follows the cluster's first snapshot, which is index 1.
const firstIndex = 2

// Formed must be called when the cluster is created. model is a new copy of its initial state.
func (j *Checker) Formed(members []*Host, model *cluster.Machine) {
	j.store = storeState{members: members, model: model, leader: map[uint64]*Host{}}
}

// StoreViolation reports a violation of S3.
func (j *Checker) StoreViolation(format string, args ...any) { j.violate(consistent, format, args...) }

// Elected checks a new leader.
func (j *Checker) Elected(h *Host, term uint64) {
	if other := j.store.leader[term]; other != nil && other != h {
		j.StoreViolation("%s and %s are both leader in term %d", other.Name(), h.Name(), term)
	}
	j.store.leader[term] = h
	j.complete(h, term)
}

// complete checks raft's leader completeness: a leader has every entry committed in an earlier
// term.
func (j *Checker) complete(h *Host, term uint64) {
	for k := len(j.store.log) - 1; k >= 0; k-- {
		index, want := uint64(k+firstIndex), j.store.log[k]
		if want.by >= term {
			continue // may have been committed after this election
		}
		if !h.DiskHas(index, want.term) {
			j.StoreViolation("%s is leader in term %d but is missing committed entry %d (term %d)",
				h.Name(), term, index, want.term)
		}
		return // logs that share an entry share all earlier ones
	}
}

// Applied compares what a member has applied with the common log and the model.
func (j *Checker) Applied(h *Host) {
	s := &j.store
	at := h.Store().Applied()
	for next := uint64(len(s.log) + firstIndex); next <= at; next++ {
		e := h.DiskEntry(next)
		if e == nil {
			return // this member got it in a snapshot, and another member will show it
		}
		if e.GetType() == raftpb.EntryNormal && len(e.GetData()) > 0 {
			c, err := cluster.DecodeCommand(e.GetData())
			if err != nil {
				j.StoreViolation("%s applied entry %d, which cannot be decoded: %v", h.Name(), next, err)
				return
			}
			_, _ = s.model.Execute(c)
			j.checkLeases()
		}
		by := h.Store().Term()
		s.log = append(s.log, logEntry{e.GetTerm(), e.GetData(), stateOf(s.model), by})
	}
	if at < firstIndex {
		return
	}
	want := s.log[at-firstIndex]
	if e := h.DiskEntry(at); e != nil && (e.GetTerm() != want.term ||
		!bytes.Equal(e.GetData(), want.data)) {
		j.StoreViolation("%s applied entry %d (term %d), but another member applied a different entry (term %d) "+
			"at that index", h.Name(),
			at, e.GetTerm(), want.term)
	} else if stateOf(h.Store().Keys()) != want.state {
		j.StoreViolation("the store on %s (revision %d) does not match the log after entry %d", h.Name(),
			h.Store().Keys().Rev(), at)
	}
	var have []string
	for _, o := range j.store.members {
		if o.DiskHas(at, want.term) {
			have = append(have, o.Name())
		}
	}
	if 2*len(have) <= len(j.store.members) {
		j.StoreViolation("%s applied log entry %d before a majority had stored it: only %v had it on disk "+
			"(%d of %d members)", h.Name(), at, have,
			len(have), len(j.store.members))
	}
}

// stateOf is the fingerprint of a state.
func stateOf(m Keys) wire.Hash {
	h := wire.NewHash()
	h.Bytes(m.Snapshot())
	return h
}

// Acknowledged records a write that a member has acknowledged, and checks that the member has it. The
// returned function checks a member that has completed a later read.
func (j *Checker) Acknowledged(h *Host, key, id string) (checkRead func(*Host)) {
	write := []acked{{key, id}}
	j.store.acked = append(j.store.acked, write...)
	j.kept(h, write)
	for _, g := range cluster.Generations(h.Store().Keys().Range(cluster.PrefixGenerations)).Heads() {
		if other := cluster.GenerationKey(g.Number); g.ID == id && other != key {
			j.StoreViolation("%s was committed twice, as %s and as %s", id, other, key)
		}
	}
	return func(reader *Host) { j.kept(reader, write) }
}

// kept checks that a member has acknowledged writes.
func (j *Checker) kept(h *Host, list []acked) {
	for _, a := range list {
		if kv, ok := h.Store().Keys().Get(a.key); !ok || !bytes.Contains(kv.Value, []byte(a.id)) {
			j.StoreViolation("the acknowledged write to %s (%s) is missing from the store on %s",
				a.key, a.id, h.Name())
		}
	}
}

// Activating checks a generation that a director is about to run.
func (j *Checker) Activating(h *Host, g cluster.Generation) {
	if g.Number < h.Generation() {
		j.StoreViolation("%s went back from generation %d to the older generation %d",
			h.Name(), h.Generation(), g.Number)
	}
	kv, _ := h.Store().Keys().Get(cluster.KeyActive)
	if on, err := cluster.DecodeActive(kv.Value); err == nil && on.Number == g.Number &&
		on.Runs(h.Name()) != on.Pointer {
		j.StoreViolation("%s activated generation %d, which only the canaries should be running",
			h.Name(), g.Number)
	}
	if len(j.store.log) == 0 {
		return
	}
	all := cluster.Generations(j.store.model.Range(cluster.PrefixGenerations))
	if c, err := all.Read(g.Number); err == nil && c.Hash == g.Hash {
		return
	}
	j.StoreViolation("%s activated generation %d, which does not match any committed generation",
		h.Name(), g.Number)
}

// Lease is a key that a director keeps with a lease while its store runs.
type Lease struct {
	Key string
	ID  cluster.LeaseID
	TTL time.Duration
	// Until is the earliest time at which the lease may expire. The holder extends it.
	Until time.Duration
	// Ended is set by the holder or the checker, whichever first sees that the lease is gone.
	Ended bool

	host    *Host
	store   Store
	written bool // the key has appeared in the model
}

// WatchLease starts to check a leased key that a director has written.
func (j *Checker) WatchLease(h *Host, l *Lease) {
	l.host, l.store = h, h.Store()
	j.store.leased = append(j.store.leased, l)
}

func (j *Checker) present(l *Lease) bool {
	kv, ok := j.store.model.Get(l.Key)
	return ok && kv.Lease == l.ID
}

// checkLeases checks that no key was deleted before its lease expired.
func (j *Checker) checkLeases() {
	for _, l := range j.store.leased {
		if j.present(l) {
			l.written = true
			continue
		}
		if !l.written || l.Ended { // the write may be acknowledged before the model has it
			continue
		}
		l.Ended = true
		j.world.Note("", journal.Store, l.Key+" expires with the lease of "+l.host.Name())
		// The tolerance for the leader's clock is larger than the drift of any real clock.
		if early := l.Until - j.world.Now(); early > l.TTL/100 {
			j.StoreViolation("key %s was deleted %v before the lease of %s expired",
				l.Key, early.Round(time.Millisecond), l.host.Name())
		}
	}
}

// outlived describes a key that still exists although its holder is dead and the store has had a
// leader for longer than the lease lasts.
func (j *Checker) outlived(lastElection time.Duration) string {
	const slack = 3 * time.Second // the leader counts whole seconds, starting with the next one
	for _, l := range j.store.leased {
		if over := j.world.Now() - max(l.Until, lastElection+l.TTL); over > slack && j.present(l) && l.host.Store() != l.store {
			return fmt.Sprintf("key %[1]s should have been deleted %[2]v ago, when the lease of the dead "+
				"director %[3]s expired",
				l.Key, over.Round(time.Millisecond), l.host.Name())
		}
	}
	return ""
}

// running returns the members whose store runs and is not paused.
func (s *storeState) running() []*Host {
	return slices.DeleteFunc(slices.Clone(s.members), func(h *Host) bool { return h.Store() == nil || h.Store().Paused() })
}

// majority returns a majority of the members that one of up reaches without loss, or nil.
func (s *storeState) majority(up []*Host) []*Host {
	for _, a := range up {
		group := slices.DeleteFunc(slices.Clone(up), func(b *Host) bool { return !reliablyLinked(a, b) })
		if 2*len(group) > len(s.members) {
			return group
		}
	}
	return nil
}

// converged checks L1 for the store. A majority whose members all reach each other has one leader,
// has applied the same entries, has every acknowledged write and runs the active generation.
func (j *Checker) converged(lastElection time.Duration) (line string, ok bool) {
	members := j.store.members
	violated := func(format string, args ...any) (string, bool) {
		return "L1 store: VIOLATED: " + fmt.Sprintf(format, args...), false
	}
	if late := j.store.catchUp.violation; late != "" {
		return violated("%s", late)
	}
	up := j.store.running()
	if group := j.store.majority(up); group != nil {
		up = group
	}
	if 2*len(up) <= len(members) {
		return fmt.Sprintf("L1 store: not checked, only %d of %d members are available", len(up), len(members)), true
	}
	for _, a := range up {
		if slices.ContainsFunc(up, func(b *Host) bool { return !reliablyLinked(a, b) }) {
			// Scenario files compare this line in full, so its wording must not change.
			return "L1 store: not checked, no majority is fully connected", true
		}
	}
	first, inFlight := up[0].Store().Status(), uint64(0)
	if slices.ContainsFunc(up, func(h *Host) bool { return h.Store().HoldsLeases() }) {
		inFlight = uint64(2 * len(up)) // lease renewals never stop
	}
	for _, h := range up {
		switch st := h.Store().Status(); {
		case st.Leader == 0 || !st.HasQuorum:
			return violated("%s has no leader, although a majority is reachable", h.Name())
		case st.Leader != first.Leader || max(st.Applied, first.Applied)-min(st.Applied, first.Applied) > inFlight:
			return violated("the members disagree: %s follows leader %s and has applied log entry %d, but "+
				"%s follows leader %s and has applied log entry %d",
				h.Name(), members[st.Leader-1].Name(), st.Applied,
				up[0].Name(), members[first.Leader-1].Name(), first.Applied)
		}
		before := j.violations[consistent]
		if j.kept(h, j.store.acked); j.violations[consistent] > before {
			return violated("%s has lost an acknowledged write", h.Name())
		}
		kv, _ := h.Store().Keys().Get(cluster.KeyActive)
		on, err := cluster.DecodeActive(kv.Value)
		if active := on.Runs(h.Name()); err != nil || active.Number != h.Generation() && active.Number > 0 {
			return violated("%s runs generation %d, but according to the cluster store it should run generation %d",
				h.Name(), h.Generation(), active.Number)
		}
	}
	if wrong := j.outlived(lastElection); wrong != "" {
		return violated("%s", wrong)
	}
	return fmt.Sprintf("L1 store: ok, %s is leader, and all reachable members have applied entry %d",
		members[first.Leader-1].Name(), first.Applied), true
}
