package syncpipe

import (
	"encoding/binary"

	"quorate/ipvs"
	"quorate/ipvs/connsync"
	"quorate/node"
)

// placer is FlowServices.Place with a small cache, because most entries in a row differ only in their client.
// It belongs to one goroutine.
type placer struct {
	known *node.FlowServices
	cache [64]placement
}

type placement struct {
	addresses, ports uint64 // the key, see connsync.Entry
	protocol         byte

	service *ipvs.Key
	off     bool
	forward connsync.Flags
	mark    uint32
}

func (p *placer) place(e connsync.Entry) (service *ipvs.Key, off bool) {
	if e.Is6() || e.IsTemplate() {
		return p.known.Place(e)
	}
	addresses, ports := binary.LittleEndian.Uint64(e[28:]), binary.LittleEndian.Uint64(e[12:]) // with the mark
	c := &p.cache[(addresses^ports)*0x9e3779b97f4a7c15>>58]
	if c.service == nil || c.addresses != addresses || c.ports != ports || c.protocol != e.Protocol() {
		service, off = p.known.Place(e)
		*c = placement{addresses, ports, e.Protocol(), service, off, e.Flags() & connsync.ForwardMask, e.Mark()}
		return service, off
	}
	e.SetForward(c.forward)
	e.SetMark(c.mark)
	return c.service, c.off
}
