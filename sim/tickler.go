package sim

import (
	"net/netip"
	"slices"

	"quorate/internal/rules/stranded"
	"quorate/sim/internal/kernel"
	"quorate/sim/wire"
)

// capture passes on the segments for the local service.
func (r *releaser) capture(f *wire.Frame) {
	if r == nil {
		return
	}
	if t, _, err := wire.ParseTCP(f.IP.Src, f.IP.Dst, f.Payload); err == nil && t.Dst == kernel.LocalPort {
		c := stranded.ConnOf(netip.AddrPortFrom(f.IP.Dst, t.Dst), netip.AddrPortFrom(f.IP.Src, t.Src))
		r.post(0, stranded.Answers{{Conn: c, Ends: t.Flags&(wire.RST|wire.SYN) != 0, Expects: t.Ack}})
	}
}

func (r *releaser) tickle(t stranded.Tickle) {
	for _, c := range slices.Concat(t.Narrow, t.Broad) {
		r.send(c, wire.SYN|wire.ACK)
	}
}

func (r *releaser) reset(a stranded.Reset) {
	for _, answer := range a.Answers {
		r.send(answer.Conn, wire.RST)
	}
}

func (r *releaser) send(c stranded.Conn, flags uint8) {
	s := kernel.Socket{Local: c.Service(), Remote: c.Client()}
	r.d.w.judgeTickle(r.d, s)
	r.d.k.SendSegment(s, flags)
}
