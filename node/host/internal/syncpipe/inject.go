package syncpipe

import (
	"context"

	"quorate/cluster/flows"
	"quorate/ipvs/connsync"
	"quorate/node/host/clock"
	"quorate/node/host/supervisor"
)

// inject passes the cluster worker's entries to the kernel.
func (p *pipe) inject(ctx context.Context) error {
	var b []byte
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-p.work:
		}
		p.mu.Lock()
		injects, renewed, request, reader := p.injects, p.renewed, p.count, p.readers
		p.injects, p.renewed, p.count = nil, nil, nil
		p.mu.Unlock()
		if len(injects)+len(renewed) > 0 {
			var count int
			b, count = p.allowed(b[:0], append(renewed, injects...))
			if err := p.conns.Inject(ctx, b, count); err != nil {
				return err
			}
			p.noteProgress(injects)
			p.injected.Store(p.injected.Load() || count > 0)
		}
		if len(injects) > 0 && !p.isNew(reader) {
			p.send(supervisor.Flows{Injected: &flows.Injected{Seq: injects[len(injects)-1].Seq}})
		}
		if request != nil {
			select {
			case p.counts <- countRequest{*request, reader}:
			default: // the kernel has not answered an earlier one
			}
		}
	}
}

func (p *pipe) noteProgress(done []flows.Inject) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, i := range done {
		if i.Rev > 0 {
			p.progress.Note(clock.Instant(), i.Rev)
		}
	}
}

// allowed appends the permitted entries to b. Neither another director nor a compromised cluster
// worker may send clients to a host that the configuration does not name.
func (p *pipe) allowed(b []byte, injects []flows.Inject) (all []byte, count int) {
	refused := 0
	services := placer{known: p.known.Load()}
	for _, o := range injects {
		m := connsync.Entries(o.Entries, o.Count)
		for e := m.Next(); e != nil; e = m.Next() {
			e, ok := e.Clean()
			if !ok {
				refused++
				continue
			}
			switch service, off := services.place(e); {
			case off:
			case service == nil || e.IsTemplate() && !services.known.Bind(e):
				refused++
			default:
				p.shorten(e)
				b = connsync.AppendEntry(b, e)
				count++
			}
		}
		if m.Err() != nil {
			p.drop(dropGarbled, 1)
		}
	}
	p.drop(dropUnknown, refused)
	return b, count
}
