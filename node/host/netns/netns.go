package netns

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/ipvs"
	"quorate/ipvs/kernel"
	"quorate/node/host/rtnetlink"
)

// dir is where ip-netns(8) keeps the namespaces that have a name.
const dir = "/run/netns"

// envEntered names the namespace that a process has entered.
const envEntered = "CLUSTERD_NETNS"

// Enter brings this whole process into a network namespace (net_namespace). A process with
// many threads cannot change its own, so one thread goes there and executes the program again; what
// was inherited stays open. The second time it returns nil. It comes before anything is opened. An
// empty name is the namespace this process was started in.
func Enter(name string) error {
	if name == "" || os.Getenv(envEntered) == name {
		return os.Unsetenv(envEntered)
	}
	if err := os.Setenv(envEntered, name); err != nil {
		return err
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread() // nothing happened if it gets there
	if err := EnterThread(name); err != nil {
		return err
	}
	return fmt.Errorf("net_namespace %s: %w", name, syscall.Exec("/proc/self/exe", os.Args, os.Environ()))
}

// EnterThread moves the calling thread. A name with a slash is a file.
func EnterThread(name string) error {
	path := name
	if !strings.Contains(name, "/") {
		path = filepath.Join(dir, name)
	}
	f, err := open(path)
	if errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("net_namespace %s: this host has no such network namespace: create it with \"ip "+
			"netns add %s\", or correct the name", name, name)
	}
	if err != nil {
		return fmt.Errorf("net_namespace %s: %w", name, err)
	}
	defer func() { _ = f.Close() }()
	if err := unix.Setns(int(f.Fd()), unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("net_namespace %s: enter %s: %w", name, path, err)
	}
	return nil
}

// open opens nothing else: the name may be a stranger's, and to open a device can do
// something.
func open(path string) (*os.File, error) {
	fd, err := unix.Open(path, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = unix.Close(fd) }()
	var on unix.Statfs_t
	if err := unix.Fstatfs(fd, &on); err != nil {
		return nil, err
	}
	if on.Type != unix.NSFS_MAGIC {
		return nil, fmt.Errorf("%s is not a namespace", path)
	}
	return os.Open(fmt.Sprintf("/proc/self/fd/%d", fd))
}

// Do runs f on a thread that is in another network namespace; what f opens stays there. An
// empty name is this one.
func Do(name string, f func() error) error {
	if name == "" {
		return f()
	}
	done := make(chan error, 1)
	go func() {
		// and never unlocked: the thread ends with the goroutine, wherever it is by then
		runtime.LockOSThread()
		if err := EnterThread(name); err != nil {
			done <- err
			return
		}
		done <- f()
	}()
	return <-done
}

// OfIPVS is where net_namespace_ipvs has the table of a worker in namespace; empty: there.
func OfIPVS(namespace string, v config.Value[string]) string {
	switch {
	case !v.Set || v.V == namespace:
		return ""
	case v.V == "":
		return fmt.Sprintf("/proc/%d/ns/net", os.Getppid()) // the watchdog enters none
	}
	return v.V
}

// OpenIPVS opens the table of a namespace; nil: that of the caller.
func OpenIPVS(namespace string) func(*slog.Logger) (ipvs.Backend, error) {
	if namespace == "" {
		return nil
	}
	return func(log *slog.Logger) (b ipvs.Backend, err error) {
		err = Do(namespace, func() error { b, err = kernel.Open(log); return err })
		return b, err
	}
}

// Networks is Networks of a network namespace.
func Networks(name string) (list map[string][]netip.Prefix, err error) {
	err = Do(name, func() (err error) { list, err = rtnetlink.Networks(); return err })
	return list, err
}
