package probe

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"quorate/checker"
	"quorate/config"
	"quorate/internal/base/inetsum"
)

var _ = register("PATH_CHECK", path)

// path sends a SYN the way that clients' packets take: to the service's own address, but to the
// Ethernet address of the real server, as IPVS does with direct routing. A server that lacks the
// address on its loopback drops it in silence, and so it would drop every client, while it answers
// all other checks.
//
// The answer comes from an address that may be this host's own, so that the kernel would drop it; a
// packet socket sees it before.
func path(ctx context.Context, _ Host, c *config.Check) checker.Result {
	front := c.Path.Service
	if !front.Addr().Is4() || !c.ConnectIP.V.Is4() {
		return failed("PATH_CHECK supports IPv4 only")
	}
	way, err := wayTo(c.ConnectIP.V)
	if err != nil {
		return failed("%v", err)
	}
	s, err := openPath(way, front)
	if err != nil {
		return failed("cannot open a packet socket: %s", words(ctx, err, c))
	}
	defer s.close()
	end := time.Now().Add(c.ConnectTimeout.V)
	// A lost packet is sent again, as TCP would.
	for pause := min(time.Second, c.ConnectTimeout.V); time.Now().Before(end) &&
		ctx.Err() == nil; pause *= 2 {
		if err := s.syn(); err != nil {
			return failed("%s", words(ctx, err, c))
		}
		switch flags, err := s.answer(minTime(end, time.Now().Add(pause))); {
		case err != nil:
			return failed("%s", words(ctx, err, c))
		case flags&tcpRST != 0:
			return failed("%s accepts packets for %s, but no process listens on that address and port",
				c.ConnectIP.V, front)
		case flags != 0:
			return good(fmt.Sprintf("%s answers packets for %s", c.ConnectIP.V, front))
		}
	}
	return failed("%s does not answer packets for the VIP %s; to add the VIP to that server, run "+
		"clusterctl realserver setup there", c.ConnectIP.V, front.Addr())
}

func minTime(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// way is how packets for a neighbour leave this host.
type way struct {
	index int
	from  netip.Addr
	mac   net.HardwareAddr
}

var errRouted = errors.New("is behind a router, so direct routing cannot reach it")

// wayTo asks the kernel for the interface, the source address and the Ethernet address of a
// neighbour.
func wayTo(to netip.Addr) (w way, err error) {
	routes, err := netlink.RouteGet(to.AsSlice())
	if err != nil || len(routes) == 0 {
		return w, fmt.Errorf("no route to %s: %w", to, err)
	}
	r := routes[0]
	if r.Gw != nil {
		return w, fmt.Errorf("%s %w", to, errRouted)
	}
	w.index = r.LinkIndex
	w.from, _ = netip.AddrFromSlice(r.Src.To4())
	for range 50 { // a second
		list, err := netlink.NeighList(r.LinkIndex, unix.AF_INET)
		if err != nil {
			return w, err
		}
		for _, n := range list {
			if n.IP.Equal(to.AsSlice()) && len(n.HardwareAddr) == 6 &&
				n.State&(unix.NUD_FAILED|unix.NUD_INCOMPLETE) == 0 {
				w.mac = n.HardwareAddr
				return w, nil
			}
		}
		// Any packet makes the kernel ask; port 9 is discard.
		if conn, err := net.Dial("udp", netip.AddrPortFrom(to, 9).String()); err == nil {
			_, _ = conn.Write(nil)
			_ = conn.Close()
		}
		time.Sleep(20 * time.Millisecond)
	}
	return w, fmt.Errorf("%s does not answer ARP", to)
}

const (
	tcpSYN = 0x02
	tcpRST = 0x04
)

// pathSocket sends and hears the packets of one attempt.
type pathSocket struct {
	fd    int
	hold  net.Listener // keeps the port from others, and the kernel from using it
	from  netip.AddrPort
	front netip.AddrPort
	to    unix.SockaddrLinklayer
	seq   uint32
}

func openPath(w way, front netip.AddrPort) (*pathSocket, error) {
	hold, err := net.Listen("tcp4", netip.AddrPortFrom(w.from, 0).String())
	if err != nil {
		return nil, err
	}
	s := &pathSocket{hold: hold, from: hold.Addr().(*net.TCPAddr).AddrPort(), front: front,
		seq: uint32(time.Now().UnixNano())}
	s.to = unix.SockaddrLinklayer{Protocol: binary.NativeEndian.Uint16([]byte{unix.ETH_P_IP >> 8,
		unix.ETH_P_IP & 0xff}), Ifindex: w.index, Halen: 6}
	copy(s.to.Addr[:], w.mac)
	if s.fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0); err != nil {
		_ = hold.Close()
		return nil, err
	}
	if err = errors.Join(s.filter(),
		unix.Bind(s.fd, &unix.SockaddrLinklayer{Protocol: s.to.Protocol, Ifindex: w.index})); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

func (s *pathSocket) close() {
	_ = unix.Close(s.fd)
	_ = s.hold.Close()
}

// filter lets the kernel hand over only the answers: a busy director would drown this socket in its
// clients' packets.
func (s *pathSocket) filter() error {
	a := s.front.Addr().As4()
	prog, err := bpf.Assemble([]bpf.Instruction{
		bpf.LoadAbsolute{Off: 9, Size: 1}, bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.IPPROTO_TCP,
			SkipTrue: 7},
		bpf.LoadAbsolute{Off: 12, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: binary.BigEndian.Uint32(a[:]), SkipTrue: 5},
		bpf.LoadMemShift{Off: 0},
		bpf.LoadIndirect{Off: 0, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: uint32(s.front.Port())<<16 | uint32(s.from.Port()),
			SkipTrue: 2},
		bpf.RetConstant{Val: 128}, bpf.RetConstant{Val: 0}, bpf.RetConstant{Val: 0},
	})
	if err != nil {
		return err
	}
	list := make([]unix.SockFilter, len(prog))
	for k, i := range prog {
		list[k] = unix.SockFilter{Code: i.Op, Jt: i.Jt, Jf: i.Jf, K: i.K}
	}
	return unix.SetsockoptSockFprog(s.fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER,
		&unix.SockFprog{Len: uint16(len(list)), Filter: &list[0]})
}

// syn sends the first packet of a connection (RFC 9293 3.1).
func (s *pathSocket) syn() error { return s.send(tcpSYN, s.seq) }

func (s *pathSocket) send(flags byte, seq uint32) error {
	p := make([]byte, 40)
	// version and length, total length, do not fragment, TTL
	p[0], p[3], p[6], p[8], p[9] = 0x45, 40, 0x40, 64, unix.IPPROTO_TCP
	src, dst := s.from.Addr().As4(), s.front.Addr().As4()
	copy(p[12:], src[:])
	copy(p[16:], dst[:])
	binary.BigEndian.PutUint16(p[10:], inetsum.Of(p[:20]))
	t := p[20:]
	binary.BigEndian.PutUint16(t[0:], s.from.Port())
	binary.BigEndian.PutUint16(t[2:], s.front.Port())
	binary.BigEndian.PutUint32(t[4:], seq)
	t[12], t[13] = 5<<4, flags
	binary.BigEndian.PutUint16(t[14:], 1024)
	pseudo := inetsum.Add(uint32(unix.IPPROTO_TCP+len(t)), p[12:20])
	binary.BigEndian.PutUint16(t[16:], inetsum.Finish(inetsum.Add(pseudo, t)))
	return unix.Sendto(s.fd, p, 0, &s.to)
}

// answer waits for the server's first packet and returns its flags, 0 for none. What would become a
// connection is reset at once.
func (s *pathSocket) answer(until time.Time) (byte, error) {
	b := make([]byte, 128)
	for {
		left := time.Until(until)
		if left <= 0 {
			return 0, nil
		}
		tv := unix.NsecToTimeval(int64(max(left, time.Millisecond)))
		if err := unix.SetsockoptTimeval(s.fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &tv); err != nil {
			return 0, err
		}
		n, _, err := unix.Recvfrom(s.fd, b, 0)
		switch {
		case errors.Is(err, unix.EAGAIN), errors.Is(err, unix.EINTR):
			continue
		case err != nil:
			return 0, err
		}
		flags, ok := reply(b[:n], s.seq)
		if !ok {
			continue
		}
		if flags&tcpRST == 0 {
			_ = s.send(tcpRST, s.seq+1)
		}
		return flags, nil
	}
}

// reply returns the flags of a packet if it answers the SYN with this number.
func reply(p []byte, seq uint32) (flags byte, ok bool) {
	if len(p) == 0 {
		return 0, false
	}
	head := int(p[0]&15) * 4
	if len(p) < head+20 || binary.BigEndian.Uint32(p[head+8:]) != seq+1 {
		return 0, false
	}
	return p[head+13], true
}
