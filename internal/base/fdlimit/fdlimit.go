package fdlimit

import (
	"errors"
	"fmt"
	"os"
	"syscall"
)

// Shortage is the limit on open files that was reached. It is empty if none was.
type Shortage string

const (
	process Shortage = "process-files" // EMFILE
	host    Shortage = "host-files"    // ENFILE
)

// Of returns the shortage that caused err, which may be nil.
func Of(err error) Shortage {
	switch {
	case errors.Is(err, syscall.EMFILE):
		return process
	case errors.Is(err, syscall.ENFILE):
		return host
	}
	return ""
}

// Reached reports whether err comes from a lack of file descriptors.
func Reached(err error) bool { return Of(err) != "" }

// Remedy returns the remedy for a lack of file descriptors if that caused err, and usual otherwise.
func Remedy(err error, usual string) string { return Of(err).Remedy(usual) }

// Remedy returns how to end the shortage in this process, or usual if s is not a shortage. It names the
// present limit, so call it when the failure occurs.
func (s Shortage) Remedy(usual string) string {
	switch s {
	case process:
		var limit syscall.Rlimit
		_ = syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) // it fails only with invalid arguments
		return raise(os.Getpid(), limit)
	case host:
		return "this host has no file descriptor left: as root, stop the program that holds them, or raise " +
			"fs.file-max above the first number that sysctl fs.file-nr prints" + thenRestart
	}
	return usual
}

// thenRestart is for the operations that clusterd repeats only at its start, or at the next change.
const thenRestart = ". If this problem remains a minute later, restart clusterd"

const (
	ample   = 1 << 16 // the limit that doctor recommends
	ceiling = 1 << 20 // the default of fs.nr_open, above which the kernel refuses a limit
)

// raise recommends prlimit, because a restart would move the VIPs. It never lowers the hard limit.
func raise(pid int, limit syscall.Rlimit) string {
	reached := fmt.Sprintf("clusterd has reached its limit of %d open files", limit.Cur)
	if limit.Cur >= ceiling {
		return reached + ": report this as a bug, and restart clusterd"
	}
	next := max(min(2*limit.Cur, ceiling), limit.Max, ample)
	return fmt.Sprintf("%[1]s: as root, run prlimit --pid %[2]d --nofile=%[3]d; to keep that after a "+
		"restart, set LimitNOFILE=%[3]d with systemctl edit clusterd", reached, pid, next) + thenRestart
}
