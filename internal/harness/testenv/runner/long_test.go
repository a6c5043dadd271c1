package main

import (
	"maps"
	"slices"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// Only the listed tests are left out and excused, not those whose names begin alike.
func TestLongTests(t *testing.T) {
	testenv.Heavy(t)
	const path = "testdata/tiers"
	long := []longTest{{path, "TestSlow"}, {path, "TestPl"}, {"other", "TestFiltered"}}
	j := leaveOut([]job{{path: path, tier: testenv.Kernel, skip: "Heavy"}}, long)[0]
	ran := slices.Sorted(maps.Keys(execute(j, j.command(time.Minute)).ran))
	if want := []string{"TestFiltered", "TestPlain"}; !slices.Equal(ran, want) {
		t.Errorf("%v ran, want %v", ran, want)
	}
	c := coverage{path + " TestSlow": false, path + " TestSlow/sub": false, path + " TestPlain": false}
	c.excuse(long)
	if want := []string{path + " TestPlain"}; !slices.Equal(c.leftOut(), want) {
		t.Errorf("%v are left out, want %v", c.leftOut(), want)
	}
}
