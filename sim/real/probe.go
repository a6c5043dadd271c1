package real

import (
	"net/netip"
	"slices"
	"time"

	"quorate/sim/wire"
)

// An owner is a host that answers for the VIP. clusterd's kernels fall silent about addresses that
// they still have when nobody keeps them alive, so the switch asks each host that has one, over and
// over, with frames that nobody else sees.

const (
	probeEvery = 25 * time.Millisecond
	// probeMissed is how many questions in a row go without an answer until a host counts as silent.
	probeMissed = 4
)

// probeMAC is the station that asks.
var probeMAC = wire.MAC{2, 0xff, 0xff, 0xff, 0xff, 1}

// asked is a VIP on a card.
type asked struct {
	on  *card
	vip netip.Addr
}

// probe asks until the world ends.
func (s *session) probe() {
	build := wire.NewBuilder()
	from := probeMAC.LinkLocal()
	for {
		select {
		case <-s.fabric.done:
			return
		case <-time.After(probeEvery):
		}
		s.watch.Lock()
		type question struct {
			lan, port int
			frame     []byte
		}
		var list []question
		for _, h := range s.hosts {
			// A guest has no fence, so it is only silent while it waits for a CPU.
			mayFence := h.director && h.program == "" && h.guest == nil
			for _, c := range h.cards {
				for _, vip := range s.vips {
					if !mayFence || !h.on || !c.up || !slices.Contains(s.watch.has[c], vip) {
						delete(s.watch.missed, asked{c, vip})
						continue
					}
					s.watch.count(asked{c, vip}, s.fabric.ports[c.lan][h.index])
					frame := build.ND(c.mac, probeMAC, from, vip, wire.ND{Target: vip, MAC: probeMAC})
					if vip.Is4() {
						frame = build.ARP(wire.Broadcast, probeMAC, wire.ARP{Op: wire.ARPRequest,
							SenderMAC: probeMAC, SenderIP: netip.IPv4Unspecified(), TargetIP: vip})
					}
					list = append(list, question{c.lan, h.index, frame})
				}
			}
		}
		s.watch.look(s)
		s.watch.Unlock()
		for _, q := range list {
			s.fabric.ports[q.lan][q.port].write(q.frame)
		}
	}
}

// count notes one more question. It does not count while the switch is behind with the host's frames, because the
// answers may be among them. The lock is held.
func (w *watcher) count(a asked, p *port) {
	if !p.unread() {
		w.missed[a]++
	}
}

// answered takes a frame to the station, and reports whether it is one.
func (s *session) answered(lan, port int, frame []byte) bool {
	if len(frame) < len(probeMAC) || wire.MAC(frame[:6]) != probeMAC {
		return false
	}
	f, err := wire.Parse(frame)
	if err != nil {
		return true
	}
	vip := f.ARP.SenderIP
	if nd, ok := wire.ParseND(f.IP, f.Payload); ok && f.IP.Src.Is6() {
		vip = nd.Target
	}
	s.watch.Lock()
	defer s.watch.Unlock()
	for a := range s.watch.missed {
		if a.vip == vip && a.on == s.hosts[port].cards[lan] {
			s.watch.missed[a] = 0
		}
	}
	return true
}
