package conntable

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"
)

// The layouts of inet_diag_req_v2, inet_diag_msg and inet_diag_sockid, see sock_diag(7).
const (
	idSize                          = 48
	offLocal, offRemote, offCookie  = 4, 20, 40
	requestHead, replyHead, destroy = 8, 4, 21 // SOCK_DESTROY
	// openStates are those in which the peer may wait: ESTABLISHED, SYN_RECV, FIN_WAIT1, CLOSE_WAIT and LAST_ACK.
	openStates = 1<<1 | 1<<3 | 1<<4 | 1<<8 | 1<<9
)

// Socket identifies a TCP socket.
type Socket struct {
	family byte
	id     [idSize]byte
}

// SocketOf returns the socket with two ends, whether it exists or not.
func SocketOf(local, remote netip.AddrPort) Socket {
	s := Socket{family: unix.AF_INET6}
	if local.Addr().Is4() { // the kernel also finds an IPv6 socket with these addresses
		s.family = unix.AF_INET
	}
	binary.BigEndian.PutUint16(s.id[:], local.Port())
	binary.BigEndian.PutUint16(s.id[2:], remote.Port())
	copy(s.id[offLocal:], local.Addr().AsSlice())
	copy(s.id[offRemote:], remote.Addr().AsSlice())
	binary.NativeEndian.PutUint64(s.id[offCookie:], ^uint64(0)) // any
	return s
}

// Local returns this host's end.
func (s *Socket) Local() netip.AddrPort { return s.end(offLocal, 0) }

// Remote returns the other end.
func (s *Socket) Remote() netip.AddrPort { return s.end(offRemote, 2) }

func (s *Socket) end(addr, port int) netip.AddrPort {
	a := netip.AddrFrom16([16]byte(s.id[addr:])).Unmap()
	if s.family == unix.AF_INET {
		a = netip.AddrFrom4([4]byte(s.id[addr:]))
	}
	return netip.AddrPortFrom(a, binary.BigEndian.Uint16(s.id[port:]))
}

func (s *Socket) request() []byte {
	b := append(make([]byte, 0, requestHead+idSize), s.family, unix.IPPROTO_TCP, 0, 0)
	return append(binary.NativeEndian.AppendUint32(b, openStates), s.id[:]...)
}

// Progress is how a connection is getting on. Retransmits counts the timeouts of the oldest unacknowledged
// segment, and Quiet is the time since the last segment from the other end.
type Progress struct {
	Retransmits int
	Quiet       time.Duration
}

// Sockets calls f for each open TCP connection of this host. The Progress is nil for a handshake, and unless
// withProgress asks for it.
func Sockets(withProgress bool, f func(Socket, *Progress)) error {
	const offRetransmits, offLastAck = 2, 56 // in tcp_info
	nl, err := open(unix.NETLINK_SOCK_DIAG)
	if err == nil {
		defer nl.close()
		err = nl.dump(openStates, 0, withProgress, func(s Socket, b []byte) {
			var p *Progress
			if info := attribute(b[replySize:], attrInfo); len(info) >= offLastAck+4 {
				quiet := time.Duration(binary.NativeEndian.Uint32(info[offLastAck:])) * time.Millisecond
				p = &Progress{int(info[offRetransmits]), quiet}
			}
			f(s, p)
		})
	}
	if err != nil {
		return fmt.Errorf("cannot list the TCP sockets: %w", err)
	}
	return nil
}

// Destroy aborts sockets, as ss -K does. Their programs get ECONNABORTED. It returns the positions of those that do
// not exist. The error is EOPNOTSUPP if the kernel lacks CONFIG_INET_DIAG_DESTROY.
func Destroy(list []Socket) (missing []int, err error) {
	nl, err := open(unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return nil, fmt.Errorf("cannot close TCP sockets: %w", err)
	}
	defer nl.close()
	for k := range list {
		// For ends without a connection, the kernel would take the listener.
		if !nl.isConnected(&list[k]) {
			missing = append(missing, k)
			continue
		}
		err := nl.request(destroy, unix.NLM_F_ACK, list[k].request(), func([]byte) {})
		if err != nil && !isGone(err) {
			return missing, fmt.Errorf("cannot close TCP sockets: %w", err)
		}
	}
	return missing, nil
}

// Exists reports whether a connection is open on this host. After an error it says yes.
func Exists(s Socket) bool {
	nl, err := open(unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return true
	}
	defer nl.close()
	return nl.isConnected(&s)
}

func isGone(err error) bool { return errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ESTALE) }

// isConnected looks a socket up, and gives it the cookie of the one that it finds.
func (nl *socket) isConnected(s *Socket) (found bool) {
	_ = nl.request(unix.SOCK_DIAG_BY_FAMILY, unix.NLM_F_ACK, s.request(), func(b []byte) {
		if len(b) >= replyHead+idSize && openStates>>b[1]&1 != 0 {
			found = true
			copy(s.id[offCookie:], b[replyHead+offCookie:replyHead+idSize])
		}
	})
	return found
}

// CanDestroy returns the error that Destroy would have. It names a socket by a cookie that none has.
func CanDestroy() error {
	nl, err := open(unix.NETLINK_SOCK_DIAG)
	if err == nil {
		defer nl.close()
		none := Socket{family: unix.AF_INET}
		err = nl.request(destroy, unix.NLM_F_ACK, none.request(), func([]byte) {})
	}
	if err != nil && !isGone(err) {
		return fmt.Errorf("cannot close TCP sockets: %w", err)
	}
	return nil
}
