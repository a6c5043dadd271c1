package statedir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"al.essio.dev/pkg/shellescape"
	"golang.org/x/sys/unix"

	"quorate/internal/program/scriptpolicy"
)

// User is the system user that the cluster worker runs as, where there is one.
const User = "quorate"

// AsRoot is why the cluster worker has to be root, and what to do about it.
type AsRoot struct{ Why, Todo string }

// Owner is whom the cluster worker is to run as, with that state directory and program: nil is who
// we are. Without an AsRoot nothing could be better.
func Owner(dir, program string) (*syscall.Credential, *AsRoot) {
	if os.Geteuid() != 0 || scriptpolicy.InUserNamespace() {
		return nil, nil // an ordinary user already, as the host sees it
	}
	if !maySwitchUser() {
		return nil, &AsRoot{"clusterd lacks the capabilities to start it as another user",
			"give the container or service CAP_CHOWN, CAP_SETUID, CAP_SETGID, CAP_SETPCAP, CAP_FOWNER, " +
				"CAP_DAC_OVERRIDE and CAP_KILL, then restart it"}
	}
	u, err := user.Lookup(User)
	if err != nil {
		return nil, &AsRoot{fmt.Sprintf("the system user %q does not exist", User),
			"run useradd --system --no-create-home --shell /usr/sbin/nologin " + User + " to create the " +
				"user, then run clusterd --upgrade"}
	}
	uid, err := strconv.ParseUint(u.Uid, 10, 32)
	gid, gerr := strconv.ParseUint(u.Gid, 10, 32)
	if errors.Join(err, gerr) != nil || uid == 0 || gid == 0 {
		return nil, &AsRoot{fmt.Sprintf("the user %q has root's uid or gid (uid %s, gid %s)",
			User, u.Uid, u.Gid),
			"give user " + User + " a uid and gid other than 0, then run clusterd --upgrade"}
	}
	// HandOver would give away what was linked into the directory.
	if b, err := os.ReadFile("/proc/sys/fs/protected_hardlinks"); err != nil ||
		strings.TrimSpace(string(b)) == "0" {
		return nil, &AsRoot{"it cannot drop its privileges safely while fs.protected_hardlinks is off",
			"run sysctl -w fs.protected_hardlinks=1 and save the setting in /etc/sysctl.d/, then run " +
				"clusterd --upgrade"}
	}
	c := &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
	if real, err := filepath.EvalSymlinks(dir); err == nil {
		dir = real
	}
	if real, err := filepath.EvalSymlinks(program); err == nil {
		program = real
	}
	for _, path := range []string{filepath.Dir(dir), program} {
		if closed := notEntered(path, c); closed != "" {
			return nil, &AsRoot{fmt.Sprintf("user %s has no access to %s", User, closed),
				"chmod o+x " + shellescape.Quote(closed) + "; clusterd --upgrade"}
		}
	}
	return c, nil
}

// maySwitchUser reports whether this process can give files to another user and start a process as that user.
// Root in a container often cannot.
func maySwitchUser() bool {
	const need = 1<<unix.CAP_CHOWN | 1<<unix.CAP_SETUID | 1<<unix.CAP_SETGID
	var sets [2]unix.CapUserData
	err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0])
	return err != nil || sets[0].Effective&need == need
}

// notEntered is what somebody cannot enter, or run, of path and the directories above; empty:
// nothing.
func notEntered(path string, who *syscall.Credential) string {
	for ; ; path = filepath.Dir(path) {
		var st unix.Stat_t
		if err := unix.Stat(path, &st); err != nil {
			return "" // others say so
		}
		enter := uint32(0o001)
		if st.Uid == who.Uid {
			enter = 0o100
		} else if st.Gid == who.Gid {
			enter = 0o010
		}
		if st.Mode&enter == 0 {
			return path
		}
		if path == "/" || path == "." {
			return ""
		}
	}
}

// mode lets the worker add files to the state directory, and replace none but its own.
const mode = unix.S_ISVTX | 0o770

// Shared says whether the state directory is as HandOver leaves it. Others change it: systemd does
// with StateDirectory=, whenever it runs a command of the unit.
func Shared(dir string, to *syscall.Credential) bool {
	var st unix.Stat_t
	return unix.Stat(dir, &st) == nil && st.Uid == 0 && st.Gid == to.Gid && st.Mode&0o7777 == mode
}

// HandOver gives the worker what is in the state directory, but for the file keep. What an older
// clusterd or clusterctl has written there is root's. No link is followed: who owns the directories
// below may be an intruder.
func HandOver(dir, keep string, to *syscall.Credential) error {
	d, err := os.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer func() { _ = d.Close() }()
	if !Shared(dir, to) {
		if err := cmp.Or(d.Chown(0, int(to.Gid)), unix.Fchmod(int(d.Fd()), mode)); err != nil {
			return fmt.Errorf("cannot give user %q access to %s: %w", User, dir, err)
		}
	}
	return give(d, keep, to, maxDepth)
}

const maxDepth = 8 // of directories in each other; ours have 4

func give(dir *os.File, keep string, to *syscall.Credential, depth int) error {
	names, err := dir.Readdirnames(-1)
	if err != nil {
		return err
	}
	for _, name := range names {
		if name == keep {
			continue
		}
		if err := giveOne(dir, name, to, depth); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("cannot change the owner of %s to %s: %w",
				filepath.Join(dir.Name(), name), User, err)
		}
	}
	return nil
}

// giveOne looks at the file that it has open, not at what the name may mean a moment later.
func giveOne(dir *os.File, name string, to *syscall.Credential, depth int) error {
	fd, err := unix.Openat(int(dir.Fd()), name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(fd) }()
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return err
	}
	kind := st.Mode & unix.S_IFMT
	if kind != unix.S_IFDIR && kind != unix.S_IFREG {
		return nil
	}
	if st.Uid != to.Uid || st.Gid != to.Gid {
		if kind == unix.S_IFREG && st.Nlink > 1 {
			return errors.New("the change would also affect another hard link to this file; replace the " +
				"file with a copy of itself")
		}
		if err := unix.Fchownat(fd, "", int(to.Uid), int(to.Gid), unix.AT_EMPTY_PATH); err != nil {
			return err
		}
	}
	if kind != unix.S_IFDIR || depth == 0 {
		return nil
	}
	sub, err := unix.Openat(int(dir.Fd()), name,
		unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	f := os.NewFile(uintptr(sub), filepath.Join(dir.Name(), name))
	defer func() { _ = f.Close() }()
	return give(f, "", to, depth-1)
}
