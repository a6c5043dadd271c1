package raftstore

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"quorate/cluster"
	"quorate/cluster/replica"
	"quorate/internal/base/durable"
)

// Bootstrap creates the store of the first member of a new cluster below dir, which must not hold
// one. The store begins with a snapshot that has this one voter and the initial keys, so that the
// cluster never exists without them. It touches nothing but the disk; Open starts the member.
func Bootstrap(dir string, self cluster.Member, initial []cluster.Op) error {
	m := cluster.NewKeyspace(cluster.HistoryLimit{}, nil)
	for _, op := range initial { // each by itself: all of a backup may be more than a transaction takes
		t := cluster.Txn{Then: []cluster.Op{op}}
		if err := t.Check(); err != nil {
			return fmt.Errorf("initial keys: %w", err)
		}
		m.Machine.Apply(t)
	}
	return BootstrapGroup(dir, self, m)
}

// BootstrapGroup is Bootstrap for a group that begins with the state of m. Each group has a
// directory of its own.
func BootstrapGroup(dir string, self cluster.Member, m cluster.StateMachine) error {
	if err := cluster.CheckMember(self); err != nil {
		return err
	}
	self.Learner = false
	first, err := replica.First(randomID(), []cluster.Member{self}, m)
	if err != nil {
		return err
	}
	return createStore(dir, self, first)
}

// InitMember creates the empty store of a member that is to join. Once it is open and a present
// member has called AddMember for it, the leader sends it everything. self.ID must never have been
// used in the cluster.
func InitMember(dir string, self cluster.Member) error {
	if err := cluster.CheckMember(self); err != nil {
		return err
	}
	self.Learner = true
	return createStore(dir, self, nil)
}

// Found creates the store of one of several members who begin a group together, with the same id
// and members. All with the whole content must have the same; the leader sends it to those without.
// So that these cannot elect one of theirs, they must be fewer than a majority.
func Found(dir string, self cluster.Member, id uint64, members []cluster.Member, m *cluster.Keyspace,
	whole bool) error {
	first, err := replica.First(id, members, m)
	if err != nil {
		return err
	}
	if whole { // one entry ahead of the others
		first.Metadata.Index = new(first.GetMetadata().GetIndex() + 1)
	}
	return createStore(dir, self, first)
}

// Discard deletes the store below dir, which must be closed.
func Discard(dir string) error { return os.RemoveAll(filepath.Join(dir, storeSubdir)) }

// randomID returns a number between 1 and 2^63-1.
func randomID() (id uint64) {
	for id == 0 {
		var b [8]byte
		_, _ = rand.Read(b[:]) // never fails
		id = binary.BigEndian.Uint64(b[:]) >> 1
	}
	return id
}

// Recover turns the store below dir, which must be closed, into that of the only member of a new
// cluster with the same keys: for the last member of a cluster whose majority is lost for good.
// rules are those of Config. The store as it was stays below dir, in the directory that is
// returned.
func Recover(dir string, self cluster.Member, rules cluster.Rules,
	log *slog.Logger) (kept string, err error) {
	d := OpenDisk(dir, log)
	l, err := d.Load()
	if err = errors.Join(err, d.Close()); err != nil {
		return "", err
	}
	if l.Self.ID != self.ID {
		return "", fmt.Errorf("the data in %s belongs to member %d (%s), but this host is "+
			"member %d (%s)", dir, l.Self.ID,
			l.Self.Name, self.ID, self.Name)
	}
	id := randomID()
	first, err := replica.Recover(id, self, replica.State{Snapshot: l.Snapshot, HardState: l.HardState,
		Entries: l.Entries}, cluster.NewKeyspace(cluster.HistoryLimit{}, rules))
	if err != nil {
		return "", err
	}
	next := filepath.Join(dir, "recovered")
	if err := os.RemoveAll(next); err != nil { // of an attempt that was interrupted
		return "", err
	}
	if err := os.Mkdir(next, 0o700); err != nil {
		return "", err
	}
	if err := createStore(next, self, first); err != nil {
		return "", errors.Join(err, os.RemoveAll(next))
	}
	// One step: after a crash there is the one store or the other.
	if err := unix.Renameat2(unix.AT_FDCWD, filepath.Join(next, storeSubdir), unix.AT_FDCWD,
		filepath.Join(dir, storeSubdir), unix.RENAME_EXCHANGE); err != nil {
		return "", errors.Join(fmt.Errorf("cannot move the new store into place: %w", err),
			os.RemoveAll(next))
	}
	kept = filepath.Join(dir, fmt.Sprintf("before-%016x", id))
	return kept, errors.Join(os.Rename(next, kept), durable.SyncDir(dir))
}
