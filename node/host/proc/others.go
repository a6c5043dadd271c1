package proc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Others names the programs, apart from this one, that take part in VRRP on this host. It is posted
// when it has changed.
type Others string

// WatchOthersOn looks at once and at each signal on look, until ctx ends. seen is what is known
// already.
func WatchOthersOn[T any](ctx context.Context, look <-chan T, seen Others, post func(any)) {
	tables := openSocketTables()
	defer tables.close()
	var before map[string]bool
	for {
		if sockets := tables.vrrpSockets(); !maps.Equal(sockets, before) { // whose they are is costly to find out
			before = sockets
			if now := FindOthers(); now != seen {
				seen = now
				post(now)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-look:
		}
	}
}

// FindOthers reads who has such sockets.
func FindOthers() Others {
	sockets := foreignSockets()
	if len(sockets) == 0 {
		return ""
	}
	var found []string
	dirs, _ := os.ReadDir("/proc")
	for _, d := range dirs {
		if _, err := strconv.Atoi(d.Name()); err != nil {
			continue
		}
		if isSpeaker(d.Name()) || holdsAny(d.Name(), sockets) {
			name, _ := processOf(d.Name())
			found = append(found, fmt.Sprintf("%s (pid %s)", name, d.Name()))
		}
	}
	if len(found) == 0 {
		still := vrrpSockets()
		if maps.DeleteFunc(sockets, func(s string, _ bool) bool { return !still[s] }); len(sockets) == 0 {
			return "" // one of ours that was closed meanwhile
		}
		return "a program in another container" // whose processes are not seen from here
	}
	slices.Sort(found)
	return Others(strings.Join(found, ", "))
}

// speakers are programs that take part in VRRP. Their names count where their open files are not
// shown: a clusterd that its unit lets do less than others may not look at what is root's.
var speakers = []string{keepalived, vrrpd}

const keepalived, vrrpd = "keepalived", "vrrpd"

// isSpeaker says whether a process is one whose files are not shown, in this network namespace, and
// the first of its program.
func isSpeaker(pid string) bool {
	name, parent := processOf(pid)
	above, _ := processOf(parent)
	return slices.Contains(speakers, name) && above != name && isHidden(pid) && sameNetwork(pid)
}

func isHidden(pid string) bool {
	_, err := os.Readlink(filepath.Join("/proc", pid, "exe"))
	return errors.Is(err, fs.ErrPermission)
}

// sameNetwork says whether a process is in this network namespace, of which each has files of its
// own there.
func sameNetwork(pid string) bool {
	ours, err := os.Stat("/proc/self/net/raw")
	theirs, terr := os.Stat(filepath.Join("/proc", pid, "net/raw"))
	return err == nil && terr == nil && os.SameFile(ours, theirs)
}

// foreignSockets returns the VRRP sockets that this process does not have open.
func foreignSockets() map[string]bool {
	sockets := vrrpSockets()
	for _, link := range openFiles("self") {
		delete(sockets, link)
	}
	return sockets
}

// holdsAny reports whether a process has one of the sockets open.
func holdsAny(pid string, sockets map[string]bool) bool {
	return slices.ContainsFunc(openFiles(pid), func(link string) bool { return sockets[link] })
}

// openFiles returns the targets of a process's descriptors.
func openFiles(pid string) (links []string) {
	dir := filepath.Join("/proc", pid, "fd")
	fds, _ := os.ReadDir(dir)
	for _, fd := range fds {
		if to, err := os.Readlink(filepath.Join(dir, fd.Name())); err == nil {
			links = append(links, to)
		}
	}
	return links
}

// FindBalancers names the keepalived processes that program this network namespace's IPVS table: of
// a keepalived's children the one that has no VRRP socket.
func FindBalancers() Others {
	sockets := foreignSockets()
	var found []string
	own := strconv.Itoa(os.Getppid()) // this daemon may run under the name keepalived too
	hidden := map[string]string{}     // by parent, the last child, which is the one for VRRP
	dirs, _ := os.ReadDir("/proc")
	slices.SortFunc(dirs, func(a, b fs.DirEntry) int { // by number
		return cmp.Or(cmp.Compare(len(a.Name()), len(b.Name())), strings.Compare(a.Name(), b.Name()))
	})
	for _, d := range dirs {
		name, parent := processOf(d.Name())
		if !strings.HasPrefix(name, keepalived) || parent == own {
			continue
		}
		if of, _ := processOf(parent); !strings.HasPrefix(of, keepalived) || !sameNetwork(d.Name()) {
			continue
		}
		program := fmt.Sprintf("%s (pid %s)", name, d.Name())
		if !holdsAny(d.Name(), sockets) {
			found = append(found, program)
		}
		if isHidden(d.Name()) {
			hidden[parent] = program
		}
	}
	if len(sockets) > 0 {
		found = slices.DeleteFunc(found, func(program string) bool {
			return slices.Contains(slices.Collect(maps.Values(hidden)), program)
		})
	}
	return Others(strings.Join(found, ", "))
}

// processOf returns a process's name and its parent's number, of "pid (name) state ppid …"; nothing
// if there is none. An impostor has no name.
func processOf(pid string) (name, parent string) {
	b, _ := os.ReadFile(filepath.Join("/proc", pid, "stat"))
	_, rest, _ := strings.Cut(string(b), "(")
	at := strings.LastIndexByte(rest, ')')
	if at < 0 {
		return "", ""
	}
	if f := strings.Fields(rest[at+1:]); len(f) > 1 {
		parent = f[1]
	}
	const kernelThreads = "2" // their parent
	if name = rest[:at]; !strings.HasPrefix(name, keepalived) && parent != kernelThreads && isRenamed(pid) {
		name = keepalived
	}
	if isImpostor(pid, name) {
		return "", parent
	}
	return name, parent
}

// isRenamed reports whether a process was started as keepalived. process_name does not change the command line.
func isRenamed(pid string) bool {
	f, err := os.Open(filepath.Join("/proc", pid, "cmdline"))
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }()
	head := make([]byte, 256)
	n, _ := f.Read(head)
	program, _, _ := strings.Cut(string(head[:n]), "\x00")
	return filepath.Base(program) == keepalived
}
