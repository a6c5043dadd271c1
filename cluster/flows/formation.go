package flows

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"quorate/cluster"
)

// KeyGroup is the key of the Formation, as JSON, in the durable store.
const KeyGroup = "/flows/group"

// Formation says which raft group has the Table, and who may belong to it. The group forgets with
// its processes. So a director that starts again is not the member that it was: it would vote with
// an empty log. It has another life, with another id. A group that has lost its majority stays
// without, and another one takes its place.
type Formation struct {
	Group uint64          `json:"group,string"`
	Lives map[string]Life `json:"lives"` // the present one of each director
}

// Life is one of a director's.
type Life struct {
	ID uint64 `json:"id,string"`           // in the group
	In uint64 `json:"in,omitempty,string"` // the last group whose whole table it has had
}

// Check returns why nobody writes that.
func (f Formation) Check() error {
	if f.Group == 0 || len(f.Lives) == 0 || len(f.Lives) > maxLives {
		return fmt.Errorf("the member list for connection sync is invalid (ID "+
			"%x, %d directors)", f.Group, len(f.Lives))
	}
	for _, name := range slices.Sorted(maps.Keys(f.Lives)) {
		if l := f.Lives[name]; name == "" || l.ID == 0 || l.ID > 1<<63 {
			return fmt.Errorf("invalid connection sync member (name %q, id %d)", name, l.ID)
		}
	}
	return nil
}

// maxLives is more than a cluster has members.
const maxLives = 256

// CheckNext returns why a director must not write next after f. It speaks for itself, leaves out
// who is no member any more, and begins a group only as its first member.
func (f Formation) CheckNext(next Formation, by string, isMember func(name string) bool) error {
	for _, lives := range []map[string]Life{f.Lives, next.Lives} {
		for name := range lives {
			if name != by && f.Lives[name] != next.Lives[name] &&
				(isMember(name) || next.Lives[name] != Life{}) {
				return fmt.Errorf("%s tried to change another director's connection sync settings",
					by)
			}
		}
	}
	if next.Group != f.Group && next.Lives[by].In != next.Group {
		return fmt.Errorf("%s proposed a member list for connection sync, but left itself off the list", by)
	}
	return next.Check()
}

// Former is the machine that keeps a director in the group, and as its leader has the others in it.
// All directors write the Formation, each only if it is as they have seen it. It needs the store
// for changes only: the group works without.
type Former struct {
	self   string
	number func() uint64

	id        uint64 // of the present life; 0: the next one has not begun
	enrolled  bool   // the store has had it
	notBefore time.Duration
	founding  uint64        // the group that this life wants to begin
	whole     bool          // this director has had the table of some group
	brokenAt  time.Duration // since when there is no group that works; 0: there is one
}

// Sight is all that a Former goes by.
type Sight struct {
	Formation Formation // as in the store, which has a majority
	Directors []string  // all that the cluster has
	Silent    []string  // those of them that the store has no connection to
	Open      uint64    // the group that this director is in, 0: none
	Group     cluster.Status
	Joined    bool // the table of that group is here
}

// Task is what a Former wants done. It sees in the next Sight whether it was.
type Task interface{ task() }

// Write wants the Formation in the store, if the one in the Sight still is.
type Write struct{ Formation }

// Enter wants this director in a group, and in no other one.
type Enter struct {
	Group, ID uint64
	First     bool // it begins the group, with the table that it has
}

// Admit wants a member in the group that this one leads.
type Admit struct{ cluster.Member }

// Dismiss wants one out of it.
type Dismiss struct{ ID uint64 }

func (Write) task()   {}
func (Enter) task()   {}
func (Admit) task()   {}
func (Dismiss) task() {}

const (
	// nextLife is how long a director waits before it begins another life. Two of its processes
	// overlap when one takes over from the other.
	nextLife = 10 * time.Second
	// stuck is after which time a group is given up that should work and does not.
	stuck = 30 * time.Second
)

// NewFormer returns that of a director. number returns a random one from 1 to 1<<63.
func NewFormer(self string, number func() uint64) *Former { return &Former{self: self, number: number} }

// Step returns what is to be done now. It is wanted whenever something in s has changed, and once
// a second.
func (f *Former) Step(now time.Duration, s Sight) []Task {
	if !slices.Contains(s.Directors, f.self) {
		return nil // it does not know yet who the others are
	}
	f.whole = f.whole || s.Joined
	if s.Joined && s.Group.HasQuorum {
		f.brokenAt = 0
	} else if f.brokenAt == 0 {
		f.brokenAt = now
	}
	next := Formation{s.Formation.Group, maps.Clone(s.Formation.Lives)}
	maps.DeleteFunc(next.Lives, func(name string, _ Life) bool { return !slices.Contains(s.Directors, name) })
	me := next.Lives[f.self]
	if f.id != 0 && (f.enrolled && me.ID != f.id ||
		s.Group.Failed != "" && s.Group.Self.ID == f.id) {
		f.id, f.enrolled, f.founding, f.notBefore = 0, false, 0, now+nextLife
	}
	if f.id == 0 {
		if now < f.notBefore {
			return nil
		}
		f.id = f.number()
	}
	write := false
	if f.enrolled = me.ID == f.id; !f.enrolled {
		me, write = Life{ID: f.id}, true
	} else if s.Joined && s.Open == next.Group && me.In != s.Open {
		me.In, write = s.Open, true
	}
	if f.orphaned(now, next, s) {
		f.founding = f.number()
		next.Group, me.In, write = f.founding, f.founding, true
		f.brokenAt = now // the new group gets its own time to start
	}
	if write {
		if next.Lives == nil {
			next.Lives = map[string]Life{}
		}
		next.Lives[f.self] = me
		return []Task{Write{next}}
	}
	if s.Open != next.Group || s.Group.Self.ID != f.id {
		if s.Open != 0 && s.Open != next.Group {
			f.brokenAt = now // also if another director has founded it
		}
		return []Task{Enter{next.Group, f.id, next.Group == f.founding}}
	}
	if s.Group.Leader == f.id && s.Joined {
		return lead(next, s.Group)
	}
	return nil
}

// orphaned says whether nobody can go on with the present group. Who has a table begins the next
// one before those who have none.
func (f *Former) orphaned(now time.Duration, fm Formation, s Sight) bool {
	lives := func(name string, id uint64) bool {
		l, known := fm.Lives[name]
		return known && l.ID == id && !slices.Contains(s.Silent, name)
	}
	broken := time.Duration(0)
	if f.brokenAt != 0 {
		broken = now - f.brokenAt
	}
	if fm.Group == 0 {
		return true
	}
	if s.Open == fm.Group && len(s.Group.Members) > 0 {
		voters, living := 0, 0
		for _, m := range s.Group.Members {
			if !m.Learner {
				voters++
				if lives(m.Name, m.ID) {
					living++
				}
			}
		}
		return living <= voters/2 || broken >= stuck
	}
	if fm.Group == f.founding {
		return false // it is about to begin
	}
	for name, l := range fm.Lives {
		if name != f.self && lives(name, l.ID) && (l.In == fm.Group || l.In != 0 && !f.whole) {
			return broken >= 2*stuck
		}
	}
	return true
}

// lead brings the members in line with the formation.
func lead(fm Formation, group cluster.Status) (tasks []Task) {
	present := map[string]bool{}
	for _, m := range group.Members {
		if fm.Lives[m.Name].ID == m.ID {
			present[m.Name] = true
		} else if m.ID != group.Self.ID {
			tasks = append(tasks, Dismiss{m.ID})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(fm.Lives)) {
		if !present[name] {
			tasks = append(tasks, Admit{MemberOf(name, fm.Lives[name].ID)})
		}
	}
	return tasks
}

// MemberOf is a director as a member of the group. Its address is its name: where it is now is said
// by the store.
func MemberOf(director string, id uint64) cluster.Member {
	return cluster.Member{ID: id, Name: director, Address: director}
}
