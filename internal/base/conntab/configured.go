package conntab

import (
	"fmt"
	"io/fs"
	"maps"
	"math/bits"
	"slices"
	"strconv"
	"strings"
)

const (
	// PackagedBits is the conn_tab_bits of the packages. A larger table slows down each listing of the connections,
	// and with it the search for half-open ones in a planned move.
	PackagedBits = 18
	// maxBits is the most that every kernel accepts.
	maxBits = 20
)

// Advice returns the command that sizes the table for a number of connections from the next boot on.
func Advice(conns int) string {
	return fmt.Sprintf("echo options ip_vs conn_tab_bits=%d > /etc/modprobe.d/quorate.conf",
		min(max(bits.Len(uint(conns)), PackagedBits), maxBits))
}

// NextBuckets returns what MaxBuckets will be when the module ip_vs is loaded again, or 0 if that is unknown or the
// kernel's default.
func NextBuckets(root fs.FS) int {
	if _, err := fs.Stat(root, "sys/module/ip_vs/initstate"); err != nil { // not loaded, or built in
		return 0
	}
	files := map[string]string{} // a name in a later directory hides the earlier ones
	for _, dir := range []string{"lib", "usr/lib", "usr/local/lib", "run", "etc"} {
		paths, _ := fs.Glob(root, dir+"/modprobe.d/*.conf") // the pattern is valid
		for _, path := range paths {
			files[path[strings.LastIndex(path, "/"):]] = path
		}
	}
	value := ""
	for _, name := range slices.Sorted(maps.Keys(files)) {
		text, _ := fs.ReadFile(root, files[name]) // modprobe skips an unreadable file too
		for line := range strings.Lines(string(text)) {
			if words := strings.Fields(strings.ReplaceAll(line, "-", "_")); len(words) > 2 && words[0] == "options" && words[1] == "ip_vs" {
				value = lastValue(words[2:], "conn_tab_bits=", value)
			}
		}
	}
	commandLine, _ := fs.ReadFile(root, "proc/cmdline")
	n, err := strconv.ParseUint(lastValue(strings.Fields(string(commandLine)), "ip_vs.conn_tab_bits=", value), 10, 5)
	if err != nil || n > maxBits {
		return 0
	}
	// Since Linux 6.5, the memory limits the table to about one bucket per page.
	var kB uint
	if _, err := fmt.Sscanf(firstLine(root, "proc/meminfo"), "MemTotal: %d", &kB); err != nil || kB/4 < 1<<n {
		return 0
	}
	return 1 << n
}

func lastValue(words []string, prefix, value string) string {
	for _, word := range words {
		if v, is := strings.CutPrefix(word, prefix); is {
			value = v
		}
	}
	return value
}
