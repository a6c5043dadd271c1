package conntable

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"
)

// Further parts of inet_diag_req_v2, inet_diag_msg and tcp_info.
const (
	offExtensions, offStates      = 2, 4
	offQueue, offInode, replySize = 56, 68, 72
	attrInfo, offLastSent         = 2, 44                // INET_DIAG_INFO, tcpi_last_data_sent
	listenState, unacceptedStates = 1 << 10, 1<<1 | 1<<8 // ESTABLISHED, CLOSE_WAIT
	// leastWait hides the queues of a program that is merely busy.
	leastWait = time.Second
)

// FirstWaiting returns, for each of some services whose listener has left a connection in its accept queue for a while,
// the cookie of the oldest one.
func FirstWaiting(services []netip.AddrPort) (cookies map[netip.AddrPort]uint64, err error) {
	nl, err := open(unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return nil, fmt.Errorf("cannot read the accept queues: %w", err)
	}
	defer nl.close()
	queued, err := nl.queued(services)
	ne := binary.NativeEndian
	cookies = map[netip.AddrPort]uint64{}
	for t, bound := range queued {
		longest := leastWait
		err = errors.Join(err, nl.dump(unacceptedStates, t.Port(), true, func(s Socket, b []byte) {
			info, ofListener := attribute(b[replySize:], attrInfo), bound.IsUnspecified() || s.Local() == t
			if accepted := ne.Uint32(b[offInode:]) != 0; accepted || !ofListener || len(info) < offLastSent+4 {
				return
			}
			// Nothing has been sent since the handshake. The margin keeps the choice among equals the same.
			const margin = 20 * time.Millisecond
			if age := time.Duration(ne.Uint32(info[offLastSent:])) * time.Millisecond; age > longest+margin {
				longest, cookies[t] = age, ne.Uint64(b[replyHead+offCookie:])
			}
		}))
	}
	return cookies, err
}

// IsQueued reports whether the listener of a service is known to have connections in its accept queue.
func IsQueued(service netip.AddrPort) bool {
	nl, err := open(unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return false
	}
	defer nl.close()
	queued, _ := nl.queued([]netip.AddrPort{service}) // one family may be missing
	return len(queued) > 0
}

// queued returns the listener's address for each of some services that has connections in its accept queue.
func (nl *socket) queued(services []netip.AddrPort) (bound map[netip.AddrPort]netip.Addr, err error) {
	bound = map[netip.AddrPort]netip.Addr{}
	err = nl.dump(listenState, 0, false, func(s Socket, b []byte) {
		local := s.Local()
		for _, t := range services {
			serves := local == t || local.Port() == t.Port() && local.Addr().IsUnspecified()
			if serves && binary.NativeEndian.Uint32(b[offQueue:]) > 0 {
				bound[t] = local.Addr()
			}
		}
	})
	return bound, err
}

// dump calls f for the TCP sockets in some states. With a port, it selects those that have it. withInfo
// adds tcp_info.
func (nl *socket) dump(states uint32, port uint16, withInfo bool, f func(s Socket, reply []byte)) (err error) {
	for _, family := range []byte{unix.AF_INET, unix.AF_INET6} { // an IPv6 socket can have IPv4 clients
		like := Socket{family: family}
		binary.BigEndian.PutUint16(like.id[:], port)
		request := like.request()
		binary.NativeEndian.PutUint32(request[offStates:], states)
		if withInfo {
			request[offExtensions] = 1 << (attrInfo - 1)
		}
		err = errors.Join(err, nl.request(unix.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP, request, func(b []byte) {
			if len(b) >= replySize {
				f(Socket{b[0], [idSize]byte(b[replyHead:])}, b)
			}
		}))
	}
	return err
}
