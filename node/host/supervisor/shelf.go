package supervisor

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// The shelf keeps open files of the checker worker for its successor. It is a socket pair with the files in its queue.
// The watchdog holds both ends, also across an upgrade, and knows nothing of the content.

const (
	shelfIn, shelfOut = "shelf-in", "shelf-out" // in envConns
	// envShelf has the descriptor and the inode of each end. A release without a shelf passes it on unchanged.
	envShelf = "CLUSTERD_SHELF"
)

// openShelf gives the checker worker of a cluster member the shelf from before the upgrade, or a new one.
func (w *watchdog) openShelf() (err error) {
	in, out := inheritedEnds()
	c := w.find("checker")
	if c == nil || w.Standalone {
		return nil
	}
	if in == nil {
		if in, out, err = NewPair(); err != nil {
			return err
		}
	}
	w.shelf = []*os.File{in, out}
	c.conns = append(c.conns, inherited{shelfIn, in}, inherited{shelfOut, out})
	return nil
}

func inheritedEnds() (in, out *os.File) {
	var fds [2]int
	var inodes [2]uint64
	_, err := fmt.Sscan(os.Getenv(envShelf), &fds[0], &inodes[0], &fds[1], &inodes[1])
	_ = os.Unsetenv(envShelf)
	if err != nil || inodeOf(fds[0]) != inodes[0] || inodeOf(fds[1]) != inodes[1] {
		return nil, nil
	}
	return os.NewFile(uintptr(fds[0]), shelfIn), os.NewFile(uintptr(fds[1]), shelfOut)
}

// inodeOf returns 0 unless fd is a socket.
func inodeOf(fd int) uint64 {
	var st unix.Stat_t
	if unix.Fstat(fd, &st) != nil || st.Mode&unix.S_IFMT != unix.S_IFSOCK {
		return 0
	}
	return st.Ino
}

// bequeathShelf returns the environment variable with which the next binary finds the shelf. undo is for a failed exec.
func (w *watchdog) bequeathShelf() (variable string, undo func()) {
	variable = envShelf + "="
	var copies []int
	for _, end := range w.shelf {
		if fd, err := unix.Dup(int(end.Fd())); err == nil { // without close-on-exec
			variable, copies = variable+fmt.Sprintf("%d %d ", fd, inodeOf(fd)), append(copies, fd)
		}
	}
	return variable, func() {
		for _, fd := range copies {
			_ = unix.Close(fd)
		}
	}
}

// InheritedShelf returns the ends of a socket pair that outlives the checker worker and upgrades, or nil. Files that are
// sent into one end stay open until they are received from the other. It may be called once.
func InheritedShelf() (in, out *os.File) {
	in, _ = inheritedFile(shelfIn) // a damaged variable fails InheritedConn
	out, _ = inheritedFile(shelfOut)
	return in, out
}
