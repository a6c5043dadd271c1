package invariant

import (
	"fmt"
	"slices"
	"time"

	"quorate/sim/internal/journal"
	"quorate/sim/wire"
)

const (
	// catchUpLimit is the time after the last fault within which every member must be current.
	catchUpLimit = 10 * time.Second
	// catchUpSample is the time between two checks, and so the time that an entry has to reach all members.
	catchUpSample = 500 * time.Millisecond
	// calmDelay is the longest network delay that is no fault.
	calmDelay = 50 * time.Millisecond
)

// catchUp is the state of L1's time limit for the store.
type catchUp struct {
	sampled   time.Duration
	applied   uint64  // the last entry that any member had applied at that time
	group     []*Host // see undisturbedMajority
	since     time.Duration
	violation string // the first one
}

// StoreWorked must be called whenever a member has processed an event. It checks that the members of a
// majority that has been free of faults for catchUpLimit follow one leader and have applied its log.
func (j *Checker) StoreWorked() {
	c, now := &j.store.catchUp, j.world.Now()
	if now-c.sampled < catchUpSample || c.violation != "" {
		return
	}
	if group := j.undisturbedMajority(); !slices.Equal(group, c.group) {
		c.group, c.since = group, now
	}
	if calm := now - max(c.since, j.world.Disturbed()); calm >= catchUpLimit {
		if behind := notCurrent(c.group, c.applied); behind != "" {
			c.violation = fmt.Sprintf("%s, %v after the last fault", behind, calm.Round(time.Second))
			j.world.Note("", journal.Violation, "L1 VIOLATED: "+c.violation)
		}
	}
	c.sampled, c.applied = now, uint64(len(j.store.log)+firstIndex-1)
}

// undisturbedMajority returns a majority of members that have sound disks and links, and that no other
// running member can reach. It returns nil if there is none.
func (j *Checker) undisturbedMajority() []*Host {
	up := j.store.running()
	group := j.store.majority(up)
	if j.world.MaxDelay() > calmDelay {
		return nil
	}
	for _, a := range group {
		disturbs := func(b *Host) bool {
			if slices.Contains(group, b) {
				return !reliablyLinked(a, b)
			}
			return b.Reaches(a.View, 0, wire.ClassRaft)
		}
		online := a.HasAddrs(0) && !a.DropsInput() && !a.Frozen()
		if !online || !a.DiskSound() || slices.ContainsFunc(up, disturbs) {
			return nil
		}
	}
	return group
}

// notCurrent describes a member that lacks the group's leader or the given entry, or returns "".
func notCurrent(group []*Host, applied uint64) string {
	for _, h := range group {
		switch st := h.Store().Status(); {
		case !st.HasQuorum:
			return fmt.Sprintf("%s has no leader in term %d", h.Name(), st.Term)
		case st.Leader != group[0].Store().Status().Leader:
			return fmt.Sprintf("%s and %s follow different leaders", group[0].Name(), h.Name())
		case st.Applied < applied:
			return fmt.Sprintf("%s has applied log entry %d of %d", h.Name(), st.Applied, applied)
		}
	}
	return ""
}
