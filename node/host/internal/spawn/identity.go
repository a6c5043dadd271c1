package spawn

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"quorate/config"
	"quorate/internal/program/dropin"
)

// Identity is the default user and environment of scripts.
type Identity struct {
	User, group string
	Secure      bool // enable_script_security
	umask       int
	network     *os.File // network namespace; nil: the current one
	output      *os.File // nil: /dev/null
}

// defaultUmask is keepalived's: only the script's user can read what it writes.
const defaultUmask = 0o177

// IdentityOf selects script_user, else keepalived_script if that user exists, else the current user.
func IdentityOf(g config.Global) Identity {
	id := Identity{User: g.ScriptUser.V, group: g.ScriptGroup.V, Secure: g.EnableScriptSecurity.V,
		umask: defaultUmask}
	if g.Umask.Set {
		id.umask = g.Umask.V
	}
	if id.User == "" {
		if _, err := user.Lookup("keepalived_script"); err == nil {
			id.User = "keepalived_script"
		}
	}
	return id
}

// DefaultIdentity applies until a configuration is loaded.
func DefaultIdentity() Identity { return Identity{umask: defaultUmask} }

// Credential resolves the user and group of a command. nil means no change.
func Credential(c config.Command, id Identity) (*syscall.Credential, error) {
	userName, groupName := "user "+strconv.Quote(id.User), "group "+strconv.Quote(id.group)
	if c.User != "" {
		id.User, id.group = c.User, c.Group
		userName, groupName = "the command's user", "the command's group" // they may be arguments that lack quotes
	}
	if id.User == "" || os.Geteuid() != 0 {
		return nil, nil // only root can become someone else
	}
	u, err := user.Lookup(id.User)
	if err != nil {
		if u, err = user.LookupId(id.User); err != nil {
			return nil, fmt.Errorf("%s does not exist on this host", userName)
		}
	}
	gid := u.Gid
	if id.group != "" {
		g, err := user.LookupGroup(id.group)
		if err != nil {
			if g, err = user.LookupGroupId(id.group); err != nil {
				return nil, fmt.Errorf("%s does not exist on this host", groupName)
			}
		}
		gid = g.Gid
	}
	uidN, err1 := strconv.ParseUint(u.Uid, 10, 32)
	gidN, err2 := strconv.ParseUint(gid, 10, 32)
	if err := errors.Join(err1, err2); err != nil {
		return nil, fmt.Errorf("user %q: %w", id.User, err)
	}
	if uidN == 0 && gidN == 0 {
		return nil, nil
	}
	return &syscall.Credential{Uid: uint32(uidN), Gid: uint32(gidN)}, nil
}

// scriptEnv returns a script's whole environment: PATH, clusterd's locale and time zone, and the
// user. Scripts may run as another user, so they get nothing else, such as systemd's sockets and
// credentials or secrets of the calling shell. Under the name keepalived they inherit the daemon's environment
// instead, which is how containers pass settings to them.
func scriptEnv(cred *syscall.Credential) []string {
	env := []string{"PATH=" + cmp.Or(os.Getenv("PATH"),
		"/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"), "SHELL=/bin/sh"}
	for _, v := range os.Environ() {
		if strings.HasPrefix(v, "LANG=") || strings.HasPrefix(v, "LC_") || strings.HasPrefix(v, "TZ=") {
			env = append(env, v)
		}
	}
	uid := os.Geteuid()
	if cred != nil {
		uid = int(cred.Uid)
	}
	if u, err := user.LookupId(strconv.Itoa(uid)); err != nil {
		env = append(env, "HOME=/") // a UID without an account
	} else {
		env = append(env, "HOME="+u.HomeDir, "USER="+u.Username, "LOGNAME="+u.Username)
	}
	daemon := dropin.Current()
	return append(env, slices.DeleteFunc(os.Environ(), func(v string) bool { return !daemon.Inherits(v) })...)
}
