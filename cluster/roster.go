package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Roster is who belongs to the cluster: its directors, whether they vote or not.
type Roster struct {
	Cluster uint64   `json:"cluster,string"` // 0: not learned yet
	Members []Member `json:"members"`        // sorted by ID
	Removed []uint64 `json:"removed"`        // sorted; an ID is never used again
}

// Find returns the member with that id.
func (r *Roster) Find(id uint64) (Member, bool) {
	for _, m := range r.Members {
		if m.ID == id {
			return m, true
		}
	}
	return Member{}, false
}

// WasRemoved reports whether the id belonged to a member that is none any more.
func (r *Roster) WasRemoved(id uint64) bool {
	_, ok := slices.BinarySearch(r.Removed, id)
	return ok
}

// Voters is how many members vote.
func (r *Roster) Voters() (n int) {
	for _, m := range r.Members {
		if !m.Learner {
			n++
		}
	}
	return n
}

// Clash finds another member with the name, the address or the key of m.
func (r *Roster) Clash(m Member) (Member, bool) {
	for _, o := range r.Members {
		if o.ID != m.ID && (o.Name == m.Name || o.Address == m.Address || o.Key == m.Key && m.Key != Key{}) {
			return o, true
		}
	}
	return Member{}, false
}

// Put adds or replaces a member. It never writes to a slice that was handed out.
func (r *Roster) Put(m Member) {
	ms := slices.DeleteFunc(slices.Clone(r.Members), func(o Member) bool { return o.ID == m.ID })
	ms = append(ms, m)
	slices.SortFunc(ms, func(a, b Member) int { return cmp.Compare(a.ID, b.ID) })
	r.Members = ms
}

// Remove takes a member out, whose id is remembered.
func (r *Roster) Remove(id uint64) {
	r.Members = slices.DeleteFunc(slices.Clone(r.Members), func(o Member) bool { return o.ID == id })
	if at, found := slices.BinarySearch(r.Removed, id); !found {
		r.Removed = slices.Insert(slices.Clone(r.Removed), at, id)
	}
}

// ByName returns the members as Status shows them.
func (r *Roster) ByName() []Member {
	ms := slices.Clone(r.Members)
	slices.SortFunc(ms, func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
	return ms
}

// maxNameBytes is more than a host name with a port has (RFC 1035 2.3.4).
const maxNameBytes = 300

// CheckMember refuses what could never work as a member.
func CheckMember(m Member) error {
	switch {
	case m.ID == 0 || m.ID > 1<<63:
		return fmt.Errorf("member %q: id %d is not allowed: it must be between 1 and 2^63", m.Name, m.ID)
	case m.Name == "":
		return fmt.Errorf("member %d has no name", m.ID)
	case m.Address == "":
		return fmt.Errorf("member %q has no address", m.Name)
	case len(m.Name) > maxNameBytes || len(m.Address) > maxNameBytes:
		return fmt.Errorf("the entry for member %d is invalid: its name or address has more "+
			"than %d bytes", m.ID, maxNameBytes)
	}
	return nil
}
