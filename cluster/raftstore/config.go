package raftstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"quorate/cluster"
)

// Roster is the replicated member list.
type Roster = cluster.Roster

// Config says where a member's store is and how it reaches the others. Zero values of the optional
// fields mean the defaults named with them.
type Config struct {
	// Dir is where Bootstrap or InitMember has created the store. Each group has one of its own.
	Dir string
	// Group is the name of the group, at most 64 bytes. The first one, which is the store, has
	// none.
	Group string
	// Self is this member. The ID must be the one the store was created with; name and address may
	// have changed since, and the store tells the others of a new address by itself.
	Self cluster.Member
	// Seeds are members a joiner may reach before it knows the cluster. Without any it waits to be
	// called by the leader, which is what AddMember makes it do.
	Seeds []cluster.Member
	// Dial opens a connection to the cluster listener at addr, whose owner hands it to HandleConn
	// there, and makes sure that member id answers. A store with one member never calls it;
	// otherwise it is required.
	Dial func(ctx context.Context, id uint64, addr string) (net.Conn, error)
	// HeadStart is how long a member that was just added is not called, unless it calls: it may not
	// run yet. 0: it is called at once.
	HeadStart time.Duration
	// Authorize judges whether whoever is at the other end of conn may speak for the member it
	// claims to be: nothing but the hello is read of a connection before. address is where that
	// member listens, empty if that is not known: it counts while the store's own list does not
	// have the member. nil admits everybody.
	Authorize func(conn net.Conn, claimed cluster.Member) (address string, err error)
	// Roster, if set, is told the member list whenever it has changed, and once before Open returns
	// if the store has one. It is called by the goroutine that serves the store, so it must not
	// wait for it.
	Roster func(Roster)
	// Changed, if set, is called after each change of the state. It must not wait.
	Changed func()
	// Machine returns an empty state machine. Open sets it.
	Machine func() cluster.StateMachine
	// Rules say what may be written into a Store. nil: everything.
	Rules cluster.Rules
	// Logger: nil discards.
	Logger *slog.Logger

	// Tick is the unit of raft's time, 100 ms.
	Tick time.Duration
	// ElectionTicks, 10: a follower that hears nothing for one to two times as long calls an
	// election.
	ElectionTicks int
	// NoQuorumAfter, 2 s: requests fail with ErrNoQuorum once no leader was known for so long, and
	// at once from then on.
	NoQuorumAfter time.Duration
	// RequestTimeout, 5 s: bounds requests whose context has no earlier deadline.
	RequestTimeout time.Duration
	// SnapshotEvery, 10,000: applied entries between snapshots.
	SnapshotEvery uint64
	// SnapshotBytes, 64 MiB: as much log makes a snapshot as well, since all of it is in memory.
	// With Rules, each entry also counts with its cluster.Keyspace.ReplayCost.
	SnapshotBytes int
	// KeepEntries, 5,000, but not more than a quarter of SnapshotBytes: entries before a snapshot
	// that stay in memory, so that a member that was away for a short time is sent those and not
	// the whole state.
	KeepEntries uint64
	// History bounds what watches of a Store can look back to. Zero: cluster.DefaultHistory.
	History cluster.HistoryLimit

	// Disk replaces the one in Dir. With Begin or Blank the group is volatile: see there.
	Disk Disk
	// Filter, for tests and simulators, is asked before a message is sent and after it was
	// received; false drops it. It is called from several goroutines.
	Filter func(m *raftpb.Message) bool
}

const maxGroupName = 64

func (c Config) withDefaults() (Config, error) {
	if len(c.Group) > maxGroupName {
		return c, fmt.Errorf("the raft group name is too long (%d bytes); the limit is %d",
			len(c.Group),
			maxGroupName)
	}
	if c.Machine == nil {
		return c, errors.New("internal error: the raft group's configuration has no state machine")
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	c.Tick = cmp.Or(c.Tick, 100*time.Millisecond)
	c.ElectionTicks = cmp.Or(c.ElectionTicks, 10)
	c.NoQuorumAfter = cmp.Or(c.NoQuorumAfter, 2*time.Second)
	c.RequestTimeout = cmp.Or(c.RequestTimeout, 5*time.Second)
	c.SnapshotEvery = cmp.Or(c.SnapshotEvery, 10_000)
	c.SnapshotBytes = cmp.Or(c.SnapshotBytes, 64<<20)
	c.KeepEntries = cmp.Or(c.KeepEntries, 5_000)
	if c.Authorize == nil {
		c.Authorize = func(net.Conn, cluster.Member) (string, error) { return "", nil }
	}
	if c.Roster == nil {
		c.Roster = func(Roster) {}
	}
	if c.Changed == nil {
		c.Changed = func() {}
	}
	if c.Filter == nil {
		c.Filter = func(*raftpb.Message) bool { return true }
	}
	if c.Dial == nil {
		c.Dial = func(context.Context, uint64, string) (net.Conn, error) {
			return nil, errors.New("internal error: cannot connect to other members: " +
				"raftstore.Config.Dial is not set")
		}
	}
	if c.Disk == nil {
		if c.Dir == "" {
			return c, errors.New("no directory for the store")
		}
		c.Disk = OpenDisk(c.Dir, c.Logger)
	}
	return c, cluster.CheckMember(c.Self)
}
