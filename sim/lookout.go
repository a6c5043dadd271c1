package sim

import (
	"net/netip"
	"time"

	"quorate/node"
	"quorate/sim/wire"
	"quorate/vrrp"
)

// lookout is a process's node.Lookout with its timer.
type lookout struct {
	m    node.Lookout
	wake uint64 // generation of the timer
	// heard is when the process was told of who sends adverts from an address.
	heard map[sender]time.Duration
}

// sender is who sends adverts for a virtual router.
type sender struct {
	from netip.Addr
	vrid uint8
}

// probeID marks the echo requests of a Lookout.
const probeID = 0xfffe

// lookOut gives the Lookout an input and carries out its actions.
func (h *Host) lookOut(p *process, ev node.Event) {
	l := &p.lookout
	l.m.Step(h.mono(), ev)
	for _, a := range l.m.Ready() {
		switch a := a.(type) {
		case node.AskOwner:
			if n := h.nic(a.Interface); n != nil && n.source(a.Addr).IsValid() {
				h.resolve(n, a.Addr, packet{src: n.source(a.Addr), echo: wire.Echo{Type: wire.EchoRequest, ID: probeID}})
			}
		case node.OwnerSilent:
			h.feed(a)
		}
	}
	if _, reply := ev.(node.Answered); reply {
		return // a reply does not move the deadline
	}
	l.wake++
	gen := l.wake
	if at, ok := l.m.Deadline(); ok {
		h.w.after(max(h.clock.when(at)-h.w.now, 0), func() { h.lookAgain(p, gen) })
	}
}

// probeAnswered hands an echo reply to the Lookout.
func (h *Host) probeAnswered(n *nic, from netip.Addr) {
	if h.works() {
		h.lookOut(h.proc, node.Answered{Interface: n.name, Addr: from})
	}
}

// lookAgain comes at its deadline. A process that is stopped asks nothing.
func (h *Host) lookAgain(p *process, gen uint64) {
	switch {
	case h.proc != p || !h.on || p.lookout.wake != gen:
	case p.paused:
		h.w.after(10*time.Millisecond, func() { h.lookAgain(p, gen) })
	default:
		h.lookOut(p, node.Tick{})
	}
}

// hearsOf tells of the Ethernet address of whoever sends adverts, as the driver's monitor does.
func (h *Host) hearsOf(n *nic, f wire.Frame) {
	if h.proc == nil || h.proc.paused || !h.ours() || h.store == nil {
		return
	}
	p := vrrp.Packet{Payload: f.Payload}
	vrid, version, _ := p.VRID()
	l, from := &h.proc.lookout, sender{f.IP.Src, vrid}
	if at, ok := l.heard[from]; ok && h.w.now-at < node.HeardEvery {
		return
	}
	if l.heard == nil {
		l.heard = map[sender]time.Duration{}
	}
	l.heard[from] = h.w.now
	priority, _ := p.Priority()
	h.feed(node.Heard{Interface: n.name, MAC: f.Src, Src: f.IP.Src, Dst: f.IP.Dst, VRID: vrid,
		Version:  version,
		Priority: priority, Interval: time.Second, Packets: 1})
}
