package testenv

import (
	"os"
	"strconv"
)

const (
	// SoakEnv turns on the long versions of tests. Its value is the number of the round, which selects seeds.
	SoakEnv = "QUORATE_SOAK"
	// SoakPartsEnv divides the long versions among that many rounds. Without it, they run in full.
	SoakPartsEnv = "QUORATE_SOAK_PARTS"
)

// Soak reports whether the long versions of tests run.
func Soak() bool { return os.Getenv(SoakEnv) != "" }

// SoakSize returns usual outside a soak, and otherwise this round's part of full, but no less than usual.
func SoakSize[N ~int | ~int64](usual, full N) N {
	if !Soak() {
		return usual
	}
	return max(usual, full/N(positive(SoakPartsEnv)))
}

// SoakTakes reports whether this round of a soak runs the case with index i of a long table.
func SoakTakes(i int) bool {
	parts := positive(SoakPartsEnv)
	return Soak() && i%parts == (positive(SoakEnv)-1)%parts
}

// SoakSeeds returns the first of n seeds that no other round has. It is 0 in the first round, and outside a soak.
func SoakSeeds(n uint64) uint64 { return uint64(positive(SoakEnv)-1) * n }

func positive(name string) int {
	n, _ := strconv.Atoi(os.Getenv(name))
	return max(1, n)
}
