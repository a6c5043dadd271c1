package frame

import (
	"net/netip"

	"quorate/internal/nowait"
)

// SendNow sends a packet on a raw IP socket.
//
// Deprecated: it is nowait.SendIP.
func SendNow(fd int, payload, oob []byte, to netip.Addr, ifindex, flags int) error {
	return nowait.SendIP(fd, payload, oob, to, ifindex, flags)
}

// ReceiveNow reads one packet.
//
// Deprecated: it is nowait.ReceiveFrom.
func ReceiveNow(fd int, buf []byte) (n int, from netip.Addr, err error) {
	return nowait.ReceiveFrom(fd, buf)
}
