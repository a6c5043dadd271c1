package raftstore

import (
	"log/slog"
	"os"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"quorate/cluster"
)

// A copy of the directory has what a killed process would leave.
func TestCommitOfMemberChangeOutlastsCrash(t *testing.T) {
	check := func(t *testing.T, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	load := func(t *testing.T, dir string) (Disk, Loaded) {
		d := OpenDisk(dir, slog.New(slog.DiscardHandler))
		l, err := d.Load()
		check(t, err)
		t.Cleanup(func() { _ = d.Close() })
		return d, l
	}
	crash := func(t *testing.T, dir string) string {
		left := t.TempDir()
		check(t, os.CopyFS(left, os.DirFS(dir)))
		return left
	}
	for name, restarts := range map[string]bool{"running": false, "restarted before the commit": true} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			check(t, InitMember(dir, cluster.Member{ID: 1, Name: "d1", Address: "192.0.2.1:8377"}))
			d, _ := load(t, dir)
			state := func(commit uint64) *raftpb.HardState { return &raftpb.HardState{Term: new(uint64(1)), Commit: &commit} }
			var entries []*raftpb.Entry
			for k, kind := range []raftpb.EntryType{raftpb.EntryConfChange, raftpb.EntryNormal, raftpb.EntryConfChange} {
				entries = append(entries, &raftpb.Entry{Term: new(uint64(1)), Index: new(uint64(k + 1)), Type: &kind})
			}
			check(t, d.Append(state(0), entries))
			if restarts {
				dir = crash(t, dir)
				d, _ = load(t, dir)
			}
			for _, commit := range []uint64{1, 3} {
				check(t, d.Append(state(commit), nil))
				if _, l := load(t, crash(t, dir)); l.HardState.GetCommit() != commit {
					t.Errorf("after the commit of entry %d, a crash leaves the commit index %d", commit, l.HardState.GetCommit())
				}
			}
		})
	}
}
