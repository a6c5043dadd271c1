package config

import (
	"os"
	"strconv"
)

// seeds returns the seeds of a random search. With QUORATE_SOAK=ROUND there are 20 times as many,
// and each round has new ones.
func seeds(n uint64) (list []uint64) {
	first := uint64(0)
	if round, err := strconv.ParseUint(os.Getenv("QUORATE_SOAK"), 10, 32); err == nil {
		n *= 20
		first = round * n
	}
	for i := range n {
		list = append(list, first+i)
	}
	return list
}
