package synprobe

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/netip"
	"os"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"quorate/internal/rules/pathcheck"
	"quorate/node/host/frame"
	"quorate/node/host/internal/neighbour"
	"quorate/node/host/internal/rawtcp"
)

const (
	replyTimeout = time.Second
	// resolveTimeout includes the kernel's second request.
	resolveTimeout = 1300 * time.Millisecond
)

// ErrNoTarget means that there is nothing to probe, for a reason that the status reports anyway: the interface is
// down, or this host has the VIP.
var ErrNoTarget = errors.New("no other host can have the VIP")

var errUnresolved = errors.New("no host answers for the VIP")

// Run sends a probe on the named interface. With an error, the result counts nothing as sent.
func Run(dev string, p pathcheck.Probe) (pathcheck.Result, error) {
	r, seq, vip := pathcheck.Result{Target: p.Target}, rand.Uint32(), p.Target.Addr()
	link, err := netlink.LinkByName(dev)
	if err != nil || link.Attrs().RawFlags&(unix.IFF_RUNNING|unix.IFF_NOARP) != unix.IFF_RUNNING {
		return r, errors.Join(ErrNoTarget, err)
	}
	source, owner, err := locate(link.Attrs().Index, vip)
	if errors.Is(err, errUnresolved) {
		r.Sent, r.Unresolved = p.Count, true
		return r, nil
	}
	if err != nil {
		return r, err
	}
	// Replies of DR servers can arrive on any interface, so the socket that reads them is bound to none.
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return r, err
	}
	sock := os.NewFile(uintptr(fd), "probe")
	defer func() { _ = sock.Close() }()
	if err := errors.Join(frame.Attach(fd, append(rawtcp.ForThisHost(), replyFilter(vip.Is6(), seq)...)),
		unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: owner.Protocol})); err != nil {
		return r, err
	}
	waiting := map[uint16]bool{}
	for range p.Count {
		port, release, err := reservePort(vip.Is6())
		if err != nil {
			return r, err
		}
		from := netip.AddrPortFrom(source, port)
		defer func() {
			// IPVS ignores a reset in SYN_RECV, and would count the probe as an active connection for a
			// minute. After a FIN it accepts the reset. The FIN acknowledges nothing that the server sent.
			_ = unix.Sendto(fd, rawtcp.Segment(from, p.Target, seq+1, 0, rawtcp.FIN|rawtcp.ACK), 0, owner)
			_ = unix.Sendto(fd, rawtcp.Segment(from, p.Target, seq+1, 0, rawtcp.RST), 0, owner)
			release()
		}()
		if err := unix.Sendto(fd, rawtcp.Segment(from, p.Target, seq, 0, rawtcp.SYN), 0, owner); err != nil {
			return r, err
		}
		waiting[port] = true
	}
	if err := sock.SetReadDeadline(time.Now().Add(replyTimeout)); err != nil {
		return r, err
	}
	r.Sent, r.Owner = p.Count, [6]byte(owner.Addr[:6])
	replies := collect(sock, seq, waiting)
	r.Accepted, r.Refused, r.Returned = replies[accepted], replies[refused], replies[returned]
	return r, nil
}

// collect counts the replies to the waiting ports, until all have one or reading times out.
func collect(sock io.Reader, seq uint32, waiting map[uint16]bool) map[reply]int {
	replies := map[reply]int{}
	for buf := make([]byte, 128); len(waiting) > 0; {
		n, err := sock.Read(buf)
		if err != nil {
			break
		}
		if port, kind := parseReply(buf[:n], seq); kind != noReply && waiting[port] {
			delete(waiting, port)
			replies[kind]++
		}
	}
	return replies
}

// reservePort binds a TCP port, so that no other connection of this host uses it.
func reservePort(six bool) (port uint16, release func(), err error) {
	family, addr := unix.AF_INET, unix.Sockaddr(&unix.SockaddrInet4{})
	if six {
		family, addr = unix.AF_INET6, &unix.SockaddrInet6{}
	}
	fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, nil, err
	}
	release = func() { _ = unix.Close(fd) }
	if err = unix.Bind(fd, addr); err == nil {
		addr, err = unix.Getsockname(fd)
	}
	if err != nil {
		release()
		return 0, nil, err
	}
	switch a := addr.(type) {
	case *unix.SockaddrInet4:
		port = uint16(a.Port)
	case *unix.SockaddrInet6:
		port = uint16(a.Port)
	}
	return port, release, nil
}

// locate returns this host's source address for a VIP, and the link-layer address of the VIP or of the
// gateway that leads to it. A VIP on the link must answer again, because the cache can outlast its owner.
func locate(index int, vip netip.Addr) (source netip.Addr, owner *unix.SockaddrLinklayer, err error) {
	routes, err := netlink.RouteGetWithOptions(vip.AsSlice(), &netlink.RouteGetOptions{OifIndex: index})
	if err != nil {
		return source, nil, err
	}
	switch {
	case len(routes) == 0 || routes[0].Type == unix.RTN_LOCAL:
		return source, nil, ErrNoTarget
	case routes[0].Src == nil:
		return source, nil, errors.New("this host has no source address for reaching the VIP")
	}
	hop, unresolved := vip, errUnresolved
	if via, is := netip.AddrFromSlice(routes[0].Gw); is {
		hop, unresolved = via.Unmap(), fmt.Errorf("the MAC address of the gateway %v cannot be resolved", via.Unmap())
	}
	source, _ = netip.AddrFromSlice(routes[0].Src)
	entry, err := neighbour.Ask(index, hop, resolveTimeout)
	if err != nil {
		return source, nil, err
	}
	cachedGateway := hop != vip && entry.MAC != [6]byte{}
	if entry.Absent && !cachedGateway {
		return source, nil, unresolved
	}
	owner = &unix.SockaddrLinklayer{Protocol: frame.Htons(unix.ETH_P_IP), Ifindex: index, Halen: 6}
	if vip.Is6() {
		owner.Protocol = frame.Htons(unix.ETH_P_IPV6)
	}
	copy(owner.Addr[:], entry.MAC[:])
	return source.Unmap(), owner, nil
}
