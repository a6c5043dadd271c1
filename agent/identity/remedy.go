package identity

import (
	"errors"
	"io/fs"

	"golang.org/x/sys/unix"

	"quorate/internal/base/fdlimit"
)

// Remedy is what helps against an error of a write to the state directory.
func Remedy(err error, dir string) string {
	switch {
	case errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT):
		return "free up disk space in " + dir + " (check with df -h " + dir + ")"
	case errors.Is(err, unix.EROFS):
		return dir + " is mounted read-only, possibly after a file system error. Check dmesg, then run: " +
			"mount -o remount,rw $(df --output=target " + dir + " | tail -1)"
	case errors.Is(err, fs.ErrPermission):
		return dir + " must belong to the user that runs clusterd (check with ls -ld " + dir + ")"
	}
	return fdlimit.Remedy(err, "check dmesg: the disk that holds "+dir+" may be faulty or no longer mounted")
}
