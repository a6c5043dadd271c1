package supervisor

import (
	"bufio"
	"bytes"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"syscall"

	"golang.org/x/sys/unix"
)

// GiveBack releases unused heap memory and unmaps the program's read-only pages.
// The vrrp worker must not call GiveBack, because page faults would delay a takeover.
func GiveBack() {
	debug.FreeOSMemory()
	unmapProgram()
}

// shrink reduces the supervisor's memory after its start. It avoids a garbage collection: the first one
// allocates more metadata than the supervisor has garbage, and makes the runtime repeat it every two minutes.
// An idle supervisor allocates nothing.
func shrink() {
	// If a collection does happen, the heap is kept small from then on.
	runtime.AddCleanup(new([32]byte), func(percent int) { debug.SetGCPercent(percent) }, 10)
	unmapProgram()
}

// unmapProgram unmaps the program's read-only pages, most of which are needed only at startup or reload.
// The pages stay in the page cache and are mapped again on demand. The resident size shrinks less if the
// kernel caches the program in large folios, which it maps whole.
func unmapProgram() {
	f, err := os.Open("/proc/self/smaps")
	if err != nil {
		return
	}
	defer f.Close()
	self, _ := os.Readlink("/proc/self/exe")
	suffix := []byte(" " + self)
	var from, to uintptr // a read-only mapping of the program, or 0
	for lines := bufio.NewScanner(f); lines.Scan(); {
		line := lines.Bytes()
		if bytes.HasSuffix(line, suffix) {
			var mode string
			if n, _ := fmt.Sscanf(string(line), "%x-%x %4s", &from, &to, &mode); n != 3 || mode[1] != '-' {
				from = 0
			}
		} else if size, ok := bytes.CutPrefix(line, []byte("Anonymous:")); ok {
			// Pages that the linker or a debugger has written exist nowhere else.
			if from != 0 && string(bytes.TrimSpace(size)) == "0 kB" {
				_, _, _ = syscall.Syscall(unix.SYS_MADVISE, from, to-from, unix.MADV_DONTNEED)
			}
			from = 0
		}
	}
}
