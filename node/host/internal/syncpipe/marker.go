package syncpipe

import "quorate/cluster/flows"

// probe is a flows.Probe whose marker is on its way through the kernel.
type probe struct {
	id     uint64
	marker uint32
}

// maxProbes bounds the markers that are waited for. The relay sends one per second.
const maxProbes = 64

// sendMarker performs a flows.Probe. The relay repeats one that fails. mu is held.
func (p *pipe) sendMarker(id uint64) {
	if marker, err := p.conns.Mark(); err == nil {
		p.probes = append(p.probes[max(0, len(p.probes)+1-maxProbes):], probe{id, marker})
	}
}

// forwardMarker tells the relay of the last probe whose marker the kernel has reported.
func (p *pipe) forwardMarker(marked uint32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	id := uint64(0)
	for ; len(p.probes) > 0 && p.probes[0].marker <= marked; p.probes = p.probes[1:] {
		id = p.probes[0].id
	}
	if id != 0 {
		p.countLost() // a gap before the marker must reach the relay first
		p.queue(flows.Heard{Marker: id, Position: p.resumption.journal.Position()})
	}
}
