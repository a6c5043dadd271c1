package raftstore

import (
	"syscall"
	"testing"
)

// Between fork and exec, a child process has a copy of every descriptor. The store must open again meanwhile.
func TestCloseUnlocksInheritedLock(t *testing.T) {
	d := &walDisk{dir: t.TempDir()}
	if err := d.lockDir(); err != nil {
		t.Fatal(err)
	}
	inherited, err := syscall.Dup(int(d.lock.Fd()))
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(inherited)
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	if err := d.lockDir(); err != nil {
		t.Error(err)
	}
}
