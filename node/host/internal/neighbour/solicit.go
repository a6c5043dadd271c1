package neighbour

import (
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/mdlayher/arp"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"quorate/internal/base/inetsum"
	"quorate/node/host/frame"
	"quorate/node/host/internal/neigh"
)

// Offsets in an Ethernet frame with a message of neighbour discovery.
const (
	etherLen                              = 14
	offLength, offSource                  = etherLen + 4, etherLen + 8
	offNextHeader, offType, offTarget     = etherLen + 6, etherLen + 40, etherLen + 48
	neighbourAdvertisement, largestAnswer = 136, 128
)

// Question is a series of ARP requests or neighbour solicitations. They bypass the kernel's neighbour table.
type Question struct {
	Link     *net.Interface
	From, To netip.Addr
	MACs     [][6]byte // the destination of each request; zero for all hosts
	Size     int       // pads each request to that of an IP packet, unless it is 0
	// The requests are Every apart. Timeout counts from the last.
	Every, Timeout time.Duration
	Ignores        func(net.HardwareAddr) bool // may be nil
}

// Solicit returns the senders of the replies, at most one for each request.
func Solicit(q Question) (senders []net.HardwareAddr, err error) {
	fd, err := listen(q.Link.Index, q.To.Is6())
	if err != nil {
		return nil, err
	}
	defer func() { go func() { _ = unix.Close(fd) }() }() // closing waits for an RCU grace period
	for k, mac := range q.MACs {
		if err := q.send(fd, mac); err != nil {
			return nil, err
		}
		wait := q.Every
		if k == len(q.MACs)-1 {
			wait = q.Timeout
		}
		for end := time.Now().Add(wait); len(senders) < len(q.MACs); {
			sender, heard := q.receive(fd, end)
			if !heard {
				break
			}
			senders = append(senders, sender)
		}
	}
	return senders, nil
}

func listen(link int, six bool) (fd int, err error) {
	fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return 0, os.NewSyscallError("socket", err)
	}
	proto := uint16(unix.ETH_P_ARP)
	if six {
		proto = unix.ETH_P_IPV6
		err = frame.Attach(fd, []bpf.Instruction{
			bpf.LoadAbsolute{Off: offNextHeader, Size: 1},
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: neigh.ProtocolICMPv6, SkipFalse: 3},
			bpf.LoadAbsolute{Off: offType, Size: 1},
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: neighbourAdvertisement, SkipFalse: 1},
			bpf.RetConstant{Val: largestAnswer}, bpf.RetConstant{}})
	}
	err = errors.Join(err, unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: frame.Htons(proto), Ifindex: link}))
	if err != nil {
		_ = unix.Close(fd)
	}
	return fd, err
}

func (q Question) send(fd int, to [6]byte) error {
	build := neigh.RequestAt
	if q.To.Is6() {
		build = neigh.SolicitationAt
	}
	request, err := build(to, q.Link.HardwareAddr, q.From, q.To)
	if err != nil {
		return err
	}
	if err := neigh.SendFrame(fd, q.Link.Index, q.pad(request), 0); !errors.Is(err, unix.ENOBUFS) {
		return err
	}
	return nil // the interface has dropped it
}

// pad lengthens a request. Receivers ignore the end of a frame, but a bridge with netfilter removes it from an IPv6
// packet. So a solicitation gets experimental options (RFC 4727), which they ignore too (RFC 4861 4.3).
func (q Question) pad(request []byte) []byte {
	const unit, experimental, longest = 8, 253, 255
	missing := func() int { return max(0, etherLen+q.Size-len(request)) }
	if q.To.Is6() && missing() >= unit {
		for missing() >= unit {
			option := make([]byte, min(missing()/unit, longest)*unit)
			option[0], option[1] = experimental, byte(len(option)/unit)
			request = append(request, option...)
		}
		be, body := binary.BigEndian, request[offType:]
		be.PutUint16(request[offLength:], uint16(len(body)))
		be.PutUint16(body[2:], 0)
		pseudo := be.AppendUint32(slices.Clone(request[offSource:offType]), uint32(len(body)))
		be.PutUint16(body[2:], inetsum.Of(slices.Concat(be.AppendUint32(pseudo, neigh.ProtocolICMPv6), body)))
	}
	return append(request, make([]byte, missing())...)
}

// receive returns the next reply. It also finds one that has arrived while this process was stalled.
func (q Question) receive(fd int, end time.Time) (sender net.HardwareAddr, heard bool) {
	const overtime = 100 * time.Millisecond // limits the reading of a flood
	buf := make([]byte, largestAnswer)
	for late := time.Now().Add(time.Until(end) + overtime); ; {
		n, err := unix.Read(fd, buf)
		if err == nil && q.isReply(buf[:n]) {
			return slices.Clone(buf[6:12]), true
		}
		if err != nil && time.Now().After(end) || err == nil && time.Now().After(late) {
			return nil, false
		}
		if err != nil {
			timeout := unix.NsecToTimespec(int64(max(time.Until(end), 0)))
			_, _ = unix.Ppoll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, &timeout, nil) // the loop goes on
			late = time.Now().Add(max(time.Until(end), 0) + overtime)
		}
	}
}

func (q Question) isReply(b []byte) bool {
	if len(b) < etherLen || q.Ignores != nil && q.Ignores(b[6:12]) {
		return false
	}
	if q.To.Is6() {
		return len(b) >= offTarget+16 && netip.AddrFrom16([16]byte(b[offTarget:])) == q.To
	}
	var p arp.Packet
	return p.UnmarshalBinary(b[etherLen:]) == nil && p.Operation == arp.OperationReply && p.SenderIP == q.To
}
