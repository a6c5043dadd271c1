package sim

import (
	"net/netip"
	"slices"

	"quorate/internal/rules/stranded"
	"quorate/sim/internal/kernel"
	"quorate/sim/wire"
)

// capture passes on the segments for the local service. The simulated TCP has no true numbers, so every
// segment gets those that fit every probe.
func (r *releaser) capture(f *wire.Frame) {
	if r == nil {
		return
	}
	t, _, err := wire.ParseTCP(f.IP.Src, f.IP.Dst, f.Payload)
	if err != nil || t.Dst != kernel.LocalPort {
		return
	}
	kind := stranded.Holds
	if t.Flags&wire.RST != 0 {
		kind = stranded.Refuses
	} else if t.Flags&wire.SYN != 0 {
		kind = stranded.Ended
	}
	r.answer(stranded.ConnOf(netip.AddrPortFrom(f.IP.Dst, t.Dst), netip.AddrPortFrom(f.IP.Src, t.Src)), kind)
}

func (r *releaser) answer(c stranded.Conn, kind stranded.Kind) {
	numbers := stranded.Numbers{Seq: stranded.BlindAck, Expects: stranded.BlindAck}
	r.post(0, stranded.Answers{{Conn: c, Kind: kind, Numbers: numbers}})
}

func (r *releaser) tickle(t stranded.Tickle) {
	for _, p := range slices.Concat(t.Narrow, t.Broad) {
		r.send(p.Conn, wire.SYN|wire.ACK)
	}
	for _, c := range t.Own {
		if s := (kernel.Socket{Local: c.Service(), Remote: c.Client()}); slices.Contains(r.d.k.Sockets(), s) {
			r.d.k.SendSegment(s, wire.ACK)
			r.answer(c, stranded.Local)
		}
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
