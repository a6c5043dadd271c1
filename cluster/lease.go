package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"
)

// LeaseID names a lease. It is never used again; 0 is none.
type LeaseID int64

// Bounds of leases. A member needs one or two.
const (
	MinTTL    = time.Second
	MaxTTL    = 24 * time.Hour
	MaxLeases = 4096
)

// LeaderGap is the longest time without a leader that counts against leases, so that the lease of a leader
// that died ends on time. A longer outage does not count: holders get the chance to renew first.
const LeaderGap = 4 * time.Second

// LeaseChange is what a Command does to leases.
type LeaseChange struct {
	Kind LeaseKind
	ID   LeaseID       // of LeaseKeepAlive and LeaseRevoke
	Time time.Duration // of LeaseGrant and LeaseElapse
}

// LeaseKind says what a LeaseChange is. The numbers are those in the log.
type LeaseKind byte

// Kinds of changes.
const (
	LeaseNone      LeaseKind = iota // the command is a transaction
	LeaseGrant                      // a new lease with Time to live
	LeaseKeepAlive                  // a lease gets its whole time to live again
	LeaseRevoke                     // a lease ends
	LeaseElapse                     // Time has passed
)

// lease is one that has not ended. The leader writes into the log how much time has passed
// (LeaseElapse), so that every member ends a lease at the same entry, whatever its clock says.
type lease struct {
	id        LeaseID
	ttl, left time.Duration // left 0: it begins with the next LeaseElapse, lest it end early
}

func (l LeaseChange) check() error {
	switch l.Kind {
	case LeaseNone, LeaseElapse:
	case LeaseGrant:
		if l.Time < MinTTL || l.Time > MaxTTL {
			return fmt.Errorf("invalid lease duration %v: the allowed range is %v to %v",
				l.Time, MinTTL, MaxTTL)
		}
	case LeaseKeepAlive, LeaseRevoke:
		if l.ID <= 0 {
			return fmt.Errorf("lease %d: %w", l.ID, ErrLeaseNotFound)
		}
	default:
		return fmt.Errorf("unknown lease operation %d", l.Kind)
	}
	return nil
}

func (m *Machine) changeLease(l LeaseChange) (LeaseID, error) {
	switch l.Kind {
	case LeaseGrant:
		if len(m.leases) >= MaxLeases {
			return 0, errors.New("there are too many leases")
		}
		m.lastLease++
		m.leases = append(m.leases, lease{id: m.lastLease, ttl: l.Time})
		return m.lastLease, nil
	case LeaseElapse:
		m.elapse(l.Time)
		return 0, nil
	}
	i, found := findLease(m.leases, l.ID)
	if !found {
		return 0, fmt.Errorf("lease %d: %w", l.ID, ErrLeaseNotFound)
	}
	if l.Kind == LeaseKeepAlive {
		m.leases[i].left = 0
	} else {
		m.endLease(i)
	}
	return l.ID, nil
}

func findLease(ls []lease, id LeaseID) (int, bool) {
	return slices.BinarySearchFunc(ls, id, func(l lease, id LeaseID) int { return cmp.Compare(l.id, id) })
}

func (m *Machine) elapse(d time.Duration) {
	for i := 0; i < len(m.leases); {
		switch l := &m.leases[i]; {
		case l.left == 0:
			l.left = l.ttl
		case l.left > d:
			l.left -= d
		default:
			m.endLease(i)
			continue
		}
		i++
	}
}

// endLease deletes a lease, and its keys in one revision.
func (m *Machine) endLease(i int) {
	id := m.leases[i].id
	m.leases = slices.Delete(m.leases, i, i+1)
	var ops []Op
	for _, k := range m.keys {
		if m.vals[k].Lease == id {
			ops = append(ops, Op{Key: k})
		}
	}
	m.write(ops)
}

// Version is that of the latest command that was needed for this state, see CommandVersion. It is
// also that of the snapshot.
func (m *Machine) Version() int {
	if m.lastLease > 0 {
		return 2
	}
	return 1
}
