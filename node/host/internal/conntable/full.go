package conntable

import (
	"os"
	"strconv"
	"strings"

	"quorate/internal/base/conntab"
	"quorate/internal/base/nowait"
)

// ConntrackIsFull is cheap enough to be called every second.
func ConntrackIsFull() bool {
	const prefix = "/proc/sys/net/netfilter/nf_conntrack_"
	number := func(name string) int {
		text, _ := os.ReadFile(prefix + name)
		n, _ := strconv.Atoi(strings.TrimSpace(string(text)))
		return n
	}
	if nowait.Missing(prefix + "count") {
		return false
	}
	entries := number("count")
	return entries > 0 && conntab.IsFull(entries, number("max"))
}
