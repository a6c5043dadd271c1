package synprobe

import (
	"encoding/binary"
	"errors"
	"io"
	"net/netip"
	"os"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"quorate/node/host/frame"
)

// maxSYNs is how many handshakes a Watch follows.
const maxSYNs, headersLen = 4096, 96

// Watch looks for a real client. It reads only the client's side of a handshake, so it works for every forwarding method.
type Watch struct {
	Six  bool
	Port uint16 // 0: any
	For  time.Duration
	// Serves selects the addresses on this host, and Counts the clients. Counts may be nil.
	Serves, Counts func(netip.Addr) bool
}

// Connects reports whether a client completes a handshake in time. It sends nothing.
func (w Watch) Connects() (bool, error) {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return false, err
	}
	sock := os.NewFile(uintptr(fd), "handshakes")
	defer func() { _ = sock.Close() }()
	proto, header := uint16(unix.ETH_P_IP), bpf.Instruction(bpf.LoadMemShift{})
	if w.Six {
		proto, header = unix.ETH_P_IPV6, bpf.LoadConstant{Dst: bpf.RegX, Val: ipv6Len}
	}
	toPort := forThisHost()
	if w.Port != 0 {
		toPort = append(toPort, header, bpf.LoadIndirect{Off: 2, Size: 2},
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(w.Port), SkipTrue: 1}, bpf.RetConstant{})
	}
	toPort = append(toPort, bpf.RetConstant{Val: headersLen})
	if err := errors.Join(frame.Attach(fd, toPort), unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: frame.Htons(proto)}),
		sock.SetReadDeadline(time.Now().Add(w.For))); err != nil {
		return false, err
	}
	return w.findHandshake(sock), nil
}

// findHandshake reads until a SYN is followed by its sender's acknowledgement. A probe ends with FIN and RST instead.
func (w Watch) findHandshake(sock io.Reader) bool {
	be, next := binary.BigEndian, map[netip.AddrPort]uint32{}
	for buf := make([]byte, headersLen); ; {
		n, err := sock.Read(buf)
		if err != nil {
			return false
		}
		from, to, tcp := splitSegment(buf[:n])
		if tcp == nil || !w.Serves(to) {
			continue
		}
		client, seq := netip.AddrPortFrom(from, be.Uint16(tcp)), be.Uint32(tcp[4:])
		switch flags := tcp[13] & (flagFIN | flagSYN | flagRST | flagACK); {
		case flags == flagSYN && len(next) < maxSYNs:
			next[client] = seq + 1
		case flags == flagACK:
			if want, began := next[client]; began && seq == want {
				if delete(next, client); w.Counts == nil || w.Counts(from) {
					return true
				}
			}
		}
	}
}
