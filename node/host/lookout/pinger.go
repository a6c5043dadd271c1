package lookout

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"net/netip"
	"os"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"quorate/internal/base/inetsum"
	"quorate/internal/base/nowait"
	"quorate/node/host/frame"
)

// pinger is a raw ICMP socket. The Driver keeps it out of Go's poller, so a reply wakes nobody.
type pinger struct {
	fd      int
	ipv6    bool
	id, seq uint16
}

// ICMP types of RFC 792 and RFC 4443.
const (
	echoRequest4, echoReply4 = 8, 0
	echoRequest6, echoReply6 = 128, 129
)

// maxReplies bounds the work for one Tick.
const maxReplies = 256

// openPinger opens one. Without dev the routing table chooses the interface.
func openPinger(dev string, ipv6 bool) (*pinger, error) {
	p := &pinger{ipv6: ipv6, id: uint16(1 + rand.N(0xffff)), seq: uint16(rand.N(1 << 16))}
	// An IPv4 raw socket sees the IP header, an IPv6 one does not.
	family, protocol, reply := unix.AF_INET, unix.IPPROTO_ICMP, uint32(echoReply4)
	var header bpf.Instruction = bpf.LoadMemShift{}
	if ipv6 {
		family, protocol, reply = unix.AF_INET6, unix.IPPROTO_ICMPV6, echoReply6
		header = bpf.LoadConstant{Dst: bpf.RegX}
	}
	var err error
	if p.fd, err = unix.Socket(family, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, protocol); err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	err = errors.Join(os.NewSyscallError("bind to device", unix.BindToDevice(p.fd, dev)),
		frame.Attach(p.fd, []bpf.Instruction{
			header,
			bpf.LoadIndirect{Off: 0, Size: 1},
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: reply, SkipFalse: 3},
			bpf.LoadIndirect{Off: 4, Size: 2},
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(p.id), SkipFalse: 1},
			bpf.RetConstant{Val: 1 << 16},
			bpf.RetConstant{},
		}))
	if err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

func (p *pinger) send(to netip.Addr, ifindex, flags int) error {
	p.seq++
	var b [8]byte
	binary.BigEndian.PutUint16(b[4:], p.id)
	binary.BigEndian.PutUint16(b[6:], p.seq)
	if p.ipv6 {
		b[0] = echoRequest6 // the kernel adds the checksum
		return nowait.SendIP(p.fd, b[:], nil, to, ifindex, flags)
	}
	b[0] = echoRequest4
	binary.BigEndian.PutUint16(b[2:], inetsum.Of(b[:]))
	return nowait.SendIP(p.fd, b[:], nil, to, 0, flags)
}

// receive passes on the sender of each reply that has arrived.
func (p *pinger) receive(each func(netip.Addr)) {
	for range maxReplies {
		from, _, ok := p.next()
		if !ok {
			return
		}
		each(from)
	}
}

// next takes one reply, if there is any.
func (p *pinger) next() (from netip.Addr, seq uint16, ok bool) {
	var buf [60 + 8]byte // the longest IPv4 header, and that of ICMP
	_, from, err := nowait.ReceiveFrom(p.fd, buf[:])
	icmp := buf[:]
	if !p.ipv6 {
		icmp = buf[buf[0]&15*4:]
	}
	return from, binary.BigEndian.Uint16(icmp[6:]), err == nil
}

func (p *pinger) close() { _ = unix.Close(p.fd) }
