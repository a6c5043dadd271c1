package checkworker

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"quorate/config"
	"quorate/internal/program/control"
	"quorate/ipvs"
	"quorate/ipvs/kernel"
	"quorate/node"
	"quorate/node/host/agentx"
	"quorate/node/host/evidence"
	"quorate/node/host/examine"
	"quorate/node/host/internal/ipvstable"
	"quorate/node/host/internal/loop"
	"quorate/node/host/internal/query"
	"quorate/node/host/keepalived"
	"quorate/node/host/netns"
)

const (
	maxOpen    = 64              // concurrent queries
	connsLimit = 5 * time.Second // for scanning the kernel's connection table
)

// inquiry is a query and the function that receives its answer.
type inquiry struct {
	control.Question
	reply func(answer any, err error)
}

// inquire answers a query from within this process.
func (w *worker) inquire(ctx context.Context, q control.Question) (any, error) {
	type result struct {
		answer any
		err    error
	}
	ch := make(chan result, 1)
	go w.loop.Post(inquiry{q, func(a any, err error) { ch <- result{a, err} }})
	select {
	case r := <-ch:
		return r.answer, r.err
	case <-ctx.Done():
		return nil, query.ErrNoAnswer
	}
}

// answer runs in the event loop, where it only copies the machine's state. The rest runs in the
// background.
func (w *worker) answer(q inquiry) {
	if q.Conns != nil {
		elsewhere := addrSet{}
		for _, a := range w.vips.all {
			if q.Conns.Served && !w.vips.here[a] {
				elsewhere[a] = true
			}
		}
		for _, a := range w.loop.Current().Cluster.ActiveVIPs() {
			elsewhere[a] = q.Conns.SkipActive
		}
		excluded := func(ipvs.Conn) bool { return false }
		if q.Conns.Synced && w.sync != nil {
			excluded = w.sync.Excludes()
		}
		go w.answerConns(q, func(c ipvs.Conn) bool { return elsewhere[c.Virtual.Addr()] || excluded(c) })
	}
	if q.Examine || q.Evidence > 0 {
		go w.answerHost(q, w.loop.Current())
	}
	if len(q.Tests) > 0 {
		w.answerTests(q)
	}
	if q.SourceNAT {
		go w.answerSourceNAT(q, w.loop.Current())
	}
	if q.LocalConns {
		go w.answerLocalConns(q, w.loop.Current())
	}
	if q.Traffic {
		w.table.Measure(func(r ipvstable.Reading, err error) { go w.answerTraffic(q, r, err) })
	}
	if q.Services == nil {
		return
	}
	page, err := query.Guard(w.cfg.Log, func() (node.ServicePage, error) {
		return w.machine.Page(*q.Services, w.vips.here.has), nil
	})
	if err != nil {
		go q.reply(nil, err)
		return
	}
	for _, v := range page.Services {
		loop.StampServers(v.Servers)
	}
	send := func() { q.reply(page, nil) }
	keys := page.Keys()
	if len(keys) == 0 {
		go send()
		return
	}
	w.table.Do(func(b ipvs.Backend) {
		if b != nil { // otherwise no service is programmed, as the page shows
			t, err := b.Entries(keys)
			if err != nil {
				w.cfg.Log.Warn("cannot read the IPVS traffic counters from the kernel", "error", err)
			}
			page.Read(t)
		}
		go send()
	})
}

// answerTraffic adds up a reading by virtual server.
func (w *worker) answerTraffic(q inquiry, r ipvstable.Reading, err error) {
	t := control.Traffic{Elapsed: r.Elapsed, TableSize: r.TableSize}
	if len(r.Traffic) == 0 {
		q.reply(t, err)
		return
	}
	w.loop.Do(func() {
		t.Services = w.machine.SumTraffic(r.Traffic)
		if w.bgp.cfg != nil {
			t.VIPPackets = map[netip.Addr]uint64{}
			for k, n := range r.Traffic {
				if k.FWMark == 0 {
					t.VIPPackets[k.Addr] += n.PacketsIn
				}
			}
		}
		go q.reply(t, nil)
	})
}

// answerConns scans the kernel's connection table, which may have millions of entries, for one query
// at a time.
func (w *worker) answerConns(q inquiry, skip func(ipvs.Conn) bool) {
	w.conns.Lock()
	defer w.conns.Unlock()
	ctx, cancel := context.WithTimeout(w.loop.Context(), connsLimit)
	defer cancel()
	n := ipvs.ConnCounter{ConnQuery: q.Conns.ConnQuery}
	err := netns.Do(w.cfg.IPVSNamespace, func() error {
		return kernel.Conns(ctx, func(c ipvs.Conn) {
			if !skip(c) {
				n.Add(c)
			}
		})
	})
	out := control.Conns{ConnSum: n.Sum(), Cut: errors.Is(err, context.DeadlineExceeded)}
	if out.Cut {
		err = nil
	}
	q.reply(out, err)
}

var errExamining = errors.New("another clusterctl doctor or debug request is in progress on this host; try again")

// answerHost answers the queries of clusterctl doctor and clusterctl debug.
func (w *worker) answerHost(q inquiry, cfg *config.Config) {
	busy := &w.examining
	if q.Evidence > 0 {
		busy = &w.collecting
	}
	if !busy.CompareAndSwap(false, true) {
		q.reply(nil, errExamining)
		return
	}
	defer busy.Store(false)
	gens := w.cfg.Generations
	if w.cfg.Alone {
		gens = nil
	}
	r, err := query.Guard(w.cfg.Log, func() (any, error) {
		if q.Evidence > 0 {
			return evidence.Host(w.loop.Context(), evidence.ScrubberOf(gens), q.Evidence), nil
		}
		return examine.Report(w.loop.Context(), cfg, gens, w.cfg.Node, examine.ListenFor), nil
	})
	q.reply(r, err)
}

// answerSourceNAT reports which virtual servers the firewall rewrites.
func (w *worker) answerSourceNAT(q inquiry, cfg *config.Config) {
	q.reply(query.Guard(w.cfg.Log, func() (any, error) { return examine.SourceNAT(w.loop.Context(), cfg) }))
}

// mib returns the checker part of KEEPALIVED-MIB.
func (w *worker) mib(ctx context.Context) []agentx.Var {
	c := loop.Call(ctx, w.loop, func() *config.Config { return w.loop.Current() })
	if c == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, loop.SNMPTimeout)
	defer cancel()
	var all []node.ServiceDetail
	for q := (node.ServiceQuery{}); ; q.After = all[len(all)-1].Service {
		answer, err := w.inquire(ctx, control.Question{Services: &q})
		page, ok := answer.(node.ServicePage)
		if err != nil || !ok {
			break
		}
		if all = append(all, page.Services...); !page.More || len(page.Services) == 0 {
			break
		}
	}
	return keepalived.CheckVars(c, all)
}
