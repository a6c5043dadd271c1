package proc

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Any user can name a process keepalived and give it any -f. The name therefore counts only for a process that could
// configure this host's network anyway.

// credentials are those of a process, as this one sees them.
type credentials struct {
	real, effective int
	netAdmin        bool
	uidMap          string // tells user namespaces apart, and needs no permission to read
}

func credentialsOf(pid string) (c credentials, ok bool) {
	status, _ := os.ReadFile(filepath.Join("/proc", pid, "status"))
	uidMap, _ := os.ReadFile(filepath.Join("/proc", pid, "uid_map"))
	c.uidMap = string(uidMap)
	for line := range strings.Lines(string(status)) {
		switch f := strings.Fields(line); {
		case len(f) == 5 && f[0] == "Uid:":
			var realErr, effectiveErr error
			c.real, realErr = strconv.Atoi(f[1])
			c.effective, effectiveErr = strconv.Atoi(f[2])
			ok = realErr == nil && effectiveErr == nil
		case len(f) == 2 && f[0] == "CapEff:":
			set, _ := strconv.ParseUint(f[1], 16, 64)
			c.netAdmin = set&(1<<unix.CAP_NET_ADMIN) != 0
		}
	}
	return c, ok
}

// trusts reports whether another process is root's or this user's, or has been given CAP_NET_ADMIN. Every user can
// get that capability in a new user namespace, or by starting a setuid program, so neither counts.
func (own credentials) trusts(c credentials) bool {
	capable := c.netAdmin && c.uidMap == own.uidMap && c.real == c.effective
	return c.real == 0 || c.real == own.effective || capable
}

// isImpostor reports whether a process has the name of a VRRP daemon without the privilege to be one.
func isImpostor(pid, name string) bool {
	if !strings.HasPrefix(name, keepalived) && name != vrrpd {
		return false
	}
	own, _ := credentialsOf("self")
	theirs, known := credentialsOf(pid)
	return !known || !own.trusts(theirs)
}
