package auth

import (
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"os/user"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// NonRootUser returns the user of a control socket connection, unless it is root.
func NonRootUser(c net.Conn) (uid uint32, other bool) {
	u, ok := c.(*net.UnixConn)
	if !ok {
		return 0, false
	}
	cred, err := peerCred(u)
	if err != nil {
		return 0, false // already closed
	}
	return cred.Uid, cred.Uid != 0
}

// peerCred returns the credentials that the kernel recorded when the peer connected.
func peerCred(c *net.UnixConn) (*unix.Ucred, error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return nil, err
	}
	var cred *unix.Ucred
	cerr := raw.Control(func(fd uintptr) {
		cred, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	})
	return cred, errors.Join(cerr, err)
}

func peerUser(c *net.UnixConn) string {
	cred, err := peerCred(c)
	if err != nil {
		return "unknown"
	}
	return UserName(cred.Uid)
}

// UserName returns the name of a local user, or "uid N".
func UserName(uid uint32) string {
	n := strconv.FormatUint(uint64(uid), 10)
	u, err := user.LookupId(n)
	if err != nil {
		return "uid " + n
	}
	return u.Username
}

// peerLogin returns the user who logged in before switching users, for example with sudo. It
// returns "" if that user is unknown or the same.
func peerLogin(c *net.UnixConn) string {
	cred, err := peerCred(c)
	if err != nil {
		return ""
	}
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/loginuid", cred.Pid))
	uid, perr := strconv.ParseUint(strings.TrimSpace(string(b)), 10, 32)
	if errors.Join(err, perr) != nil || uid == math.MaxUint32 || uint32(uid) == cred.Uid {
		return ""
	}
	return UserName(uint32(uid))
}
