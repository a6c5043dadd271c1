package membercmd

import (
	"slices"
	"strings"
	"testing"

	"quorate/agent/backup"
)

func TestShowItemsLimitsNames(t *testing.T) {
	for n, want := range map[int]string{
		1:  "(1)\n    alice\n",
		20: "(20)\n" + strings.Repeat("    alice\n", 20),
		21: "(21)\n" + strings.Repeat("    alice\n", 20) +
			"    and 1 more; to list all: clusterctl snapshot inspect FILE -o json\n",
	} {
		var got strings.Builder
		showItems(&got, "restored", []backup.Item{{What: "users", Count: n, Names: slices.Repeat([]string{"alice"}, n)}})
		if got.String() != "\nrestored:\n  users "+want {
			t.Errorf("%d names:%s", n, got.String())
		}
	}
}
