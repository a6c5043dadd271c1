package raftstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"quorate/cluster"
	"quorate/internal/base/durable"
)

// syncBytes is how much of a state is written between two syncs. The log has its own, which may
// have to wait until the disk has done what was written before.
const syncBytes = 4 << 20

func (d *walDisk) KeepState(s *raftpb.Snapshot) error {
	if err := d.SaveSnapshot(s); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.compact(); err != nil {
		// Superfluous files do no harm but take space; the next snapshot tries again.
		d.log.Warn("cannot remove old raft log files", "error", err)
	}
	return nil
}

func (d *walDisk) SaveSnapshot(s *raftpb.Snapshot) error {
	md := s.GetMetadata()
	// The file before the record in the log: a recorded snapshot always has its file.
	if err := d.writeState(s, fmt.Sprintf("%016x-%016x.snap", md.GetTerm(), md.GetIndex())); err != nil {
		return d.named(snapSubdir, err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.w == nil {
		return os.ErrClosed
	}
	err := d.w.SaveSnapshot(&walpb.Snapshot{Index: new(md.GetIndex()), Term: new(md.GetTerm()),
		ConfState: md.GetConfState()})
	if err != nil {
		return d.named(walSubdir, err)
	}
	return nil
}

// writeState writes a file that etcd's snap package reads, which holds a marshalled snapshot and
// its checksum:
//
//	snappb.Snapshot{1: crc, 2: raftpb.Snapshot{1: data, 2: metadata}}
//
// That package would hold up the log until all of it is on the disk, copy it twice in memory, and
// make it readable for everybody.
func (d *walDisk) writeState(s *raftpb.Snapshot, name string) (err error) {
	md, err := proto.Marshal(s.GetMetadata())
	if err != nil {
		return err
	}
	head := protowire.AppendVarint(protowire.AppendTag(nil, 1, protowire.BytesType), uint64(len(s.GetData())))
	tail := protowire.AppendBytes(protowire.AppendTag(nil, 2, protowire.BytesType), md)
	crc, size := uint32(0), 0
	for _, b := range [][]byte{head, s.GetData(), tail} {
		crc, size = cluster.Checksum(crc, b), size+len(b)
	}
	outer := protowire.AppendVarint(protowire.AppendTag(nil, 1, protowire.VarintType), uint64(crc))
	outer = protowire.AppendVarint(protowire.AppendTag(outer, 2, protowire.BytesType), uint64(size))

	dir := filepath.Join(d.dir, snapSubdir)
	unfinished := filepath.Join(dir, name+".new")
	f, err := os.OpenFile(unfinished, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			_ = os.Remove(unfinished)
		}
	}()
	for _, b := range [][]byte{outer, head, s.GetData(), tail} {
		for part := range slices.Chunk(b, syncBytes) {
			if _, err = f.Write(part); err == nil && len(part) == syncBytes {
				err = f.Sync()
			}
			if err != nil {
				return errors.Join(err, f.Close())
			}
		}
	}
	if err = errors.Join(f.Sync(), f.Close()); err != nil {
		return err
	}
	if err = os.Rename(unfinished, filepath.Join(dir, name)); err != nil {
		return err
	}
	return durable.SyncDir(dir)
}

// compact removes what the newest snapshots have made superfluous, and nothing that Load needs.
func (d *walDisk) compact() error {
	snaps, err := filepath.Glob(filepath.Join(d.dir, snapSubdir, "*.snap"))
	if err != nil {
		return err
	}
	// TERM-INDEX.snap: both only grow, so the names sort by age.
	slices.Sort(snaps)
	if len(snaps) < keepSnapshots {
		return nil
	}
	var term, keep uint64
	oldest := filepath.Base(snaps[len(snaps)-keepSnapshots])
	if _, err := fmt.Sscanf(oldest, "%016x-%016x.snap", &term, &keep); err != nil {
		return fmt.Errorf("snapshot file %s: %w", oldest, err)
	}
	for _, s := range snaps[:len(snaps)-keepSnapshots] {
		if err := os.Remove(s); err != nil {
			return err
		}
	}
	if err := d.w.ReleaseLockTo(keep); err != nil {
		return err
	}
	files, err := filepath.Glob(filepath.Join(d.dir, walSubdir, "*.wal"))
	if err != nil {
		return err
	}
	slices.Sort(files)
	// A file whose successor begins at or before keep holds nothing after it.
	for i := 0; i+1 < len(files); i++ {
		var seq, first uint64
		if _, err := fmt.Sscanf(filepath.Base(files[i+1]), "%016x-%016x.wal", &seq, &first); err != nil {
			return fmt.Errorf("log file %s: %w", files[i+1], err)
		}
		if first > keep {
			break
		}
		if err := os.Remove(files[i]); err != nil {
			return err
		}
	}
	return nil
}
