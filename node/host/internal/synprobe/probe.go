package synprobe

import (
	"errors"
	"io"
	"math/rand/v2"
	"net/netip"
	"os"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"quorate/node/host/frame"
	"quorate/node/internal/pathcheck"
)

const (
	replyTimeout   = time.Second
	resolveTimeout = 300 * time.Millisecond
)

// Run sends a probe on the named interface. With an error, the result counts nothing as sent.
func Run(dev string, p pathcheck.Probe) (pathcheck.Result, error) {
	r, seq, vip := pathcheck.Result{Target: p.Target}, rand.Uint32(), p.Target.Addr()
	link, err := netlink.LinkByName(dev)
	if err != nil {
		return r, err
	}
	source, owner, err := locate(link.Attrs().Index, vip)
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
	if err := errors.Join(frame.Attach(fd, append(forThisHost(), replyFilter(vip.Is6(), seq)...)),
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
			_ = unix.Sendto(fd, segment(from, p.Target, seq+1, flagFIN|flagACK), 0, owner)
			_ = unix.Sendto(fd, segment(from, p.Target, seq+1, flagRST), 0, owner)
			release()
		}()
		if err := unix.Sendto(fd, segment(from, p.Target, seq, flagSYN), 0, owner); err != nil {
			return r, err
		}
		waiting[port] = true
	}
	if err := sock.SetReadDeadline(time.Now().Add(replyTimeout)); err != nil {
		return r, err
	}
	r.Sent, r.Owner = p.Count, [6]byte(owner.Addr[:6])
	r.Accepted, r.Refused = collect(sock, seq, waiting)
	return r, nil
}

// collect counts the replies to the waiting ports, until all have one or reading times out.
func collect(sock io.Reader, seq uint32, waiting map[uint16]bool) (accepted, refused int) {
	for buf := make([]byte, 128); len(waiting) > 0; {
		n, err := sock.Read(buf)
		if err != nil {
			break
		}
		if port, yes, ok := parseReply(buf[:n], seq); ok && waiting[port] {
			if delete(waiting, port); yes {
				accepted++
			} else {
				refused++
			}
		}
	}
	return accepted, refused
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

// locate returns this host's source address for a VIP, and the link-layer address of the VIP. It uses the
// kernel's neighbour cache, which follows announcements as a client's does.
func locate(index int, vip netip.Addr) (source netip.Addr, owner *unix.SockaddrLinklayer, err error) {
	routes, err := netlink.RouteGetWithOptions(vip.AsSlice(), &netlink.RouteGetOptions{OifIndex: index})
	if err != nil {
		return source, nil, err
	}
	if len(routes) == 0 || routes[0].Type == unix.RTN_LOCAL || routes[0].Src == nil {
		return source, nil, errors.New("this host either holds the VIP itself or has no source address " +
			"for reaching it")
	}
	source, _ = netip.AddrFromSlice(routes[0].Src)
	family, proto := unix.AF_INET, uint16(unix.ETH_P_IP)
	if vip.Is6() {
		family, proto = unix.AF_INET6, unix.ETH_P_IPV6
	}
	// NTF_USE starts address resolution, or revalidates a stale entry.
	if err := netlink.NeighSet(&netlink.Neigh{LinkIndex: index, Family: family, IP: vip.AsSlice(),
		Flags: unix.NTF_USE}); err != nil {
		return source, nil, err
	}
	for end := time.Now().Add(resolveTimeout); time.Now().Before(end); time.Sleep(resolveTimeout / 3) {
		list, _ := netlink.NeighList(index, family) // an interrupted dump is retried
		for _, n := range list {
			if n.IP.Equal(vip.AsSlice()) && len(n.HardwareAddr) == 6 {
				owner = &unix.SockaddrLinklayer{Protocol: frame.Htons(proto), Ifindex: index, Halen: 6}
				copy(owner.Addr[:], n.HardwareAddr)
				return source.Unmap(), owner, nil
			}
		}
	}
	return source, nil, errors.New("no host answers for the VIP")
}
