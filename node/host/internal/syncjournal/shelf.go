package syncjournal

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

const maxFiles = 4

// Shelf keeps files for the next checker worker, in the queue of a socket pair. A nil Shelf keeps nothing.
type Shelf struct{ in, out *os.File }

// NewShelf takes the result of supervisor.InheritedShelf.
func NewShelf(in, out *os.File) *Shelf {
	if in == nil || out == nil {
		return nil
	}
	return &Shelf{in, out}
}

// Put replaces the content. Without files it empties the shelf.
func (s *Shelf) Put(files ...*os.File) error {
	if s == nil {
		return nil
	}
	for { // the kernel closes the files of a message that is read without room for them
		if n, _, err := unix.Recvfrom(int(s.out.Fd()), make([]byte, 1), unix.MSG_DONTWAIT); err != nil || n == 0 {
			break
		}
	}
	if len(files) == 0 {
		return nil
	}
	var fds []int
	for _, f := range files {
		fds = append(fds, int(f.Fd()))
	}
	if err := unix.Sendmsg(int(s.in.Fd()), []byte{0}, unix.UnixRights(fds...), nil, unix.MSG_DONTWAIT); err != nil {
		return errors.Join(errors.New("cannot hand files to the supervisor"), err)
	}
	return nil
}

// Files returns copies of the content, which stays on the shelf.
func (s *Shelf) Files() (files []*os.File) {
	if s == nil {
		return nil
	}
	control := make([]byte, unix.CmsgSpace(4*maxFiles))
	_, n, _, _, err := unix.Recvmsg(int(s.out.Fd()), make([]byte, 1), control,
		unix.MSG_DONTWAIT|unix.MSG_PEEK|unix.MSG_CMSG_CLOEXEC)
	if err != nil {
		return nil
	}
	messages, _ := unix.ParseSocketControlMessage(control[:n]) // the kernel has made them
	for _, m := range messages {
		fds, _ := unix.ParseUnixRights(&m)
		for _, fd := range fds {
			files = append(files, os.NewFile(uintptr(fd), "shelved"))
		}
	}
	return files
}
