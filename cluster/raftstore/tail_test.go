package raftstore

import (
	"bytes"
	"os"
	"testing"
)

func TestEndsCleanly(t *testing.T) {
	realSegments(t)
	m := newLab(t).members(1)[0]
	m.stop()
	path := lastLog(t, m.dir)
	if !endsCleanly(path) {
		t.Error("an intact log is read in full")
	}
	intact, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	end := lastNonZero(intact)
	for _, at := range []int{end - 1, end + 16, 64<<10 - 1, 64 << 10, len(intact) / 2, len(intact) - 1} {
		damaged := bytes.Clone(intact)
		damaged[at]++
		if err := os.WriteFile(path, damaged, 0o600); err != nil {
			t.Fatal(err)
		}
		if endsCleanly(path) {
			t.Errorf("a changed byte at %d is overlooked", at)
		}
	}
}
