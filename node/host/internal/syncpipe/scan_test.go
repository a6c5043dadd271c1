package syncpipe

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"quorate/cluster/flows"
	"quorate/node/host/internal/workertest"
	"quorate/node/host/supervisor"
)

const oneService = "virtual_server 10.0.0.100 80 {\n lb_kind DR\n protocol TCP\n real_server 10.0.0.1 80 {\n }\n}\n"

// pagedConns is a kernel whose table has many pages.
type pagedConns struct {
	fakeConns
	page  []byte
	pages int
	err   error
}

func (k *pagedConns) Dump(ctx context.Context, take func([]byte, int)) error {
	for n := 0; n < k.pages && ctx.Err() == nil; n++ {
		take(bytes.Clone(k.page), 100)
	}
	return errors.Join(ctx.Err(), k.err)
}

// A scan of more than the backlog holds waits for the cluster worker, and says whether it read everything.
func TestScanWaitsForTheReader(t *testing.T) {
	known := workertest.FlowServices(t, oneService)
	page := bytes.Repeat(connTo(t, 1, "10.0.0.100:80", "10.0.0.1:80", 3), 100)
	for _, err := range []error{nil, errors.New("no IPVS")} {
		synctest.Test(t, func(t *testing.T) {
			k := &pagedConns{page: page, pages: 2 * maxBuffered / len(page), err: err}
			p := newPipe(nil, k)
			p.known.Store(known)
			p.receive(supervisor.Flows{Scan: &flows.Scan{ID: 4}})
			go p.scanOnce(t.Context())
			read, last := 0, flows.Heard{}
			for last.ScanEnd == 0 {
				time.Sleep(time.Second)
				p.mu.Lock()
				for b := p.heard.next(); b != nil; b = p.heard.next() {
					read, last = read+b.conns.Count, b.conns
					if last.Count > 0 && last.ScanID != 4 {
						t.Errorf("entries have the scan ID %d, want 4", last.ScanID)
					}
					p.heard.took(b.seq)
				}
				p.mu.Unlock()
			}
			if read != 100*k.pages || last.ScanEnd != 4 || last.ScanFailed != (err != nil) || len(p.dropped) > 0 {
				t.Errorf("read %d of %d entries, dropped %v, and then %+v", read, 100*k.pages, p.dropped, last)
			}
		})
	}
}

// A marker reaches the relay behind earlier reports, and only the relay that asked for it.
func TestMarker(t *testing.T) {
	p := newPipe(nil, &fakeConns{})
	p.known.Store(workertest.FlowServices(t, oneService))
	p.receive(supervisor.Flows{Probe: &flows.Probe{ID: 7}})
	p.forwardMarker(0)
	p.forward(connTo(t, 1, "10.0.0.100:80", "10.0.0.1:80", 3), 1, flows.Heard{})
	p.forwardMarker(1)
	if first, second := p.heard.next().conns, p.heard.next().conns; first.Count != 1 || second.Marker != 7 {
		t.Errorf("the relay hears %+v and %+v", first, second)
	}
	if len(p.outbox) != 1 || !p.outbox[0].Gap {
		t.Errorf("the kernel has lost reports, and the marker follows %+v", p.outbox)
	}
	p.restart(nil)
	for b := p.heard.next(); b != nil; b = p.heard.next() {
		if b.conns.Marker != 0 {
			t.Errorf("the next relay hears %+v", b.conns)
		}
	}
}
