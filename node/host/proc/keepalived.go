package proc

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"quorate/internal/program/dropin"
)

// Keepalived is a running keepalived, or a clusterd that was started under that name.
type Keepalived struct {
	PID      int
	Children []int
	File     string // its configuration: an absolute path below Root
	ConfigID string // for @ID lines
}

// Keepaliveds returns the daemons that have a worker in this network namespace, except the one whose
// parent process is own.
func Keepaliveds(own int) (found []Keepalived) {
	type process struct {
		name   string
		parent int
	}
	all, children := map[int]process{}, map[int][]int{}
	dirs, _ := os.ReadDir("/proc")
	for _, d := range dirs {
		if pid, err := strconv.Atoi(d.Name()); err == nil {
			name, of := processOf(d.Name())
			parent, _ := strconv.Atoi(of)
			all[pid], children[parent] = process{name, parent}, append(children[parent], pid)
		}
	}
	// A command that has forked a daemon may still be waiting for its start. The daemon has its own session.
	detached := func(pid int) bool { session, _ := unix.Getsid(pid); return session == pid }
	works := func(pid int) bool {
		return strings.HasPrefix(all[pid].name, keepalived) && !detached(pid) && sameNetwork(strconv.Itoa(pid))
	}
	for pid, p := range all {
		if p.name == keepalived && pid != own && (all[p.parent].name != keepalived || detached(pid)) &&
			slices.ContainsFunc(children[pid], works) {
			k := Keepalived{PID: pid, Children: children[pid]}
			k.readCommandLine()
			found = append(found, k)
		}
	}
	slices.SortFunc(found, func(a, b Keepalived) int { return cmp.Compare(a.PID, b.PID) })
	return found
}

// KeepalivedOf returns the daemon with that parent process, in whichever network namespace its workers run. It
// takes the process for a keepalived or a clusterd without checking.
func KeepalivedOf(pid int) (k Keepalived, running bool) {
	k.PID = pid
	k.readCommandLine()
	return k, Args(pid)[0] != ""
}

// Within reports whether each of the programs is a process of one of the daemons.
func (o Others) Within(daemons []Keepalived) bool {
	known := map[string]bool{}
	for _, k := range daemons {
		for _, pid := range append(slices.Clip(k.Children), k.PID) {
			name, _ := processOf(strconv.Itoa(pid))
			known[fmt.Sprintf("%s (pid %d)", name, pid)] = true
		}
	}
	return !slices.ContainsFunc(strings.Split(string(o), ", "), func(program string) bool { return !known[program] })
}

// Root returns the prefix under which this process finds the daemon's files. It is empty if the kernel denies
// that view, as it does to clusterd.service.
func (k Keepalived) Root() string {
	root := procPath(k.PID, "root")
	if _, err := os.Stat(root); err != nil {
		return ""
	}
	return root
}

func (k *Keepalived) readCommandLine() {
	k.File, k.ConfigID = fileAndID(Args(k.PID))
	switch {
	case k.File == "":
		program, _ := os.Readlink(procPath(k.PID, "exe"))
		if filepath.Base(program) != keepalived { // hidden, or clusterd behind a link
			program = Args(k.PID)[0]
		}
		k.File = dropin.DefaultFile(k.Root(), program)
	case !filepath.IsAbs(k.File):
		dir, _ := os.Readlink(procPath(k.PID, "cwd"))
		k.File = filepath.Join("/", dir, k.File)
	}
	if k.ConfigID == "" {
		host, _ := os.Hostname()
		k.ConfigID, _, _ = strings.Cut(host, ".")
	}
}

// fileAndID returns the values of -f and -i in keepalived's command line, in any form that getopt_long accepts.
func fileAndID(args []string) (file, id string) {
	const withValue, withOptionalValue = "ASbcfiprsu", "Mgt"
	for k := 1; k < len(args); k++ {
		option, value, attached := byte(0), "", false
		if long, is := strings.CutPrefix(args[k], "--"); is {
			switch long, value, attached = strings.Cut(long, "="); {
			case len(long) >= len("us") && strings.HasPrefix("use-file", long):
				option = 'f'
			case len(long) >= len("config-i") && strings.HasPrefix("config-id", long):
				option = 'i'
			}
		} else if at := strings.IndexAny(args[k], withValue+withOptionalValue); at > 0 && args[k][0] == '-' {
			option, value = args[k][at], args[k][at+1:]
			attached = value != "" || strings.IndexByte(withOptionalValue, option) >= 0
		}
		if option != 0 && !attached && k+1 < len(args) {
			k++
			value = args[k]
		}
		switch option {
		case 'f':
			file = value
		case 'i':
			id = value
		}
	}
	return file, id
}

// Args returns a process's command line.
func Args(pid int) []string { return nulSeparated(procPath(pid, "cmdline")) }

// Getenv returns a variable of the environment with which a process was started.
func Getenv(pid int, name string) string {
	value, _ := Keepalived{PID: pid}.Env(name)
	return value
}

// Env returns a variable of the environment with which the daemon was started, for ${_ENV NAME} in its file.
func (k Keepalived) Env(name string) (value string, ok bool) {
	for _, v := range nulSeparated(procPath(k.PID, "environ")) {
		if value, is := strings.CutPrefix(v, name+"="); is {
			return value, true
		}
	}
	return "", false
}

// RunsVRRP reports whether a worker of the daemon has a VRRP socket.
func (k Keepalived) RunsVRRP() bool {
	sockets := vrrpSockets()
	return slices.ContainsFunc(k.Children, func(pid int) bool { return holdsAny(strconv.Itoa(pid), sockets) })
}

// Balances reports whether the daemon has a checker process.
func (k Keepalived) Balances() bool {
	sockets := vrrpSockets()
	return slices.ContainsFunc(k.Children, func(pid int) bool {
		name, _ := processOf(strconv.Itoa(pid))
		return strings.HasPrefix(name, keepalived) && !holdsAny(strconv.Itoa(pid), sockets)
	})
}

// HasOpen reports whether a worker of the daemon has a file open. path is as the daemon sees it.
func (k Keepalived) HasOpen(path string) bool {
	return slices.ContainsFunc(k.Children, func(pid int) bool {
		return slices.Contains(openFiles(strconv.Itoa(pid)), path)
	})
}

func nulSeparated(path string) []string {
	b, _ := os.ReadFile(path)
	return strings.Split(strings.TrimSuffix(string(b), "\x00"), "\x00")
}

func procPath(pid int, name string) string { return filepath.Join("/proc", strconv.Itoa(pid), name) }
