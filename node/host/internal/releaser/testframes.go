package releaser

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"quorate/internal/rules/stranded"
	"quorate/node/host/frame"
	"quorate/node/host/internal/conntable"
	"quorate/node/host/internal/nft"
	"quorate/node/host/internal/rawtcp"
)

// A test frame is a SYN like the owner's stranded.Sample, and a reset follows it. Without a Sample it is only a
// reset, which no host answers. Its source is then an address for benchmarks (RFC 2544, RFC 5180), so a switch
// treats it as it would a client's packet that another director passes on.

// replyWait lets the reply leave before the reset ends the handshake.
const replyWait = 50 * time.Millisecond

func testSource(vip netip.Addr) netip.Addr {
	if vip.Is4() {
		return netip.AddrFrom4([4]byte{198, 19, 255, 254})
	}
	return netip.MustParseAddr("2001:2::fffe")
}

// sendTest performs stranded.SendTest. A frame that cannot be sent fails the test, as it should.
func sendTest(a stranded.SendTest) {
	vip, seq, port := a.VIP.Addr, rand.Uint32(), stranded.FirstTestPort+rand.N[uint16](stranded.TestPorts)
	from := netip.AddrPortFrom(cmp.Or(a.Like.Client, testSource(vip)), port)
	to := netip.AddrPortFrom(vip, cmp.Or(a.Like.Port, port))
	if a.Like.Client.IsValid() {
		sendTo(a, rawtcp.Segment(from, to, seq, 0, rawtcp.SYN))
		time.Sleep(replyWait)
	}
	sendTo(a, rawtcp.Segment(from, to, seq+1, 0, rawtcp.RST))
}

// sendTo sends a packet as this host's nftables rules would: in a frame, or to a next hop.
func sendTo(a stranded.SendTest, packet []byte) {
	link, err := net.InterfaceByName(a.VIP.Link)
	if err != nil {
		return
	}
	family, kind, protocol := unix.AF_PACKET, unix.SOCK_DGRAM, 0
	var hop unix.Sockaddr = &unix.SockaddrLinklayer{Protocol: frame.Htons(frame.EtherType(a.VIP.Addr)),
		Ifindex: link.Index, Halen: 6, Addr: [8]byte(append(a.To[:], 0, 0))}
	if nft.Routes(a.VIP.Addr) {
		if !a.Addr.Is4() {
			return
		}
		family, kind, protocol = unix.AF_INET, unix.SOCK_RAW, unix.IPPROTO_RAW
		hop = &unix.SockaddrInet4{Addr: a.Addr.As4()}
	}
	fd, err := unix.Socket(family, kind|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, protocol)
	if err == nil {
		_ = unix.BindToDevice(fd, link.Name)
		_ = unix.Sendto(fd, packet, 0, hop)
		go func() { _ = unix.Close(fd) }() // that takes an RCU grace period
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
		go r.readTests(capture, v.Addr, conntable.Targets{Shared: r.shared})
	}
}

// captureTests receives the segments from and to the test ports on all interfaces, in both directions.
func captureTests(v stranded.VIP) (*os.File, error) {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	block := bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: 1<<16 - stranded.TestPorts}
	filter := slices.Concat(rawtcp.OnlyTCP(v.Addr.Is6()), []bpf.Instruction{bpf.LoadIndirect{Size: 2}, block,
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: stranded.FirstTestPort, SkipTrue: 4}, bpf.LoadIndirect{Off: 2, Size: 2},
		block}, rawtcp.Require(bpf.JumpEqual, stranded.FirstTestPort),
		[]bpf.Instruction{bpf.RetConstant{Val: testLength}})
	err = errors.Join(frame.Attach(fd, filter),
		unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: frame.Htons(unix.ETH_P_ALL)}))
	if err != nil {
		_ = unix.Close(fd)
		return nil, err
	}
	return os.NewFile(uintptr(fd), "test frames"), nil
}

const testLength = rawtcp.IPv6Len + rawtcp.TCPLen

// readTests reports the reply to a SYN, or the lack of one. A frame from a client on this host or in its containers cannot get
// one, so its arrival is enough.
func (r *Releaser) readTests(capture *os.File, vip netip.Addr, targets conntable.Targets) {
	raw, err := capture.SyscallConn()
	if err != nil {
		return
	}
	var buf [testLength]byte
	senders := map[uint32]stranded.MAC{}        // by the number that the reply acknowledges
	_ = raw.Read(func(fd uintptr) (done bool) { // it ends when the socket is closed
		for {
			n, source, err := unix.Recvfrom(int(fd), buf[:], 0)
			link, isFrame := source.(*unix.SockaddrLinklayer)
			if err != nil || !isFrame {
				return false
			}
			from, to, tcp := rawtcp.Split(buf[:n])
			if tcp == nil {
				continue
			}
			seq, ack, mac := binary.BigEndian.Uint32(tcp[4:]), binary.BigEndian.Uint32(tcp[8:]), stranded.MAC(link.Addr[:])
			sender, isReply := senders[ack]
			switch {
			case isReply && from == vip && link.Pkttype == unix.PACKET_OUTGOING:
				delete(senders, ack)
				r.post(stranded.TestArrived{VIP: vip, From: sender})
			case to != vip || link.Pkttype != unix.PACKET_HOST:
			case from == testSource(vip) || targets.IsHere(from):
				r.post(stranded.TestArrived{VIP: vip, From: mac, SwitchOnly: from == testSource(vip)})
			case tcp[13] == rawtcp.SYN:
				senders[seq+1] = mac
			case senders[seq] == mac:
				r.post(stranded.TestArrived{VIP: vip, From: mac, Unanswered: true})
			}
		}
	})
}
