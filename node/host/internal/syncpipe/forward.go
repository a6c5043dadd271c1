package syncpipe

import (
	"context"
	"slices"

	"quorate/cluster/flows"
	"quorate/internal/base/pulse"
	"quorate/ipvs"
	"quorate/ipvs/connsync"
	"quorate/node/host/clock"
)

// read forwards the kernel's updates.
func (p *pipe) read(ctx context.Context) error {
	journal := p.resumption.journal // it does not change while the pipe runs
	for buf := make([]byte, 0, readSize); ; {
		b, count, err := p.conns.Read(buf)
		if err != nil {
			return err
		}
		p.forward(b, count, flows.Heard{Position: journal.Position()})
		p.forwardMarker(p.conns.Marked())
		if count > busyRead && len(b) < readSize/2 {
			pulse.Sleep(ctx, batchDelay)
		}
	}
}

// forward queues kernel entries for the cluster worker, except those that no other director needs.
// It adds them to h.
func (p *pipe) forward(b []byte, count int, h flows.Heard) {
	scanned := h.Scanned
	h.Entries = make([]byte, 0, len(b))
	var renewed flows.Inject
	foreign := 0
	known, m, now := p.known.Load(), connsync.Entries(b, count), clock.Instant()
	services := placer{known: known}
	p.mu.Lock()
	for e := m.Next(); e != nil; e = m.Next() {
		given := e.Flags()&connsync.Synced != 0
		e, ok := e.Clean()
		if !ok {
			continue
		}
		service, off := services.place(e)
		switch datagram := e.Protocol() == byte(ipvs.UDP) && !e.IsTemplate() && !given; {
		case service == nil:
			foreign++
			continue
		case off:
			continue
		case datagram && scanned && p.datagrams.skips(*service):
			continue
		case datagram && !scanned && !p.datagrams.admit(now, *service, e):
			continue
		case given && e.IsTemplate() && known.Renew(e):
			renewed.Entries = connsync.AppendEntry(renewed.Entries, e)
			renewed.Count++
		}
		h.Entries = connsync.AppendEntry(h.Entries, e)
		h.Count++
	}
	if h.Count > 0 {
		if len(h.Entries) < len(b)/2 { // the backlog keeps it for seconds
			h.Entries = slices.Clone(h.Entries)
		}
		p.queue(h)
	}
	p.mu.Unlock()
	if !scanned { // a scan meets the same entries again
		p.drop(dropForeign, foreign)
	}
	p.renew(renewed)
}

// split divides entries into messages for the relay.
func split(b []byte, count int) (list []flows.Heard) {
	m := connsync.Entries(b, count)
	for e := m.Next(); e != nil; e = m.Next() {
		if len(list) == 0 || len(list[len(list)-1].Entries)+len(e) > readSize {
			list = append(list, flows.Heard{})
		}
		h := &list[len(list)-1]
		h.Entries, h.Count = connsync.AppendEntry(h.Entries, e), h.Count+1
	}
	return list
}
