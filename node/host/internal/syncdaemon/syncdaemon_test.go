package syncdaemon

import (
	"errors"
	"slices"
	"testing"

	"quorate/ipvs"
	"quorate/ipvs/ipvstest"
	"quorate/node/host/internal/workertest"
)

// TestSyncDaemons proves that the kernel's sync daemons become what was wanted last: after a
// failure, when the wish changes while the kernel is being asked, and at the end, when none may
// stay.
func TestSyncDaemons(t *testing.T) {
	t.Parallel()
	table := &workertest.Table{Memory: ipvstest.New(nil), OpenErrs: []error{errors.New("no IPVS yet")}}
	ran := make(chan func(), 9)
	var last Result
	s := New(Config{Open: table.Open, Do: func(f func()) { ran <- f }, Done: func(r Result) { last = r }})
	answer := func() error { (<-ran)(); return last.Err }
	runs := func(want ...ipvs.SyncDaemon) {
		t.Helper()
		table.Locked(func() {
			if !slices.Equal(table.Memory.Daemons, want) {
				t.Errorf("running: %v, want %v", table.Memory.Daemons, want)
			}
		})
	}
	backup, master := ipvs.SyncDaemon{Role: ipvs.SyncBackup, Interface: "eth1"},
		ipvs.SyncDaemon{Role: ipvs.SyncMaster,
			Interface: "eth1"}

	s.Set([]ipvs.SyncDaemon{backup})
	if err := answer(); err == nil {
		t.Error("the failure is not told")
	}
	s.Housekeep()
	if s.busy != nil {
		t.Error("tried again at once")
	}
	s.next = 0
	s.Housekeep()
	if err := answer(); err != nil {
		t.Error(err)
	}
	runs(backup)

	s.next = 0
	s.Housekeep() // it is asked for the backup
	s.Set([]ipvs.SyncDaemon{master})
	for range 2 {
		if err := answer(); err != nil {
			t.Error(err)
		}
	}
	runs(master)

	s.next = 0
	s.Housekeep()
	s.Set(nil) // the machine's last word, and nobody takes answers any more
	if err := s.Close(); err != nil {
		t.Error(err)
	}
	runs()
}
