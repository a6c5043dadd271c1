package proc

import (
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"quorate/internal/base/nowait"
	"quorate/vrrp"
)

// socketTables reads the lists of raw sockets in this network namespace. It keeps the files open,
// because to open one costs more than to read it.
type socketTables struct {
	fds  []int
	text []byte
}

func openSocketTables() *socketTables {
	t := &socketTables{}
	for _, file := range []string{"/proc/self/net/raw", "/proc/self/net/raw6"} {
		if fd, err := unix.Open(file, unix.O_RDONLY|unix.O_CLOEXEC, 0); err == nil {
			t.fds = append(t.fds, fd)
		}
	}
	return t
}

func (t *socketTables) close() {
	for _, fd := range t.fds {
		_ = unix.Close(fd)
	}
}

// vrrpSockets are the raw sockets of VRRP's protocol: socket:[INODE], as /proc/PID/fd shows them.
func (t *socketTables) vrrpSockets() map[string]bool {
	t.text = t.text[:0]
	for _, fd := range t.fds {
		nowait.Rewind(fd)
		for {
			t.text = slices.Grow(t.text, 4<<10)
			n, _ := nowait.Read(fd, t.text[len(t.text):cap(t.text)])
			if n == 0 {
				break
			}
			t.text = t.text[:len(t.text)+n]
		}
	}
	sockets := map[string]bool{}
	for line := range strings.Lines(string(t.text)) {
		if inode, ok := rawSocket(line); ok {
			sockets["socket:["+inode+"]"] = true
		}
	}
	return sockets
}

// vrrpSockets reads the tables once.
func vrrpSockets() map[string]bool {
	t := openSocketTables()
	defer t.close()
	return t.vrrpSockets()
}

// rawSocket returns the inode of a line of /proc/net/raw whose port, the protocol, is VRRP's: "sl
// local:port remote:port st … inode …".
func rawSocket(line string) (inode string, ok bool) {
	f := strings.Fields(line)
	if len(f) < 10 {
		return "", false
	}
	_, port, _ := strings.Cut(f[1], ":")
	proto, err := strconv.ParseUint(port, 16, 16)
	return f[9], err == nil && proto == vrrp.ProtocolNumber
}
