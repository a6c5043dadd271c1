package flows

import (
	"cmp"
	"errors"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"quorate/cluster"
	"quorate/ipvs/connsync"
)

// world is some directors, their kernels, and the log between them, in virtual time.
type world struct {
	testing.TB
	rng       *rand.Rand // nil: everything takes no time, and nothing goes wrong
	now       time.Duration
	queue     []event
	count     int
	log       []logged
	group     int    // how often one was founded
	table     *Table // with the whole log
	directors []*director
	requests  uint32
	said      map[string]uint32 // by connection: the mark of the last word in the table
	latest    map[string]uint32 // the mark of the last word of any kernel
	loose     map[string]bool   // connections whose last word may have been lost
	trouble   time.Duration     // when words were lost or held up
	rivals    bool              // two may have an address at a time
	active    bool              // the VIPs are active-active
	committed func()            // called after each log entry, if set
	trace     func(format string, args ...any)

	leaderAt time.Duration // proposals wait until then, as during an election

	clockStopped bool // the table's, as without a leader
	counts       bool // the kernels answer a Count
	pools        []connsync.Pool
}

type event struct {
	at time.Duration
	n  int // events of one instant come in order
	do func()
}

// logged is an entry of the log, and whom to tell what came of it.
type logged struct {
	data []byte
	by   *director
	work int
	id   uint64
}

// director is a relay with a kernel and its copy of the table.
type director struct {
	*world
	name     string
	relay    *Relay // nil: its worker, or the whole host, is down
	work     int    // how often the worker was started
	table    *Table
	group    int
	applied  int // entries of the log
	kernel   map[string]connsync.Conn
	until    map[string]time.Duration // when its connections time out
	saidAt   map[string]time.Duration // when it last told of them
	here     map[netip.Addr]bool
	buffer   []word // what the kernel has said in the last seconds
	caught   bool
	flushed  uint64
	settled  Settled
	complete uint64        // the last question that it has answered
	absent   connsync.Pool // whose real server is not in its kernel's table
	scans    int
	scanned  map[string]uint32 // the mark that a scan last found
	joined   bool              // this worker has
	asked    uint64            // what is proposed and not answered
	pending  int               // bytes that the kernel is to get
	begunAt  time.Duration     // the worker
	tickAt   time.Duration
	heardAt  time.Duration // the kernel's last word
	givenAt  time.Duration // what it was given last
	spins    int
	progress Progress // of the checker worker
	frozen   bool
	waiting  []Event // while frozen

	learnsAt time.Duration // when the relay learns of the last VIP that arrived

	mute             bool                  // the kernel reports nothing
	refuses          func(key string) bool // injections; may be nil
	opened, halfOpen int                   // the kernel's counters
}

type word struct {
	at    time.Duration
	entry connsync.Entry
}

var (
	vip  = netip.MustParseAddr("10.0.0.100")
	vip6 = netip.MustParseAddr("2001:db8::100")
)

func newWorld(t testing.TB, rng *rand.Rand, names ...string) *world {
	w := &world{TB: t, rng: rng, now: time.Second, table: NewTable(9), said: map[string]uint32{},
		loose:  map[string]bool{},
		latest: map[string]uint32{},
		trace:  func(string, ...any) {}}
	w.add(names...)
	w.after(time.Second, w.second)
	return w
}

func (w *world) add(names ...string) {
	for _, n := range names {
		d := &director{world: w, name: n, here: map[netip.Addr]bool{}}
		w.directors = append(w.directors, d)
		d.boot()
	}
}

// upTo returns a time that something takes.
func (w *world) upTo(most time.Duration) time.Duration {
	if w.rng == nil {
		return 0
	}
	return time.Duration(w.rng.Int64N(int64(most)))
}

// one in n times something goes wrong.
func (w *world) one(n int) bool { return w.rng != nil && w.rng.IntN(n) == 0 }

func (w *world) after(d time.Duration, do func()) {
	w.count++
	e := event{w.now + d, w.count, do}
	at, _ := slices.BinarySearchFunc(w.queue, e, func(a, b event) int {
		return cmp.Or(cmp.Compare(b.at, a.at), cmp.Compare(b.n, a.n)) // the next one is the last
	})
	w.queue = slices.Insert(w.queue, at, e)
}

// run lets time pass.
func (w *world) run(d time.Duration) {
	end := w.now + d
	for len(w.queue) > 0 && w.queue[len(w.queue)-1].at <= end {
		e := w.queue[len(w.queue)-1]
		w.queue = w.queue[:len(w.queue)-1]
		w.now = e.at
		e.do()
	}
	w.now = end
}

func (w *world) second() {
	if e := w.table.Elapsed(time.Second); e != nil && !w.clockStopped {
		w.commit(logged{data: e})
	}
	w.after(time.Second, w.second)
}

// commit appends to the log, which all get in their own time.
func (w *world) commit(l logged) {
	w.log = append(w.log, l)
	if w.rng != nil {
		w.trace("committed: %s", logEntry(l.data))
	}
	before := w.table.rev
	if _, err := w.table.Apply(cluster.Entry{Data: l.data}); err != nil {
		w.Fatal(err)
	}
	w.judge(before)
	if w.committed != nil {
		w.committed()
	}
	for _, d := range w.directors {
		w.after(w.upTo(20*time.Millisecond), d.catchUp)
	}
}

// judge finds words in the table that are older than what it had. The marks of connections grow
// with each new state.
func (w *world) judge(before int64) {
	changes, _ := w.table.Since(before)
	for _, c := range changes {
		m := connsync.Entries(c.Entries, c.Count)
		for e := m.Next(); e != nil; e = m.Next() {
			key := string(appendKey(nil, e))
			// A scan must pass on what the owner's kernel has, even if a late injection has reopened it there.
			scanned := w.loose[key] && w.named(c.From).scanned[key] == e.Mark()
			if e.Mark() < w.said[key] && !w.rivals && !scanned {
				w.Fatalf("%v: %s brings back the connection of %v to %v: word %d after %d", w.now, c.From,
					e.Client(),
					e.Virtual(), e.Mark(), w.said[key])
			}
			w.said[key] = e.Mark()
		}
	}
}

// boot starts a host: its kernel has nothing.
func (d *director) boot() {
	d.kernel, d.buffer = map[string]connsync.Conn{}, nil
	d.until, d.saidAt = map[string]time.Duration{}, map[string]time.Duration{}
	clear(d.here)
	d.trace("%s boots", d.name)
	d.start(false)
}

// crash ends a host.
func (d *director) crash() {
	d.trace("%s ends", d.name)
	d.stop()
	clear(d.here)
}

// start starts the cluster worker, which has got the latest snapshot when it belongs to the group.
func (d *director) start(kept bool) {
	d.relay, d.table, d.caught, d.tickAt = NewRelay(d.name), NewTable(uint64(d.work)), false, 0
	d.begunAt, d.group, d.joined = d.now, -1, false
	d.work++
	work := d.work
	d.step(d.host(true, kept))
	d.step(Programmed{})
	for _, x := range d.buffer {
		if x.at >= d.now-5*time.Second {
			d.step(Heard{Entries: x.entry, Count: 1, Age: d.now - x.at, Seen: d.progress.Seen(x.at)})
		}
	}
	d.after(d.upTo(time.Second), func() {
		if d.relay != nil && d.work == work {
			d.join()
		}
	})
}

// stop ends the cluster worker, or the whole host.
func (d *director) stop() {
	d.relay, d.asked, d.pending = nil, 0, 0
	d.work++
}

// cut takes it out of the group.
func (d *director) cut() {
	d.trace("%s is cut off", d.name)
	d.group = -1
	d.step(Parted{})
}

// join gives it the table of the present group.
func (d *director) join() {
	d.table = d.copy(d.world.table)
	d.group, d.applied = d.world.group, len(d.log)
	d.trace("%s joins", d.name)
	if !d.joined { // it cannot know which templates were rerouted while no worker ran
		d.joined = true
		maps.DeleteFunc(d.kernel, func(_ string, c connsync.Conn) bool {
			e := entry(d, c)
			return e.IsTemplate() && d.table.isElsewhere(e) &&
				(!d.here[c.Virtual.Addr()] || d.table.row(e).Mark() > c.Mark) // a new owner may not have used it yet
		})
	}
	if d.asked != 0 {
		d.step(Answered{ID: d.asked, Err: errors.New("it may be in the snapshot")})
	}
	d.step(Joined{})
}

func (w *world) copy(t *Table) *Table {
	later := NewTable(uint64(w.count))
	if err := later.Restore(t.Freeze()()); err != nil {
		w.Fatal(err)
	}
	return later
}

// found replaces the group by another one, which goes on with what one director has.
func (w *world) found(by *director) {
	if by.relay == nil {
		return
	}
	w.table, w.log = w.copy(by.table), nil
	w.group++
	w.trace("%s founds a group", by.name)
	clear(w.said) // what was not in this table may be said again
	for p := (Place{}); !p.Done(); {
		w.table.Walk(&p, 1000, func(e connsync.Entry) { w.said[string(appendKey(nil, e))] = e.Mark() })
	}
	for _, d := range w.directors {
		if d.relay == nil {
			continue
		}
		work := d.work
		d.step(Parted{})
		w.after(w.upTo(time.Second), func() {
			if d.relay != nil && d.work == work && d.group != w.group {
				d.join()
			}
		})
	}
}

// catchUp applies what is in the log.
func (d *director) catchUp() {
	if d.relay == nil || d.frozen || d.group != d.world.group || d.applied >= len(d.log) {
		return
	}
	for d.applied < len(d.log) {
		l := d.log[d.applied]
		d.applied++
		res, err := d.table.Apply(cluster.Entry{Data: l.data})
		if err != nil {
			d.Fatal(err)
		}
		if l.by == d && l.work == d.work {
			d.step(Answered{ID: l.id, Result: res})
		}
	}
	d.step(Changed{})
}

func (d *director) step(ev Event) {
	if d.relay == nil {
		return
	}
	if d.frozen {
		d.waiting = append(d.waiting, ev)
		return
	}
	if a, is := ev.(Answered); is && a.ID == d.asked {
		d.asked = 0
	}
	d.relay.Step(d.now, d.table, ev)
	for acts := d.relay.Ready(); len(acts) > 0; acts = d.relay.Ready() {
		for _, a := range acts {
			switch a := a.(type) {
			case Propose:
				d.asked = a.ID
				d.propose(a)
			case Inject:
				work := d.work
				if d.pending += len(a.Entries); d.pending > window {
					d.Fatalf("%v: %d bytes are on their way to the kernel of %s", d.now, d.pending, d.name)
				}
				d.givenAt = max(d.givenAt, d.now+d.upTo(20*time.Millisecond))
				d.after(d.givenAt-d.now, func() {
					if d.work == work {
						d.pending -= len(a.Entries)
						d.inject(a)
						d.step(Injected{a.Seq})
					}
				})
			case Scan:
				d.scan(a.ID)
			case Count:
				d.count(a)
			case Probe:
				d.tell(Heard{Marker: a.ID})
			case Flushed:
				d.trace("%s has flushed", d.name)
				d.flushed = a.ID
			case Settled:
				d.settled = a
			case Complete:
				d.complete = a.ID
			case Caught:
				d.trace("%s has caught up", d.name)
				d.caught = true
			}
		}
	}
	at, ok := d.relay.Deadline()
	if !ok || d.tickAt > d.now && d.tickAt <= at {
		return
	}
	if d.spins++; at > d.now {
		d.spins = 0
	} else if d.spins > 1000 {
		d.Fatalf("%v: %s wants a tick at %v for ever", d.now, d.name, at)
	}
	d.tickAt = max(at, d.now)
	work := d.work
	d.after(d.tickAt-d.now, func() {
		if d.work == work && d.tickAt == d.now {
			d.step(Tick{})
		}
	})
}

// propose has an entry committed. Sometimes it is lost, or it is committed but nobody knows, or
// that happens long after, or twice.
func (d *director) propose(a Propose) {
	d.requests++
	id := cluster.RequestID{byte(d.requests >> 24), byte(d.requests >> 16), byte(d.requests >> 8),
		byte(d.requests)}
	l := logged{data: a.Entry(id), by: d, work: d.work, id: a.ID}
	d.trace("%s", logEntry(l.data))
	group, takes := d.group, 1+d.upTo(10*time.Millisecond)+max(0, d.leaderAt-d.now)
	commit := func() {
		if group == d.world.group {
			d.commit(l)
		}
	}
	refused := d.table.Check(cluster.Entry{Data: l.data, By: &cluster.Member{Name: d.name}})
	fails := refused != nil || d.one(20) || group != d.world.group
	if fails {
		work := d.work
		d.after(takes, func() {
			if d.work == work {
				d.step(Answered{ID: a.ID, Err: errors.New("nobody knows")})
			}
		})
		l.by = nil
		takes += d.upTo(2 * time.Second)
	}
	if refused == nil && (!fails || d.one(2)) {
		d.after(takes, commit)
		if d.one(20) {
			d.after(takes+d.upTo(time.Second), commit)
		}
	}
}

// inject gives the kernel what it takes over as it is.
func (d *director) inject(a Inject) {
	d.noteProgress(a)
	d.trace("%s's kernel gets%s", d.name, conns{a.Entries, a.Count})
	m := connsync.Entries(a.Entries, a.Count)
	for e := m.Next(); e != nil; e = m.Next() {
		key := string(appendKey(nil, e))
		if d.refuses != nil && d.refuses(key) {
			continue
		}
		old, has := d.has(key)
		if has && e.IsTemplate() { // nothing but its time begins anew, whatever the message says
			d.until[key] = d.now + time.Duration(e.Timeout())*time.Second
			continue
		}
		if has && old.Server != e.Server() && e.Flags()&connsync.Inactive != 0 {
			continue
		}
		if has && old.Mark > e.Mark() && old.Mark == d.latest[key] && !d.rivals &&
			!d.loose[key] {
			unaware := d.learnsAt > d.now-20*time.Millisecond // when it sent this injection
			if (!d.caught || unaware || d.trouble > d.now-10*time.Second) && d.saidAt[key] > d.now-150*time.Millisecond {
				continue // older words come late, and this one has not got here yet
			}
			d.Fatalf("%v: the kernel of %s had %+v and gets an older word: %+v", d.now, d.name, old, e.Conn())
		}
		d.kernel[key], d.until[key] = e.Conn(), d.now+time.Duration(e.Timeout())*time.Second
	}
	if m.Err() != nil || len(a.Entries) > injectSize {
		d.Fatalf("%d bytes to inject: %v", len(a.Entries), m.Err())
	}
}

// has returns a connection of the kernel.
func (d *director) has(key string) (connsync.Conn, bool) {
	c, ok := d.kernel[key]
	return c, ok && d.until[key] > d.now
}

// says has the kernel know connections and tell of them.
func (d *director) says(list ...connsync.Conn) {
	var b []byte
	for _, c := range list {
		e, err := c.Entry()
		if err != nil {
			d.Fatal(err)
		}
		key := string(appendKey(nil, e))
		d.saidAt[key], d.latest[key] = d.now, c.Mark
		d.kernel[key], d.until[key] = c, d.now+time.Duration(c.Timeout)*time.Second
		d.buffer = append(d.buffer, word{d.now, e})
		b = connsync.AppendEntry(b, e)
	}
	d.trace("%s's kernel says%s", d.name, conns{b, len(list)})
	d.tell(Heard{Entries: b, Count: len(list)})
}

// tell passes a message from the kernel to the relay, in order.
func (d *director) tell(h Heard) {
	if d.mute {
		return
	}
	d.heardAt = max(d.heardAt, d.now+d.upTo(100*time.Millisecond))
	work := d.work
	d.after(d.heardAt-d.now, func() {
		if d.work == work { // else it was said again
			h.Seen = d.progress.Seen(d.now)
			d.step(h)
		}
	})
}

// scan lists the kernel's table.
func (d *director) scan(id uint64) {
	d.scans++
	if d.scanned == nil {
		d.scanned = map[string]uint32{}
	}
	h := Heard{Scanned: true, ScanID: id, ScanEnd: id}
	for _, key := range slices.Sorted(maps.Keys(d.kernel)) {
		if c, has := d.has(key); has {
			d.scanned[key] = c.Mark
			if d.rivals && c.Mark < d.latest[key] { // the other owner saw it end, and this one still has it
				d.loose[key] = true
			}
			c.Timeout = max(1, uint32((d.until[key]-d.now)/time.Second))
			h.Entries, h.Count = connsync.AppendEntry(h.Entries, entry(d, c)), h.Count+1
		}
	}
	d.tell(h)
}

func (d *director) host(fresh, kept bool) Host {
	if d.active {
		return Host{Active: []netip.Addr{vip, vip6}, Fresh: fresh, Kept: kept}
	}
	h := Host{Moving: []netip.Addr{vip, vip6}, Fresh: fresh, Kept: kept, HasConnections: fresh && len(d.kernel) > 0}
	for _, v := range h.Moving {
		if d.here[v] {
			h.Here = append(h.Here, v)
		}
	}
	return h
}

// takes says that it has got an address, or lost it.
func (d *director) takes(v netip.Addr, here bool) {
	d.here[v] = here
	d.trace("%s has %v: %v", d.name, v, here)
	if here {
		d.buffer = slices.DeleteFunc(d.buffer, func(x word) bool { return virtual(x.entry) == v })
	}
	if lag := d.upTo(50 * time.Millisecond); here && lag > 0 { // reports of connections may be faster
		d.learnsAt = d.now + lag
		d.after(lag, func() { d.step(d.host(false, false)) })
		return
	}
	d.step(d.host(false, false))
}

// equal fails unless all have the same table.
func (w *world) equal() {
	want := w.table.Freeze()()
	for _, d := range w.directors {
		d.catchUp()
		if d.relay != nil && !slices.Equal(d.table.Freeze()(), want) {
			w.Fatalf("%v: the table of %s differs: %+v, want %+v", w.now, d.name, d.table.VIPs(),
				w.table.VIPs())
		}
	}
}
