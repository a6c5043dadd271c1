package supervisor

import (
	"bufio"
	"fmt"
	"os"
	"runtime/debug"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// GiveBack releases unused heap memory and unmaps the program's read-only pages, most of which are
// needed only at startup or reload. The pages stay in the page cache and are mapped again on demand.
// The resident size shrinks less if the kernel caches the program in large folios, which it maps whole.
// The vrrp worker must not call GiveBack, because page faults would delay a takeover.
func GiveBack() {
	debug.FreeOSMemory()
	f, err := os.Open("/proc/self/smaps")
	if err != nil {
		return
	}
	defer f.Close()
	self, _ := os.Readlink("/proc/self/exe")
	var from, to uintptr // of a part of the program that cannot be written; or nothing
	for lines := bufio.NewScanner(f); lines.Scan(); {
		line := lines.Text()
		var a, b uintptr
		var mode string
		if n, _ := fmt.Sscanf(line, "%x-%x %4s", &a, &b, &mode); n == 3 {
			if from, to = 0, 0; mode[1] == '-' && strings.HasSuffix(line, " "+self) {
				from, to = a, b
			}
			continue
		}
		// What was written before, by the linker or a debugger, is nowhere else.
		if words := strings.Fields(line); from != 0 && len(words) > 1 && words[0] == "Anonymous:" &&
			words[1] == "0" {
			_, _, _ = syscall.Syscall(unix.SYS_MADVISE, from, to-from, unix.MADV_DONTNEED)
		}
	}
}
