package raftstore

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"

	"go.etcd.io/etcd/server/v3/etcdserver/api/snap"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"quorate/cluster"
	"quorate/cluster/replica"
	"quorate/internal/base/durable"
)

// Disk keeps what raft must not forget. The store calls Load first, and from one goroutine at a
// time but for KeepState. After an error of Append or SaveSnapshot it calls Load again and repeats
// the call if there was no room, and otherwise nothing but Close.
type Disk interface {
	// Load reads everything and makes the disk ready for Append.
	Load() (Loaded, error)
	// Append returns after the entries, and a changed term or vote, are on stable storage. A hard
	// state in which only the commit index differs may be written later. hs may be nil.
	Append(hs *raftpb.HardState, ents []*raftpb.Entry) error
	// SaveSnapshot returns after the snapshot is on stable storage and will be the one that Load
	// finds.
	SaveSnapshot(snap *raftpb.Snapshot) error
	// KeepState is SaveSnapshot for a state that was applied here, and removes what the newest ones
	// have made superfluous. It may take long, and other calls come meanwhile. If there was no room
	// it is called again.
	KeepState(snap *raftpb.Snapshot) error
	Close() error
}

// Loaded is what a disk held.
type Loaded struct {
	Self      cluster.Member    // as given to Bootstrap or InitMember
	Snapshot  *raftpb.Snapshot  // nil: none yet
	HardState *raftpb.HardState // never nil
	Entries   []*raftpb.Entry   // those after the snapshot
	CutFile   string            // the file whose torn end was cut off, "" if none was
	CutBytes  int64             // how much of it
}

// segmentBytes is the size to which etcd's wal package preallocates each file; there are usually
// two of them. Its default of 64 MB is made for databases, not for the configuration of a load
// balancer.
const segmentBytes = 4 << 20

func init() { wal.SegmentSizeBytes = segmentBytes }

// The layout below the directory of the store. Everything is in one subdirectory so that creating a
// store is one rename: it exists whole or not at all.
const (
	storeSubdir = "raft"
	walSubdir   = "wal"
	snapSubdir  = "snap"
)

// keepSnapshots is how many snapshots stay: the newest and one before it, should the newest be
// unreadable.
const keepSnapshots = 2

// walMeta is recorded at the head of each file of the log.
type walMeta struct {
	Version int            `json:"version"`
	Self    cluster.Member `json:"self"`
}

type walDisk struct {
	dir  string // the subdirectory
	log  *slog.Logger
	lock *os.File // held while the disk is in use

	mu sync.Mutex // one call at a time writes to the log
	w  *wal.WAL
	// changeAt is the index of the last change of the member list, until its commit is on stable storage.
	changeAt uint64
}

// OpenDisk returns the disk below dir, which Bootstrap or InitMember has prepared, built on etcd's
// wal and snap packages.
//
// # When things break
//
// A full disk is waited for: the log is read again, what it refused is written once more, and
// everything goes on, see Group.write. Any other error (read-only, failed sync) ends the store: no
// retry can tell what a failed sync has written. It leaves the network at once, so that the others
// elect a new leader. Open again continues with everything that was acknowledged.
//
// A crash leaves at most one write unfinished at the end of the log. Open cuts it off and logs how
// much (cutTornTail). Whatever else does not check is damage: Open refuses and names the file and
// the remedy, because cutting there would silently lose what this member has promised to remember.
// A voter that comes back with an empty store under its old id is refused by the others for the
// same reason. Not recognised is damage that looks exactly like a torn write: in the very last
// record, with zeros at its end.
//
// If raft finds its data contradictory it panics; the replica turns that into a failed store with
// the same remedy.
func OpenDisk(dir string, log *slog.Logger) Disk {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return &walDisk{dir: filepath.Join(dir, storeSubdir), log: log}
}

// remedy is what every error about damage ends with.
const remedy = replica.Remedy

func (d *walDisk) Load() (Loaded, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	var l Loaded
	walDir, snapDir := filepath.Join(d.dir, walSubdir), filepath.Join(d.dir, snapSubdir)
	if !wal.Exist(walDir) {
		return l, fmt.Errorf("%s holds no store: create one first with clusterctl init "+
			"or clusterctl join", filepath.Dir(d.dir))
	}
	d.closeLog() //nolint:errcheck // it is read again because a write has failed
	// Before anything is looked at: the end of a log that another process is writing looks torn.
	if err := d.lockDir(); err != nil {
		return l, err
	}
	if err := private(d.dir); err != nil {
		return l, err
	}
	names, err := filepath.Glob(filepath.Join(walDir, "*.wal"))
	if err != nil {
		return l, err
	}
	slices.Sort(names) // their names begin with a sequence number
	l.CutFile = names[len(names)-1]
	if l.CutBytes, err = cutTornTail(l.CutFile); err != nil {
		return l, err
	}
	if l.CutBytes == 0 {
		l.CutFile = ""
	}

	nop := zap.NewNop()
	recorded, err := wal.ValidSnapshotEntries(nop, walDir)
	if err != nil {
		return l, fmt.Errorf("cannot read the raft log in %s: %w. %s", walDir, err, remedy)
	}
	l.Snapshot, err = snap.New(nop, snapDir).LoadNewestAvailable(recorded)
	if err != nil && !errors.Is(err, snap.ErrNoSnapshot) {
		return l, fmt.Errorf("cannot read the snapshot in %s: %w", snapDir, err)
	}
	start, newest := &walpb.Snapshot{Index: new(uint64(0)), Term: new(uint64(0))}, uint64(0)
	for _, r := range recorded {
		newest = max(newest, r.GetIndex())
	}
	if l.Snapshot != nil {
		start.Index, start.Term = new(l.Snapshot.GetMetadata().GetIndex()),
			new(l.Snapshot.GetMetadata().GetTerm())
	} else if newest > 0 {
		return l, fmt.Errorf("%s has no readable snapshot (expected one at index %d). %s", snapDir, newest, remedy)
	}
	if start.GetIndex() < newest {
		d.log.Warn("the newest snapshot is unreadable; restoring from an older snapshot and the raft "+
			"log", "dir", snapDir, "newest",
			newest, "used", start.GetIndex())
	}
	w, err := wal.Open(nop, walDir, start)
	if err != nil {
		return l, fmt.Errorf("cannot open the raft log in %s: %w", walDir, err)
	}
	meta, hs, ents, err := w.ReadAll()
	if err != nil {
		_ = w.Close()
		if diskFull(err) {
			return l, fmt.Errorf("cannot open the raft log in %s: %w", walDir, err)
		}
		return l, fmt.Errorf("cannot read the raft log in %s: %w. %s", walDir, err, remedy)
	}
	var m walMeta
	if err := json.Unmarshal(meta, &m); err != nil || m.Version != 1 || m.Self.ID == 0 {
		_ = w.Close()
		return l, fmt.Errorf("raft log %s has the unknown header %q; another version or program wrote it",
			walDir, meta)
	}
	if l.Snapshot == nil && !m.Self.Learner {
		_ = w.Close()
		return l, fmt.Errorf("the raft log in %s has no record of the first snapshot. %s", walDir, remedy)
	}
	d.w, l.Self, l.HardState, l.Entries = w, m.Self, hs, ents
	d.noteChanges(hs, ents)
	return l, nil
}

// Append also syncs a commit index that may cover a change of the member list. Otherwise a crash would bring back a
// member's old key or address, and without the new one this member may never reach a leader that could correct it.
func (d *walDisk) Append(hs *raftpb.HardState, ents []*raftpb.Entry) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	err := d.w.Save(hs, ents) // it syncs if there are entries
	if err == nil && len(ents) == 0 && d.changeAt != 0 {
		err = d.w.Sync()
	}
	if err != nil {
		return d.named(walSubdir, err)
	}
	d.noteChanges(hs, ents)
	return nil
}

// noteChanges updates changeAt from what has been written.
func (d *walDisk) noteChanges(hs *raftpb.HardState, ents []*raftpb.Entry) {
	for _, e := range ents {
		if e.GetType() != raftpb.EntryNormal {
			d.changeAt = e.GetIndex()
		}
	}
	if hs.GetCommit() >= d.changeAt {
		d.changeAt = 0
	}
}

// named adds which file could not be written to errors that do not say so.
func (d *walDisk) named(sub string, err error) error {
	var pe *fs.PathError
	if errors.As(err, &pe) {
		return err
	}
	return fmt.Errorf("write %s: %w", filepath.Join(d.dir, sub), err)
}

// lockDir makes this process the only user of the store.
func (d *walDisk) lockDir() error {
	if d.lock != nil {
		return nil
	}
	f, err := os.OpenFile(filepath.Join(d.dir, "lock"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		_ = f.Close()
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return fmt.Errorf("store %s is in use by another process", d.dir)
		}
		return fmt.Errorf("lock store %s: %w", d.dir, err)
	}
	d.lock = f
	return nil
}

func (d *walDisk) Close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.lock != nil {
		defer func() {
			// Closing alone would not unlock while a child process that is being started has a copy of the descriptor.
			_ = syscall.Flock(int(d.lock.Fd()), syscall.LOCK_UN)
			_ = d.lock.Close()
			d.lock = nil
		}()
	}
	return d.closeLog()
}

func (d *walDisk) closeLog() error {
	if d.w == nil {
		return nil
	}
	w := d.w
	d.w = nil
	err := w.Close()
	if err != nil {
		// wal.Close gives up before it releases its locks when the final sync fails.
		_ = w.ReleaseLockTo(math.MaxUint64)
	}
	return err
}

// createStore makes the store of a member below dir. Without a snapshot it is the empty one of a
// joiner.
func createStore(dir string, self cluster.Member, s *raftpb.Snapshot) (err error) {
	final, tmp := filepath.Join(dir, storeSubdir), filepath.Join(dir, storeSubdir+".new")
	if _, err := os.Lstat(final); err == nil {
		return fmt.Errorf("%s already holds a store: to start this member from scratch, first move that "+
			"directory away", final)
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.RemoveAll(tmp); err != nil { // of an attempt that was interrupted
		return err
	}
	defer func() {
		if err != nil {
			_ = os.RemoveAll(tmp)
		}
	}()
	if err := os.MkdirAll(filepath.Join(tmp, snapSubdir), 0o700); err != nil {
		return err
	}
	meta, err := json.Marshal(walMeta{Version: 1, Self: self})
	if err != nil {
		return err
	}
	w, err := wal.Create(zap.NewNop(), filepath.Join(tmp, walSubdir), meta)
	if err != nil {
		return fmt.Errorf("create log in %s: %w", tmp, err)
	}
	d := &walDisk{dir: tmp, w: w}
	if s != nil && !raft.IsEmptySnap(s) {
		md := s.GetMetadata()
		err = d.Append(&raftpb.HardState{Term: new(md.GetTerm()), Vote: new(uint64(0)),
			Commit: new(md.GetIndex())}, nil)
		if err == nil {
			err = d.SaveSnapshot(s)
		}
	}
	if err = errors.Join(err, d.Close()); err != nil {
		return fmt.Errorf("create store in %s: %w", tmp, err)
	}
	if err := durable.SyncDir(tmp); err != nil {
		return err
	}
	if err := os.Rename(tmp, final); err != nil {
		return err
	}
	return durable.SyncDir(dir)
}

// private takes away what others than the owner may do with the files below dir: they hold
// passwords.
func private(dir string) error {
	return filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil || info.Mode().Perm()&0o077 == 0 {
			return err
		}
		return os.Chmod(path, info.Mode().Perm()&0o700)
	})
}

// diskReason says in an operator's words why a write failed.
func diskReason(err error) string {
	switch {
	case diskFull(err):
		return "disk full: " + err.Error()
	case errors.Is(err, syscall.EROFS):
		return "disk is read-only: " + err.Error()
	default:
		return "disk failed: " + err.Error()
	}
}
