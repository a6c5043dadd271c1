package raftstore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"quorate/cluster"
	"quorate/internal/harness/poll"
)

// faultyDisk refuses writes while err is set. As on a full disk, part of what it refuses may be
// there.
type faultyDisk struct {
	Disk
	err atomic.Pointer[error]
}

func (d *faultyDisk) fail(err error) { d.err.Store(&err) }

func (d *faultyDisk) Append(hs *raftpb.HardState, ents []*raftpb.Entry) error {
	if e := d.err.Load(); e != nil {
		return *e
	}
	return d.Disk.Append(hs, ents)
}

func (d *faultyDisk) SaveSnapshot(s *raftpb.Snapshot) error {
	if e := d.err.Load(); e != nil {
		return *e
	}
	return d.Disk.SaveSnapshot(s)
}

func (d *faultyDisk) KeepState(s *raftpb.Snapshot) error {
	if e := d.err.Load(); e != nil {
		return *e
	}
	return d.Disk.KeepState(s)
}

func faultyLab(t *testing.T) (*lab, map[uint64]*faultyDisk) {
	l, disks := newLab(t), map[uint64]*faultyDisk{}
	l.cfg = func(c *Config) {
		d := &faultyDisk{Disk: OpenDisk(c.Dir, nil)}
		c.Disk, disks[c.Self.ID] = d, d
	}
	return l, disks
}

// TestDiskFailure: a leader whose disk refuses a write acknowledges nothing more and says why; the
// others go on; it comes back with everything after it was opened again.
func TestDiskFailure(t *testing.T) {
	waits(t)
	for _, c := range []struct {
		err  error
		want string
	}{
		{fmt.Errorf("fsync: %w", syscall.EIO), "disk failed: fsync: input/output error"},
		{fmt.Errorf("write: %w", syscall.EROFS), "disk is read-only: write: read-only file system"},
	} {
		t.Run(c.want[:9], func(t *testing.T) {
			l, disks := faultyLab(t)
			ms := l.members(3)
			lead := l.leader(ms)
			if _, err := lead.store.Txn(ctxT(t), put("/before", "1")); err != nil {
				t.Fatal(err)
			}
			w := lead.store.Watch("/", 0)
			disks[lead.self.ID].fail(c.err)
			_, err := lead.store.Txn(ctxT(t), put("/lost", "1"))
			if !errors.Is(err, cluster.ErrFailed) || !strings.Contains(err.Error(), c.want) {
				t.Fatalf("Txn on the failed disk: %v", err)
			}
			if st := lead.store.Status(); st.Failed != c.want || st.HasQuorum {
				t.Fatalf("Status = %+v", st)
			}
			if _, err := lead.store.Get(ctxT(t), "/before"); !errors.Is(err, cluster.ErrFailed) {
				t.Errorf("Get: %v", err)
			}
			if _, err := w.Next(ctxT(t)); !errors.Is(err, cluster.ErrFailed) {
				t.Errorf("Next: %v", err)
			}
			if kvs, _ := lead.store.LocalRange("/before"); len(kvs) != 1 {
				t.Errorf("LocalRange: %v", kvs)
			}
			for _, m := range ms {
				if m == lead {
					continue
				}
				poll.Eventually(l.t, "the others go on", func() error {
					_, err := m.store.Txn(ctxT(t), put("/on/"+m.self.Name, "1"))
					return err
				})
			}
			lead.stop()
			lead.start()
			if kvs, _, err := lead.store.Range(ctxT(t), "/on/"); err != nil || len(kvs) != 2 {
				t.Errorf("after the repair: %v, %v", kvs, err)
			}
		})
	}
}

// TestDiskFull fills a real small file system. The store says so to who writes, and goes on with
// reads. With room again it goes on by itself, and has everything that was acknowledged, also after
// it was opened anew.
func TestDiskFull(t *testing.T) {
	slow(t)
	realSegments(t)
	// Small values fill the log from segment to segment; one large value does not fit in a segment
	// and fails in the middle of its record.
	for _, size := range []int{100 << 10, 5 << 20} {
		t.Run(fmt.Sprint(size), func(t *testing.T) { fillDisk(t, size) })
	}
}

func fillDisk(t *testing.T, size int) {
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=32m"); err != nil {
		t.Skipf("cannot mount a tmpfs (root is needed): %v", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, 0); err != nil {
			t.Errorf("unmount: %v", err)
		}
	})
	ballast := filepath.Join(dir, "ballast")
	if err := os.WriteFile(ballast, make([]byte, 16<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	self := cluster.Member{ID: 1, Name: "a", Address: "a:1"}
	store := filepath.Join(dir, "store")
	if err := os.Mkdir(store, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := Bootstrap(store, self, nil); err != nil {
		t.Fatal(err)
	}
	s, err := Open(Config{Dir: store, Self: self, Tick: testTick, RequestTimeout: patience})
	if err != nil {
		t.Fatal(err)
	}
	acked := 0
	for ; ; acked++ {
		_, err = s.Txn(ctxT(t), put(fmt.Sprintf("/k/%05d", acked), strings.Repeat("x", size)))
		if err != nil {
			break
		}
		if acked > 1000 {
			t.Fatal("the disk does not fill up")
		}
	}
	full := func(err error, want ...error) {
		t.Helper()
		if !slices.ContainsFunc(want, func(w error) bool { return errors.Is(err, w) }) ||
			!strings.Contains(err.Error(), "disk full: ") ||
			!strings.Contains(err.Error(), store) {
			t.Fatalf("on the full disk: %v", err)
		}
	}
	full(err, cluster.ErrTimeout, cluster.ErrReadOnly) // the first: it may be there later
	_, err = s.Txn(ctxT(t), put("/more", "1"))
	full(err, cluster.ErrReadOnly)
	if st := s.Status(); !strings.Contains(st.Full, "no space left on device") || st.Failed != "" {
		t.Fatalf("Status = %+v", st)
	}
	if kvs, _, err := s.Range(ctxT(t), "/k/"); err != nil || len(kvs) != acked {
		t.Fatalf("read on the full disk: %d keys of %d, %v", len(kvs), acked, err)
	}
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	for began := time.Now(); ; time.Sleep(testTick) {
		if _, err = s.Txn(ctxT(t), put("/again", "1")); err == nil {
			break
		}
		if full(err, cluster.ErrReadOnly); time.Since(began) > patience {
			t.Fatal("it does not notice that there is room")
		}
	}
	for range 2 {
		kvs, _, err := s.Range(ctxT(t), "/k/")
		if err != nil || len(kvs) < acked || len(kvs) > acked+1 {
			t.Fatalf("%d were acknowledged, %d are there, %v", acked, len(kvs), err)
		}
		_ = s.Close()
		if s, err = Open(Config{Dir: store, Self: self, Tick: testTick}); err != nil {
			t.Fatal(err)
		}
	}
	_ = s.Close()
}

// TestFullDiskOfOne: a leader without room hands over, the others go on, and it follows them again
// when there is room.
func TestFullDiskOfOne(t *testing.T) {
	waits(t)
	l, disks := faultyLab(t)
	ms := l.members(3)
	lead := l.leader(ms)
	disks[lead.self.ID].fail(&os.PathError{Op: "write", Path: "/x/wal", Err: syscall.ENOSPC})
	for _, m := range ms {
		if m != lead {
			poll.Eventually(l.t, "the others go on", func() error {
				_, err := m.store.Txn(ctxT(t), put("/on/"+m.self.Name, "1"))
				return err
			})
		}
	}
	poll.Eventually(l.t, "it hands over", func() error {
		if st := lead.store.Status(); st.Leader == lead.self.ID || st.Full == "" {
			return fmt.Errorf("%+v", st)
		}
		return nil
	})
	if _, err := lead.store.Txn(ctxT(t), put("/k", "1")); !errors.Is(err, cluster.ErrReadOnly) {
		t.Errorf("write: %v", err)
	}
	if kvs, _ := lead.store.LocalRange("/boot"); len(kvs) != 1 {
		t.Errorf("read: %v", kvs)
	}
	disks[lead.self.ID].err.Store(nil)
	poll.Eventually(l.t, "it takes writes again", func() error {
		_, err := lead.store.Txn(ctxT(t), put("/k", "1"))
		return err
	})
	if kvs, _ := lead.store.LocalRange("/on/"); len(kvs) != 2 {
		t.Errorf("it has not caught up: %v", kvs)
	}
}

// TestDamagedSnapshot: an unreadable newest snapshot is replaced by the one before it and the log;
// without any the member refuses to start.
func TestDamagedSnapshot(t *testing.T) {
	l := newLab(t)
	l.cfg = func(c *Config) { c.SnapshotEvery, c.KeepEntries = 20, 5 }
	m := l.members(1)[0]
	for i := range 100 {
		if _, err := m.store.Txn(ctxT(t), put(fmt.Sprintf("/k/%03d", i), "value")); err != nil {
			t.Fatal(err)
		}
	}
	m.stop()
	snaps, err := filepath.Glob(filepath.Join(m.dir, storeSubdir, snapSubdir, "*.snap"))
	if err != nil || len(snaps) != keepSnapshots {
		t.Fatalf("snapshots %v, %v", snaps, err)
	}
	damage := func(path string) {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		b[len(b)/2] ^= 1
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	damage(snaps[1])
	m.start()
	if kvs, _, err := m.store.Range(ctxT(t), "/k/"); err != nil || len(kvs) != 100 {
		t.Fatalf("from the older snapshot: %d keys, %v", len(kvs), err)
	}
	m.stop()
	snaps, _ = filepath.Glob(filepath.Join(m.dir, storeSubdir, snapSubdir, "*.snap"))
	for _, s := range snaps {
		damage(s)
	}
	if err := m.open(); err == nil || !strings.Contains(err.Error(), "no readable snapshot") ||
		!strings.Contains(err.Error(), "clusterctl member remove NAME") {
		t.Fatalf("without any snapshot: %v", err)
	}
}

// TestFilesArePrivate: the store holds passwords. Nobody but its owner can read any file in it,
// whichever package has made it, and a store that an older version left readable is closed to
// others when it is opened.
func TestFilesArePrivate(t *testing.T) {
	l := newLab(t)
	l.cfg = func(c *Config) { c.SnapshotEvery, c.KeepEntries = 20, 5 }
	m := l.members(1)[0]
	for i := range 50 {
		if _, err := m.store.Txn(ctxT(t), put(fmt.Sprintf("/k/%03d", i), "value")); err != nil {
			t.Fatal(err)
		}
	}
	each := func(f func(path string, info fs.FileInfo) error) (snaps int) {
		err := filepath.WalkDir(filepath.Join(m.dir, storeSubdir),
			func(path string, d fs.DirEntry, err error) error {
				if err != nil {
					return err
				}
				info, err := d.Info()
				if err != nil {
					return err
				}
				if filepath.Ext(path) == ".snap" {
					snaps++
				}
				return f(path, info)
			})
		if err != nil {
			t.Fatal(err)
		}
		return snaps
	}
	check := func(when string) {
		t.Helper()
		if snaps := each(func(path string, info fs.FileInfo) error {
			if info.Mode().Perm()&0o077 != 0 {
				t.Errorf("%s: %s is %v", when, path, info.Mode())
			}
			return nil
		}); snaps == 0 {
			t.Errorf("%s: no snapshot was looked at", when)
		}
	}
	m.stop()
	check("after writes")
	each(func(path string, info fs.FileInfo) error { return os.Chmod(path, info.Mode().Perm()|0o055) })
	m.start()
	check("opened again")
}
