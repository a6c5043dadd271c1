package nowait

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// resolveCached is RESOLVE_CACHED of openat2(2), since Linux 5.12: the call fails instead of waiting
// for a disk.
const resolveCached = 0x20

// Version changes when a file is written or replaced. It is zero if there is no such file.
type Version struct {
	device, inode uint64
	size          int64
	modified      int64 // nanoseconds
}

// VersionOf looks at a file. If the kernel has the answer in memory, the runtime is not told.
// Otherwise this is an ordinary system call, which may block.
func VersionOf(path string) Version {
	if v, ok := cachedVersion(path); ok {
		return v
	}
	return statVersion(path)
}

// Missing reports whether there is no file at path. It is as cheap as VersionOf.
func Missing(path string) bool { return VersionOf(path) == Version{} }

func statVersion(path string) Version {
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil {
		return Version{}
	}
	return Version{uint64(st.Dev), st.Ino, st.Size, st.Mtim.Nano()} //nolint:unconvert // Dev has 32 bits on some CPUs
}

func cachedVersion(path string) (v Version, ok bool) {
	name, err := unix.BytePtrFromString(path)
	if err != nil {
		return v, false
	}
	cwd, how := unix.AT_FDCWD, unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: resolveCached}
	fd, _, errno := unix.RawSyscall6(unix.SYS_OPENAT2, uintptr(cwd), uintptr(unsafe.Pointer(name)),
		uintptr(unsafe.Pointer(&how)), unix.SizeofOpenHow, 0, 0)
	if errno != 0 {
		return v, errno == unix.ENOENT
	}
	var st unix.Statx_t
	var empty byte
	_, _, errno = unix.RawSyscall6(unix.SYS_STATX, fd, uintptr(unsafe.Pointer(&empty)),
		unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, unix.STATX_INO|unix.STATX_SIZE|unix.STATX_MTIME,
		uintptr(unsafe.Pointer(&st)), 0)
	_, _, _ = unix.RawSyscall(unix.SYS_CLOSE, fd, 0, 0)
	return Version{unix.Mkdev(st.Dev_major, st.Dev_minor), st.Ino, int64(st.Size),
		st.Mtime.Sec*1e9 + int64(st.Mtime.Nsec)}, errno == 0
}
