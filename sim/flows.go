package sim

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/cluster"
	"quorate/cluster/flows"
	"quorate/ipvs/connsync"
	"quorate/node"
	"quorate/node/announce"
	"quorate/sim/internal/kernel"
	"quorate/sim/internal/sched"
	"quorate/sim/internal/store"
	"quorate/sim/wire"
)

// sharing is a director's part in keeping the connections of all: what lies between its kernel's
// sync daemons and the raft group, driven as package agent/flows drives it. It lives and dies with
// the daemon.
type sharing struct {
	d       *daemon
	relay   *flows.Relay
	known   *node.FlowServices
	pending []flows.Event
	feeding bool
	wake    sched.Alarm
	host    flows.Host
	worker  *worker // the checker worker that the relay has heard from

	// The relay handles one question at a time. The answer to the latest also answers the other machine's.
	asked, electorAsked, announcerAsked uint64
	flushes, flushed                    uint64 // the last Flush, and the last that is done
	// injectedAt keeps injections at distinct instants, so that shuffle cannot reorder them.
	injectedAt time.Duration

	former   *flows.Former
	group    *flowsMember  // nil: it is in none
	table    *flows.Table  // the last one that was whole
	workedAt time.Duration // when the group last had a majority
	silent   map[string]time.Duration
	tasks    []flows.Task
	doing    *store.Member // has been asked for the first of them
	modRev   int64         // of the Formation that they are about
	seen     int64         // the last one of it that the store had
}

const (
	// injectTakes is how long a worker needs to have connections injected.
	injectTakes = time.Millisecond
	// formEvery is how often a Former looks by itself.
	formEvery = time.Second
	// unreachedAfter is how long no connection counts as none, see cluster.Status.
	unreachedAfter = 3 * time.Second
)

// share carries out what the checker worker has decided: connections are shared from now on, or
// not.
func (d *daemon) share(a node.ShareFlows) {
	if a.Off != "" {
		d.endSharing()
		d.runSyncDaemons(node.SyncDaemons{Run: d.syncDaemons})
		d.feed(node.Caught{Off: true})
		return
	}
	kept := d.k.StartSync()
	if f := d.sharing; f != nil {
		fresh := f.worker != d.checks
		f.known, f.worker = a.Known, d.checks
		d.tellMoving(fresh, fresh && kept)
		return
	}
	lives := wire.NewStream(d.w.opt.Seed, fmt.Sprintf("lives/%s/%v", d.Name, d.w.Now()))
	d.sharing = &sharing{d: d, relay: flows.NewRelay(d.Name), known: a.Known, worker: d.checks,
		table: flows.NewTable(d.w.opt.Seed), silent: map[string]time.Duration{},
		former: flows.NewFormer(d.Name, func() uint64 { return lives.Uint64()>>1 + 1 })}
	d.tellMoving(true, kept)
	d.sharing.look()
}

func (d *daemon) endSharing() {
	if f := d.sharing; f != nil {
		f.leave()
		d.sharing = nil
		d.w.noteLostLog()
	}
}

// noteLostLog tells the kernels how much of the log, which is only in memory, remains after a daemon has ended.
func (w *World) noteLostLog() {
	var kept int64
	for _, d := range w.members {
		if d.sharing != nil {
			kept = max(kept, d.sharing.view().Rev())
		}
	}
	for _, d := range w.members {
		d.k.UnmarkReplicated(kept)
	}
}

// tellMoving says which addresses there are, and which of them this host has.
func (d *daemon) tellMoving(fresh, kept bool) {
	f := d.sharing
	if f == nil || d.conf == nil {
		return
	}
	ev := flows.Host{Fresh: fresh, Kept: kept, HasConnections: fresh && d.k.HasConnections(),
		Active: d.conf.Cluster.ActiveVIPs()}
	for _, i := range d.conf.Instances {
		for _, a := range i.Addresses() {
			if !slices.Contains(ev.Moving, a.Prefix.Addr()) {
				ev.Moving = append(ev.Moving, a.Prefix.Addr())
			}
		}
	}
	ev.Here = slices.DeleteFunc(slices.Clone(ev.Moving), func(a netip.Addr) bool { return !d.k.Local(a) })
	if !fresh && slices.Equal(ev.Moving, f.host.Moving) && slices.Equal(ev.Here, f.host.Here) &&
		slices.Equal(ev.Active, f.host.Active) {
		return
	}
	left := slices.DeleteFunc(slices.Clone(f.host.Here), func(a netip.Addr) bool { return slices.Contains(ev.Here, a) })
	if len(left) > 0 && !fresh {
		d.reportHalfOpen(left)
	}
	f.host = ev
	f.feed(ev)
}

// reportHalfOpen is the checker worker's search after VIPs have left. The kernel would report those connections only at
// their next packet, which goes to the next owner.
func (d *daemon) reportHalfOpen(vips []netip.Addr) {
	var half []byte
	n, m := 0, connsync.Entries(d.k.Dump())
	for e := m.Next(); e != nil; e = m.Next() {
		if e.Opens() && slices.Contains(vips, e.Virtual().Addr()) {
			half, n = connsync.AppendEntry(half, e), n+1
		}
	}
	if n > 0 {
		d.heard(half, n)
	}
}

// heard takes what the kernel says.
func (d *daemon) heard(entries []byte, count int) {
	if d.sharing != nil && d.checks != nil {
		entries, count = d.sharing.complete(entries, count)
		d.sharing.feed(flows.Heard{Entries: entries, Count: count})
	}
}

// complete returns those connections that the configuration has a service and a real server for.
func (f *sharing) complete(entries []byte, count int) (b []byte, n int) {
	m := connsync.Entries(entries, count)
	for e := m.Next(); e != nil; e = m.Next() {
		if e, ok := e.Clean(); ok && f.known.Complete(e) {
			b = connsync.AppendEntry(b, e)
			n++
		}
	}
	return b, n
}

// view is the table as it is now.
func (f *sharing) view() *flows.Table {
	if f.group != nil && f.group.joined {
		return f.group.Replica.State().(*flows.Table)
	}
	return f.table
}

// feed gives the relay an event and carries out its actions until it rests.
func (f *sharing) feed(ev flows.Event) {
	if _, tick := ev.(flows.Tick); !tick || !f.Paused() {
		f.pending = append(f.pending, ev)
	}
	if f.feeding || f.Paused() {
		return
	}
	f.feeding = true
	drain(f.d, "connection sync", &f.pending, func(ev flows.Event) {
		f.relay.Step(f.d.k.Mono(), f.view(), ev)
		for _, a := range f.relay.Ready() {
			f.act(a)
		}
	})
	f.feeding = false
	f.arm()
}

// resume takes what has waited while the process was paused.
func (f *sharing) resume() {
	if f.group != nil {
		f.group.Resume()
	}
	f.feed(flows.Tick{})
}

func (f *sharing) Paused() bool { return f.d.proc == nil || f.d.proc.paused }

// arm schedules the wake-up that the relay wants next.
func (f *sharing) arm() {
	f.d.setAlarm(&f.wake, f.relay.Deadline, func() {
		if f.d.sharing == f {
			f.feed(flows.Tick{})
		}
	})
}

func (f *sharing) act(a flows.Action) {
	d := f.d
	switch a := a.(type) {
	case flows.Propose:
		answer := func(res any, err error) {
			if d.sharing == f {
				f.feed(flows.Answered{ID: a.ID, Result: res, Err: err})
			}
		}
		if f.group == nil {
			d.w.after(0, func() { answer(nil, cluster.ErrNoQuorum) })
			return
		}
		f.group.propose(a.Entry, answer)
	case flows.Inject:
		c := f.worker
		if f.injectedAt++; f.injectedAt < d.w.Now()+injectTakes || !d.hasBGP() {
			f.injectedAt = d.w.Now() + injectTakes
		}
		d.w.after(f.injectedAt-d.w.Now(), func() {
			if d.sharing == f && d.checks == c {
				d.k.Inject(f.complete(a.Entries, a.Count))
				f.feed(flows.Injected{Seq: a.Seq})
			}
		})
	case flows.Scan:
		f.fromChecker(injectTakes, func() flows.Event {
			entries, count := f.complete(d.k.Dump())
			return flows.Heard{Entries: entries, Count: count, Scanned: true, ScanID: a.ID, ScanEnd: a.ID}
		})
	case flows.Count:
		f.fromChecker(2*injectTakes, func() flows.Event {
			page, _ := f.known.Pools().Count(a.From, d.k.Counters) // the simulated kernel never fails
			return flows.Counted{ID: a.ID, Page: page}
		})
	case flows.Probe:
		f.fromChecker(kernel.SyncTakes()+injectTakes, func() flows.Event { return flows.Heard{Marker: a.ID} })
	case flows.Flushed:
		f.flushed = a.ID
	case flows.Caught:
		d.w.note(d.Name, EventStore, "initial connection sync complete")
	case flows.Behind:
		d.feed(node.CatchUp{})
	case flows.Complete:
		if f.announcerAsked == 0 {
			d.feed(node.Caught{ID: a.ID})
		} else if a.ID == f.asked {
			elector, announcer := f.electorAsked, f.announcerAsked
			d.feed(node.Caught{ID: elector})
			d.feedRouting(announce.Synced{ID: announcer})
		}
	}
}

// fromChecker has the checker worker answer the relay, unless either ends first.
func (f *sharing) fromChecker(after time.Duration, answer func() flows.Event) {
	c := f.worker
	f.d.w.after(after, func() {
		if f.d.sharing == f && f.d.checks == c {
			f.feed(answer())
		}
	})
}

// look has the Former see what there is, now and every second.
func (f *sharing) look() {
	if f.d.sharing == f {
		f.form()
		f.d.w.after(formEvery, f.look)
	}
}

// form does what the Former wants, one thing after the other.
func (f *sharing) form() {
	m := f.d.store
	if f.d.sharing != f || f.doing != nil && !f.doing.Ended() || m == nil || m.Paused() ||
		!m.Replica.Status().HasQuorum {
		return
	}
	f.doing = nil
	if len(f.tasks) == 0 {
		f.tasks = f.former.Step(f.d.k.Mono(), f.sight(m))
		if len(f.tasks) == 0 {
			return
		}
	}
	t := f.tasks[0]
	f.tasks = f.tasks[1:]
	done := func(err error) {
		if f.doing = nil; err == nil {
			f.d.w.after(0, f.form)
		} else {
			f.tasks = nil // it is looked at again soon
		}
	}
	switch t := t.(type) {
	case flows.Write:
		f.doing = m.Member
		m.txn(cluster.CompareAndSwap(flows.KeyGroup, f.modRev, t.Formation),
			func(_ cluster.TxnResult, err error) { done(err) })
	case flows.Enter:
		f.enter(t)
		done(nil)
	case flows.Admit:
		f.doing = f.group.Member
		f.group.admit(t.Member, done)
	case flows.Dismiss:
		f.doing = f.group.Member
		f.group.dismiss(t.ID, done)
	}
}

func (f *sharing) sight(m *storeMember) flows.Sight {
	var s flows.Sight
	kv, _ := m.keys().Get(flows.KeyGroup)
	if f.modRev = kv.ModRev; kv.ModRev > 0 && json.Unmarshal(kv.Value, &s.Formation) != nil {
		f.d.w.check.StoreViolation("key %s does not contain a valid member list for connection sync", flows.KeyGroup)
	}
	for _, o := range f.d.w.members {
		s.Directors = append(s.Directors, o.Name)
		if o == f.d || o.store != nil && f.d.k.Linked(o.k.View) {
			delete(f.silent, o.Name)
		} else if since, known := f.silent[o.Name]; !known {
			f.silent[o.Name] = f.d.w.Now()
		} else if f.d.w.Now()-since >= unreachedAfter {
			s.Silent = append(s.Silent, o.Name)
		}
	}
	if f.group != nil {
		s.Open, s.Group, s.Joined = f.group.Group, f.group.status(), f.group.joined
	}
	return s
}
