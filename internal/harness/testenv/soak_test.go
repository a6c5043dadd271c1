package testenv

import (
	"slices"
	"testing"
)

func TestRoundsCoverATableOnce(t *testing.T) {
	t.Setenv(SoakPartsEnv, "3")
	var taken []int
	size := 0
	for _, round := range []string{"", "4", "5", "6"} {
		t.Setenv(SoakEnv, round)
		size += SoakSize(1, 60)
		for i := range 7 {
			if SoakTakes(i) {
				taken = append(taken, i)
			}
		}
	}
	if want := []int{0, 3, 6, 1, 4, 2, 5}; !slices.Equal(taken, want) || size != 61 {
		t.Errorf("cases %v and size %d, want %v and 61", taken, size, want)
	}
}
