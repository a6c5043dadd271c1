package agent

import (
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"net"
	"net/http"
	"os"
	"os/user"
	"strconv"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"golang.org/x/sys/unix"

	"quorate/agent/identity"
	"quorate/agent/inbound"
	"quorate/agent/internal/httpreq"
	"quorate/api"
	"quorate/cluster"
)

// author names who sent a request, by what this director knows itself: the user at the other end of
// the control socket, or the member whose key the connection has shown. What the client says of
// itself, such as the person behind sudo, is added as such.
func (s *Server) author(r *http.Request, says string) string {
	name := "unknown"
	switch c := httpreq.Conn(r).(type) {
	case *net.UnixConn:
		name = peerUser(c)
		if says == name {
			says = ""
		}
		name += "@" + s.self.Name()
	case *tls.Conn:
		if k, ok := identity.PeerKey(c.ConnectionState()); ok {
			if m, ok := s.self.Trust.Holder(k); ok {
				name = "member " + m.Name + "@" + s.self.Name()
			} else if u, ok := s.userOf(k); ok {
				name = "user " + u.Name + "@" + s.self.Name()
			}
		}
	case inside:
		if t, ok := s.visitor(r); ok {
			name = t.Name
		}
	}
	if says = api.Printable(says, 64); says == "" {
		return name
	}
	return name + " (says " + says + ")"
}

// roleByKey is what the holder of the key that a connection has shown may do. Directors are admins:
// whoever has such a key can also write into the store.
func (s *Server) roleByKey(r *http.Request) api.Role { return s.roleOfKey(httpreq.Key(r)) }

// roleOfKey is what a key is good for now.
func (s *Server) roleOfKey(k cluster.Key) api.Role {
	if _, ok := s.self.Trust.Holder(k); ok {
		return api.Admin
	}
	if u, ok := s.userOf(k); ok && !u.Expired(s.self.Now()) {
		return u.Role
	}
	return api.Anybody
}

// roleBySocket is what a user of this host may do: root, and who runs clusterd, everything, others
// what root has given to the group of the socket, without which they cannot connect.
func (s *Server) roleBySocket(r *http.Request) api.Role {
	c, ok := httpreq.Conn(r).(*net.UnixConn)
	if !ok {
		return api.Anybody
	}
	cred, err := peerCred(c)
	if err != nil {
		return api.Anybody
	}
	if cred.Uid == 0 || int(cred.Uid) == os.Geteuid() {
		return api.Admin
	}
	group, role, err := s.self.Gens.Policy.Socket()
	if err != nil || group == "" || !api.Role(role).Known() {
		return api.Anybody
	}
	return api.Role(role)
}

// otherUser is who has connected to the control socket, if that is not root.
func otherUser(c net.Conn) (uid uint32, other bool) {
	u, ok := c.(*net.UnixConn)
	if !ok {
		return 0, false
	}
	cred, err := peerCred(u)
	if err != nil {
		return 0, false // it is closed already
	}
	return cred.Uid, cred.Uid != 0
}

// isMember says whether a request comes from another director.
func (s *Server) isMember(r *http.Request) bool {
	_, ok := s.self.Trust.Holder(httpreq.Key(r))
	return ok
}

// denial is what somebody is told who may not do what he has asked for. Of strangers it is noted.
func (s *Server) denial(r *http.Request, role, needs api.Role) *api.Error {
	e := api.Errorf(api.CodeDenied, "%s",
		api.NotMember).WithHint("run clusterctl on a director, or ask a cluster admin to create a key for " +
		"you with clusterctl user add")
	k := httpreq.Key(r)
	u, user := s.userOf(k)
	switch {
	case role != api.Anybody:
		return api.Errorf(api.CodeDenied, "%s is %s, but this request requires %s", s.author(r, ""), role.WithArticle(),
			needs.WithArticle()).WithHint("ask an admin of the cluster (docs/security.md lists the roles)")
	case r.TLS == nil:
		return api.Errorf(api.CodeDenied, "%s may not use the control socket", s.author(r, "")).
			WithHint("run the command as root, or ask root to grant access in %s; for example, the line "+
				"\"socket adm viewer\" gives the group \"adm\" the role \"viewer\"", s.self.Gens.Policy)
	case user:
		return api.Errorf(api.CodeDenied, "the key of user %s expired at %s", u.Name, api.Day(u.Expires)).
			WithHint("ask a cluster admin to run: clusterctl user remove %[1]s; clusterctl user add %[1]s "+
				"--role %v",
				shellescape.Quote(u.Name), u.Role)
	}
	_, former := s.self.Trust.FormerHolder(k)
	if said := s.store.LostMessage(k); said != "" {
		e.Message += "; " + said
	} else if k != (cluster.Key{}) && !former { // who was removed is noted as he connects
		s.turnAway(inbound.StrangeRequest, "", r.Method+" "+api.OneLine(r.URL.Path, 100), r.RemoteAddr)
	}
	return e
}

// peerCred is who connected to a Unix socket, as the kernel noted it then.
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

// peerUser is that user's name.
func peerUser(c *net.UnixConn) string {
	cred, err := peerCred(c)
	if err != nil {
		return "unknown"
	}
	return userName(cred.Uid)
}

func userName(uid uint32) string {
	n := strconv.FormatUint(uint64(uid), 10)
	u, err := user.LookupId(n)
	if err != nil {
		return "uid " + n
	}
	return u.Username
}

// peerLogin is who had logged in before he became another user (by sudo, say), as far as the kernel
// knows: empty if it does not, or if it is the same.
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
	return userName(uint32(uid))
}
