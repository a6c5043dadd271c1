package supervisor

import (
	"os"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"
)

// reapOrphans collects the processes that the kernel hands to PID 1, such as a script's background jobs. It
// stops at a worker, whose exit status another goroutine is about to collect.
func (w *watchdog) reapOrphans() {
	for os.Getpid() == 1 {
		var info struct {
			signo, errno, code int32
			_                  [0]uintptr // the union that follows is aligned like a pointer
			pid                int32
			_                  [128]byte
		}
		err := unix.Waitid(unix.P_ALL, 0, (*unix.Siginfo)(unsafe.Pointer(&info)),
			unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil)
		pid := int(info.pid)
		if err != nil || pid == 0 || slices.ContainsFunc(w.children, func(c *child) bool {
			return c.cmd != nil && c.cmd.Process.Pid == pid || c.standIn != nil && c.standIn.Process.Pid == pid
		}) {
			return
		}
		if _, err := unix.Wait4(pid, nil, unix.WNOHANG, nil); err != nil {
			return
		}
	}
}
