package synprobe

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"quorate/internal/rules/clients"
	"quorate/internal/rules/pathcheck"
	"quorate/node/host/clock"
	"quorate/node/host/frame"
	"quorate/node/host/internal/rawtcp"
)

const (
	maxHeaders = 60 + 60 // of IP and TCP, with options
	// readEvery batches the reads, so that a busy owner does not wake for each packet.
	readEvery = 50 * time.Millisecond
	// bufferSize holds a window's worth of packets that are charged with a full frame each.
	bufferSize = 2 << 20
)

// Watch captures the headers of the TCP segments towards some VIPs. It sends nothing, and the kernel copies no
// payload. The window ends early, and is incomplete, once it has clients.MaxSegments.
func Watch(w pathcheck.Watch) (clients.Window, error) {
	split, _ := slices.BinarySearchFunc(w.VIPs, netip.IPv6Unspecified(), netip.Addr.Compare)
	var (
		parts [2]clients.Window
		errs  [2]error
		wg    sync.WaitGroup
	)
	all := clients.Window{Began: clock.Instant()}
	for k, vips := range [][]netip.Addr{w.VIPs[:split], w.VIPs[split:]} {
		if len(vips) > 0 {
			wg.Go(func() { parts[k], errs[k] = capture(vips, w) })
		}
	}
	wg.Wait()
	all.Segments, all.Ended = slices.Concat(parts[0].Segments, parts[1].Segments), max(parts[0].Ended, parts[1].Ended)
	all.Incomplete = parts[0].Incomplete || parts[1].Incomplete
	err := errors.Join(errs[:]...)
	if err == nil && len(all.Segments) > 0 {
		all.Networks, err = networks(w.VIPs)
	}
	if err != nil {
		return clients.Window{Began: all.Began, Ended: clock.Instant(), Incomplete: true}, err
	}
	return all, nil
}

// networks takes a bridge whose subnet has no VIP for that of the host's containers.
func networks(vips []netip.Addr) (n clients.Networks, err error) {
	addrs, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	if errors.Is(err, netlink.ErrDumpInterrupted) { // it has most entries
		err = nil
	}
	bridges := map[int]bool{}
	for _, a := range addrs {
		p, _ := netip.ParsePrefix(a.IPNet.String())
		n.Own = append(n.Own, netip.PrefixFrom(p.Addr(), p.Addr().BitLen()))
		if p = p.Masked(); p.IsSingleIP() || slices.Contains(n.Links, p) {
			continue
		}
		if _, known := bridges[a.LinkIndex]; !known {
			link, err := netlink.LinkByIndex(a.LinkIndex)
			bridges[a.LinkIndex] = err == nil && link.Type() == "bridge"
		}
		if n.Links = append(n.Links, p); bridges[a.LinkIndex] && !slices.ContainsFunc(vips, p.Contains) {
			n.Own = append(n.Own, p)
		}
	}
	return n, err
}

// capture watches the VIPs of one family. They are sorted.
func capture(vips []netip.Addr, w pathcheck.Watch) (win clients.Window, err error) {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return win, os.NewSyscallError("socket", err)
	}
	// Closing waits for an RCU grace period, which must not come between two windows.
	defer func() { go func() { _ = unix.Close(fd) }() }()
	if unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, bufferSize) != nil {
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, bufferSize) // drops are counted below
	}
	err = errors.Join(frame.Attach(fd, clientFilter(vips, w.Thin)),
		unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: frame.Htons(frame.EtherType(vips[0]))}))
	if err != nil {
		return win, err
	}
	end, read := clock.Instant()+w.For, 0
	for win.Ended < end && !win.Incomplete {
		waited := awaitPacket(fd, end)
		win.Ended = clock.Instant()
		read += readSegments(fd, vips, &win, clients.MaxSegments-read)
		stats, err := unix.GetsockoptTpacketStats(fd, unix.SOL_PACKET, unix.PACKET_STATISTICS)
		win.Incomplete = err != nil || stats.Drops > 0 || read == clients.MaxSegments
		if waited && !win.Incomplete {
			time.Sleep(min(readEvery, end-win.Ended))
		}
	}
	return win, nil
}

// awaitPacket reports whether a packet has come before an instant.
func awaitPacket(fd int, until time.Duration) bool {
	timeout := unix.NsecToTimespec(int64(max(until-clock.Instant(), 0)))
	n, _ := unix.Ppoll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, &timeout, nil) // the caller tries again
	return n > 0
}

// readSegments reads up to limit packets that are waiting, and returns their number.
func readSegments(fd int, vips []netip.Addr, win *clients.Window, limit int) (read int) {
	var buf [maxHeaders]byte
	for ; read < limit; read++ {
		n, err := unix.Read(fd, buf[:])
		if err != nil {
			break
		}
		s, valid := parseSegment(buf[:n])
		if _, toVIP := slices.BinarySearchFunc(vips, s.Service.Addr(), netip.Addr.Compare); valid && toVIP {
			s.At = win.Ended
			win.Segments = append(win.Segments, s)
		}
	}
	return read
}

// clientFilter passes the IP and TCP headers of one in 2^thin connections to some VIPs.
func clientFilter(vips []netip.Addr, thin uint8) []bpf.Instruction {
	const goldenRatio = 0x9e3779b1
	prog := rawtcp.OnlyTCP(vips[0].Is6())
	if thin > 0 { // by a hash of the client's port
		prog = append(prog, bpf.LoadIndirect{Off: 0, Size: 2}, bpf.ALUOpConstant{Op: bpf.ALUOpMul, Val: goldenRatio})
		prog = append(prog, rawtcp.Require(bpf.JumpLessThan, 1<<(32-thin))...)
	}
	return slices.Concat(prog, rawtcp.OnlyTo(vips), rawtcp.ForThisHost(), []bpf.Instruction{bpf.LoadIndirect{Off: 12, Size: 1},
		bpf.ALUOpConstant{Op: bpf.ALUOpShiftRight, Val: 4}, bpf.ALUOpConstant{Op: bpf.ALUOpShiftLeft, Val: 2},
		bpf.ALUOpX{Op: bpf.ALUOpAdd}, bpf.RetA{}})
}

// parseSegment reads the headers of a client's packet. The SYN of a probe is not valid.
func parseSegment(b []byte) (s clients.Segment, valid bool) {
	be := binary.BigEndian
	from, to, tcp := rawtcp.Split(b)
	if tcp == nil {
		return s, false
	}
	headerLen, total := int(tcp[12]>>4)*4, int(be.Uint16(b[2:]))
	if to.Is6() {
		total = rawtcp.IPv6Len + int(be.Uint16(b[4:]))
	}
	if headerLen < rawtcp.TCPLen || headerLen > len(tcp) || isProbe(tcp[:headerLen]) {
		return s, false
	}
	s = clients.Segment{Client: netip.AddrPortFrom(from, be.Uint16(tcp)), Service: netip.AddrPortFrom(to, be.Uint16(tcp[2:])),
		Seq: be.Uint32(tcp[4:]), Ack: be.Uint32(tcp[8:]), Flags: clients.Flags(tcp[13]),
		Len: uint16(max(total-(len(b)-len(tcp))-headerLen, 0))}
	s.Hole = hasHole(tcp[rawtcp.TCPLen:headerLen], s.Ack)
	return s, true
}

// hasHole reports whether the first SACK block lies beyond the acknowledgement (RFC 2018). One below it reports a
// duplicate (RFC 2883).
func hasHole(options []byte, ack uint32) bool {
	const end, nop, sack, sackLen = 0, 1, 5, 10
	for len(options) > 1 && options[0] != end {
		size := int(options[1])
		switch {
		case options[0] == nop:
			size = 1
		case size < 2 || size > len(options):
			return false
		case options[0] == sack:
			return size >= sackLen && int32(binary.BigEndian.Uint32(options[2:])-ack) > 0
		}
		options = options[size:]
	}
	return false
}
