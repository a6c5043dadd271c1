package daemon

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// orphanDelay is how long a worker keeps running after its supervisor was killed. "kill -9" of all
// processes usually reaches the supervisor first. A worker that stopped at once would remove the VIPs
// and services just before its own SIGKILL, although the kernel could have kept serving them.
const orphanDelay = 500 * time.Millisecond

// parentKilled reports whether the parent process is gone or is dying of SIGKILL. The kernel sends the
// parent-death signal when the first thread ends, before the process has a new parent.
func parentKilled(parent int) bool {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", parent))
	_, rest, _ := strings.Cut(string(status), "\nShdPnd:\t")
	mask, _, _ := strings.Cut(rest, "\n")
	pending, _ := strconv.ParseUint(mask, 16, 64)
	return pending&(1<<(syscall.SIGKILL-1)) != 0 || os.Getppid() != parent
}
