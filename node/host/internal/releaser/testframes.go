package releaser

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"quorate/internal/rules/stranded"
	"quorate/node/host/frame"
	"quorate/node/host/internal/neigh"
	"quorate/node/host/internal/nft"
	"quorate/node/host/internal/rawtcp"
)

// A test frame is a TCP reset for the VIP, which no host answers. Its source is an address for benchmarks
// (RFC 2544, RFC 5180), so a filter treats it as it would a client's packet that another director passes
// on.

const discardPort = 9

func testSource(vip netip.Addr) netip.Addr {
	if vip.Is4() {
		return netip.AddrFrom4([4]byte{198, 19, 255, 254})
	}
	return netip.MustParseAddr("2001:2::fffe")
}

// sendTest performs stranded.SendTest. A frame that cannot be sent fails the test, as it should.
func sendTest(a stranded.SendTest) {
	link, err := net.InterfaceByName(a.VIP.Link)
	if err != nil {
		return
	}
	vip := a.VIP.Addr
	packet := rawtcp.Segment(netip.AddrPortFrom(testSource(vip), discardPort),
		netip.AddrPortFrom(vip, discardPort), 0, 0, rawtcp.RST)
	if nft.Routes(vip) {
		routeTest(packet, link.Name, a.Addr)
		return
	}
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return
	}
	defer func() { _ = unix.Close(fd) }()
	header := binary.BigEndian.AppendUint16(slices.Concat(a.To[:], link.HardwareAddr), frame.EtherType(vip))
	_ = neigh.SendFrame(fd, link.Index, append(header, packet...), 0)
}

// routeTest sends an IPv4 packet to a next hop, and through this host's output chains, as its nftables
// rules would.
func routeTest(packet []byte, link string, hop netip.Addr) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.IPPROTO_RAW)
	if err != nil {
		return
	}
	defer func() { _ = unix.Close(fd) }()
	if hop.Is4() && unix.BindToDevice(fd, link) == nil {
		_ = unix.Sendto(fd, packet, 0, &unix.SockaddrInet4{Addr: hop.As4()})
	}
}

// listen performs stranded.Listen. The sockets are open only during a test, because they cost every packet.
func (r *Releaser) listen(a stranded.Listen) {
	r.unlisten()
	ctx, cancel := context.WithCancel(r.ctx)
	r.unlisten = cancel
	for _, v := range a.VIPs {
		capture, err := captureTests(v)
		if r.remarks.failed(listening, err); err != nil {
			continue
		}
		context.AfterFunc(ctx, func() { _ = capture.Close() })
		go r.readTests(capture, v.Addr)
	}
}

func captureTests(v stranded.VIP) (*os.File, error) {
	const offSource4, offSource6End = 14 + 12, 14 + 20
	link, err := net.InterfaceByName(v.Link)
	if err != nil {
		return nil, err
	}
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	source, load := testSource(v.Addr).As16(), bpf.LoadAbsolute{Off: offSource4, Size: 4}
	if v.Addr.Is6() {
		load.Off = offSource6End
	}
	filter := slices.Concat([]bpf.Instruction{load}, rawtcp.Require(bpf.JumpEqual,
		binary.BigEndian.Uint32(source[12:])),
		rawtcp.ForThisHost(), []bpf.Instruction{bpf.RetConstant{Val: testLength}})
	err = errors.Join(frame.Attach(fd, filter),
		unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: frame.Htons(frame.EtherType(v.Addr)), Ifindex: link.Index}))
	if err != nil {
		_ = unix.Close(fd)
		return nil, err
	}
	return os.NewFile(uintptr(fd), "test frames"), nil
}

const etherLength, testLength = 14, 14 + rawtcp.IPv6Len + rawtcp.TCPLen

func (r *Releaser) readTests(capture *os.File, vip netip.Addr) {
	var buf [testLength]byte
	for {
		n, err := capture.Read(buf[:])
		if err != nil {
			return
		}
		from, to, _ := rawtcp.Split(buf[min(etherLength, n):n])
		if from == testSource(vip) && to == vip {
			r.post(stranded.TestArrived{VIP: vip, From: stranded.MAC(buf[offSource:])})
		}
	}
}
