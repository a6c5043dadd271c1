package flows

import (
	"net/netip"
	"slices"
	"time"

	"quorate/cluster"
	"quorate/ipvs/connsync"
)

// Bounds of a Table. What exceeds them gives way on all directors alike, see makeRoom.
const (
	MaxConns    = 2 << 20 // of each address family
	maxVIPs     = 4096
	maxOptioned = 1 << 16 // connections with options
	maxTellers  = 1024    // directors that tell of what belongs to no address
)

const (
	// sweepEvery is how often connections that have timed out are looked for.
	sweepEvery = 5 * time.Second
	// grace is how much later they go than in the owner's kernel, which tells of a connection in
	// use only once in a while (net.ipv4.vs.sync_refresh_period).
	grace = 15
	// untimed is for connections that come without a timeout.
	untimed = 180
)

// VIP is a virtual address whose connections are in the table. The one that is not valid stands for
// all that no instance moves, and for templates of firewall marks: everybody may tell of these.
type VIP struct {
	Addr     netip.Addr
	Epoch    uint64 // grows each time that it is claimed
	Owner    string // who has claimed it last
	Released bool   // and has said its last word about it
	Seq      uint64 // of the last batch of this epoch
	Conns    int
	// Digest is the same on all directors with the same connections, states and servers.
	Digest uint64
}

// Table has the connections of all directors, and implements cluster.StateMachine. Its time is that
// of the log.
type Table struct {
	rows     [2]rows // IPv4 and IPv6
	optioned optioned
	vips     []*VIP // by address; the first one is not valid
	epochs   uint64 // no address that was forgotten had a later one
	tellers  map[string]uint64
	now      time.Duration
	swept    time.Duration
	rev      int64
	full     uint64 // connections that were left out, or gave way to others
	most     int    // of each address family: MaxConns, but in tests
	history  history

	// The rest is of this director alone.
	displaced   uint64 // established connections and templates among full
	edits       uint64 // rows that were added, changed or removed
	origin      *byte  // another one after each Restore
	claimed     int64  // revision of the last change of an owner
	templates   int64  // revision of the last word about a template
	recent      []Change
	recentBytes int
	lost        int64 // the last revision whose changes are not in recent any more
	marks       []Mark
	fetched     slot // what rows.fetch returned, for else the compiler leaves it out
}

var _ cluster.StateMachine = (*Table)(nil)

// Mark is a revision at which directors can compare what they have.
type Mark struct {
	Rev     int64             `json:"rev"`
	Digests map[string]uint64 `json:"digests"` // by address; "" for the rest
}

const maxMarks = 4

// NewTable returns an empty one. seed is any number that clients do not know.
func NewTable(seed uint64) *Table {
	t := &Table{vips: []*VIP{{}}, tellers: map[string]uint64{}, origin: new(byte), most: MaxConns}
	t.rows[0].size, t.rows[0].seed = connsync.Size4, seed
	t.rows[1].size, t.rows[1].seed = connsync.Size6, seed
	return t
}

// stores has all connections, in the order of a Walk.
func (t *Table) stores() [3]store { return [3]store{&t.rows[0], &t.rows[1], &t.optioned} }

func (t *Table) storeOf(e connsync.Entry) store {
	k := 0
	if e.Is6() {
		k = 1
	}
	if len(e) > t.rows[k].size {
		return &t.optioned
	}
	return &t.rows[k]
}

// Len is how many connections there are.
func (t *Table) Len() int { return t.rows[0].n + t.rows[1].n + t.optioned.len() }

// Bytes is what all connections take in a snapshot.
func (t *Table) Bytes() int {
	return t.rows[0].n*t.rows[0].size + t.rows[1].n*t.rows[1].size + t.historyBytes()
}

// Rev implements cluster.StateMachine.
func (t *Table) Rev() int64 { return t.rev }

// Full is how many connections are missing, or were for a time, because there was no room.
func (t *Table) Full() uint64 { return t.full }

// Displaced is how many of those were established connections or templates, since the table was created
// or restored.
func (t *Table) Displaced() uint64 { return t.displaced }

// Established counts the open TCP and SCTP connections. It reads the whole table.
func (t *Table) Established() (n int) {
	t.Walk(new(Place), t.Len(), func(e connsync.Entry) {
		if isCounted(e) && !e.IsTemplate() {
			n++
		}
	})
	return n
}

// Marks returns the last ones, the latest last.
func (t *Table) Marks() []Mark { return slices.Clone(t.marks) }

func (t *Table) vip(a netip.Addr) (at int, found bool) {
	return slices.BinarySearchFunc(t.vips, a, func(v *VIP, a netip.Addr) int { return v.Addr.Compare(a) })
}

// VIP returns what is known of an address, a zero VIP if nothing is.
func (t *Table) VIP(a netip.Addr) VIP {
	if at, found := t.vip(a); found {
		return *t.vips[at]
	}
	return VIP{Addr: a}
}

// VIPs returns them by address. The first one is not valid.
func (t *Table) VIPs() (list []VIP) {
	for _, v := range t.vips {
		list = append(list, *v)
	}
	return list
}

// virtual is the address to which a connection belongs; not valid: a template of a firewall mark.
func virtual(e connsync.Entry) netip.Addr {
	if e.Protocol() == 0 {
		return netip.Addr{}
	}
	return e.Virtual().Addr()
}

// sameVirtual is a quick test whether two entries belong to one address. It may miss some that do.
func sameVirtual(a, b connsync.Entry) bool {
	if a[0] != b[0] || a.Protocol() != b.Protocol() {
		return false
	}
	if a.Is6() {
		return [16]byte(a[offKey+16:]) == [16]byte(b[offKey+16:])
	}
	return [4]byte(a[offKey+4:]) == [4]byte(b[offKey+4:])
}

// belongs returns the address that counts a connection.
func (t *Table) belongs(e connsync.Entry) *VIP {
	at, found := t.vip(virtual(e))
	if !found {
		at = 0
	}
	return t.vips[at]
}

// Known says whether the table has the connection, and whether just so for most of its time.
func (t *Table) Known(e connsync.Entry) (known, same bool) {
	row := t.row(e)
	return row != nil, row != nil && alike(row, e) && (e.Over() || 3*t.left(row) > 2*int64(e.Timeout()))
}

// row returns the table's entry for a connection, or nil.
func (t *Table) row(e connsync.Entry) connsync.Entry { return t.rowOf(t.keyed(e)) }

func (t *Table) rowOf(k keyed) connsync.Entry {
	s := t.storeOf(k.Entry)
	if place := s.find(k.Entry, k.hash); place >= 0 {
		return s.at(place)
	}
	return nil
}

// alike compares all but the times.
func alike(a, b connsync.Entry) bool {
	return [offTime]byte(a) == [offTime]byte(b) && string(a[offTime+4:]) == string(b[offTime+4:])
}

// sameServer compares the real servers of two entries with one key.
func sameServer(a, b connsync.Entry) bool {
	if a.Is6() {
		return a.Server() == b.Server()
	}
	return [2]byte(a[offPorts+4:]) == [2]byte(b[offPorts+4:]) && [4]byte(a[offKey+8:]) == [4]byte(b[offKey+8:])
}

// put adds or changes a connection. It reports whether it is new (see Change.New), and whether it is a
// template or UDP flow that has got another real server.
func (t *Table) put(v *VIP, e connsync.Entry, hash uint64) (fresh, rerouted bool) {
	deadline := uint32(t.now/time.Second) + grace + untimed
	if s := e.Timeout(); s != 0 {
		deadline += min(s, 1<<30) - untimed
	}
	if e.IsTemplate() {
		t.templates = t.rev
	}
	s := t.storeOf(e)
	var row connsync.Entry
	place := s.find(e, hash)
	if place < 0 {
		if s.len() >= t.maxOf(s) && !t.makeRoom(s, worthOf(e, deadline)) {
			return false, false
		}
		place, fresh = s.add(e, hash), true
		t.edits++
		v.Conns++
		row = s.change(place)
		v.Digest += digestInPlace(row)
	} else if row = s.change(place); !alike(row, e) {
		moved := !sameServer(row, e)
		rerouted = moved && sticks(e)
		// A connection keeps its real server and firewall mark. If they differ, the client has
		// reused its port and the report of the close was lost or overtaken.
		fresh = moved || row.Mark() != e.Mark() || row.Closes() != e.Closes()
		t.edits++
		v.Digest -= digestInPlace(row)
		copy(row, e)
		v.Digest += digestInPlace(row)
	}
	row.SetTimeout(deadline)
	if t.history.used() > 0 {
		t.stampsOf(s).set(place, stamp{})
	}
	return fresh, rerouted
}

// putAll puts the connections of a change, and notes in it which are fresh or have been rerouted.
func (t *Table) putAll(v *VIP, c *Change) {
	var list [32]struct {
		e    connsync.Entry
		hash uint64
	}
	m := connsync.Entries(c.Entries, c.Count)
	for from := 0; from < c.Count; from += len(list) {
		next := list[:min(len(list), c.Count-from)]
		for k := range next {
			e := m.Next()
			next[k].e, next[k].hash = e, t.storeOf(e).hash(e)
		}
		fetched := slot(0)
		for k := range next { // nothing else, so that as many as can be are under way at the same time
			fetched ^= t.rows[next[k].e[0]&1].fetch(next[k].hash)
		}
		t.fetched = fetched
		for k, n := range next {
			k += from
			fresh, rerouted := t.put(v, n.e, n.hash)
			c.note(k, fresh, rerouted)
		}
	}
}

func (t *Table) maxOf(s store) int {
	if _, is := s.(*optioned); is {
		return maxOptioned
	}
	return t.most
}

func (t *Table) remove(s store, place int) {
	row := s.at(place)
	v := t.belongs(row)
	t.edits++
	v.Conns--
	v.Digest -= digest(row)
	s.remove(place)
	if t.history.used() > 0 {
		t.stampsOf(s).remove(place, s.len())
	}
}

// sweep removes what has timed out.
func (t *Table) sweep() {
	t.swept = t.now
	now := uint32(t.now / time.Second)
	for _, s := range t.stores() {
		for place := s.len() - 1; place >= 0; place-- { // the one that takes its place was looked at
			if s.at(place).Timeout() <= now {
				t.expire(s, place, now)
			}
		}
	}
	t.history.swept(t.rev, t.now)
	m := Mark{Rev: t.rev, Digests: map[string]uint64{}}
	for _, v := range t.vips {
		name := ""
		if v.Addr.IsValid() {
			name = v.Addr.String()
		}
		m.Digests[name] = v.Digest
	}
	t.marks = append(t.marks[max(0, len(t.marks)-maxMarks+1):], m)
}

// Apply implements cluster.StateMachine. The result of a batch is an Outcome.
func (t *Table) Apply(e cluster.Entry) (any, error) {
	c, err := t.read(e)
	if err != nil {
		return nil, err
	}
	switch c := c.(type) {
	case *batch:
		return t.take(c), nil
	case claim:
		t.claim(c)
	case elapsed:
		t.elapse(time.Duration(c))
	}
	return nil, nil
}

func (t *Table) elapse(d time.Duration) {
	if t.now += d; t.now-t.swept >= sweepEvery {
		t.rev++
		t.sweep()
	}
}

// Outcome is what became of a batch.
type Outcome struct {
	Stale []netip.Addr // addresses that somebody else owns, or that the sender has released
	// Superseded counts the updates for active-active VIPs that lost to newer information.
	Superseded int
}

func (t *Table) take(b *batch) (out Outcome) {
	t.rev++
	for _, p := range b.parts {
		at, found := t.vip(p.vip)
		if !found || !t.counts(t.vips[at], b.from, p) {
			out.Stale = append(out.Stale, p.vip)
			continue
		}
		if p.seen != nil {
			out.Superseded += t.merge(b.from, p)
			continue
		}
		if at == 0 {
			t.leaveOwned(&p)
		}
		c := Change{Rev: t.rev, VIP: p.vip, From: b.from, Count: p.count, Entries: p.entries,
			fresh: make([]uint64, (p.count+63)/64)}
		t.putAll(t.vips[at], &c)
		t.remember(c)
	}
	return out
}

// leaveOwned removes connections of addresses that have an owner. Who told of them has another
// configuration, or does not know yet.
func (t *Table) leaveOwned(p *part) {
	if len(t.vips) == 1 {
		return
	}
	m := connsync.Entries(p.entries, p.count)
	p.entries, p.count = make([]byte, 0, len(p.entries)), 0
	for e := m.Next(); e != nil; e = m.Next() {
		if t.belongs(e) == t.vips[0] {
			p.entries = connsync.AppendEntry(p.entries, e)
			p.count++
		}
	}
}

// counts says whether a part of a batch is the owner's next word, and takes note of it. What
// belongs to no address has no owner: there each director's words are in order.
func (t *Table) counts(v *VIP, from string, p part) bool {
	if v.Addr.IsValid() {
		if v.Epoch != p.epoch || v.Owner != from || v.Released || p.seq <= v.Seq {
			return false
		}
		v.Seq = p.seq
		return true
	}
	if p.seq <= t.tellers[from] {
		return false
	}
	if len(t.tellers) >= maxTellers {
		clear(t.tellers)
	}
	t.tellers[from] = p.seq
	return true
}

// said returns the number of a director's last batch about an address.
func (t *Table) said(by string, a netip.Addr) uint64 {
	if a.IsValid() {
		return t.VIP(a).Seq
	}
	return t.tellers[by]
}

// claim gives addresses to a new owner, or ends the say of a former one.
func (t *Table) claim(c claim) {
	t.rev++
	t.claimed = t.rev
	added := false
	for _, want := range c.vips {
		at, found := t.vip(want.addr)
		if !found {
			if c.release || want.epoch != 0 || len(t.vips) >= maxVIPs && !t.forget() {
				continue
			}
			at, _ = t.vip(want.addr)
			t.vips = slices.Insert(t.vips, at, &VIP{Addr: want.addr, Epoch: t.epochs})
			want.epoch, added = t.epochs, true
		}
		v := t.vips[at]
		switch {
		case v.Epoch != want.epoch: // somebody was faster
		case !c.release:
			v.Epoch, v.Owner, v.Released, v.Seq = v.Epoch+1, c.from, false, 0
		case v.Owner == c.from:
			v.Released = true
		}
	}
	if added && t.vips[0].Conns > 0 {
		t.recount()
	}
}

// forget makes room for other addresses. An owner that still has one of these claims it again.
func (t *Table) forget() bool {
	before := len(t.vips)
	t.vips = slices.DeleteFunc(t.vips, func(v *VIP) bool {
		if !v.Addr.IsValid() || v.Conns > 0 {
			return false
		}
		t.epochs = max(t.epochs, v.Epoch)
		return true
	})
	return len(t.vips) < before
}

// recount gives new addresses those of their connections that are here already.
func (t *Table) recount() {
	for _, v := range t.vips {
		v.Conns, v.Digest = 0, 0
	}
	for _, s := range t.stores() {
		for place := range s.len() {
			row := s.at(place)
			v := t.belongs(row)
			v.Conns++
			v.Digest += digest(row)
		}
	}
}

// Elapsed implements cluster.StateMachine. While there are no connections time does not matter.
func (t *Table) Elapsed(d time.Duration) []byte {
	if t.Len() == 0 && t.history.empty() {
		return nil
	}
	return elapsed(min(d, maxElapsed)).encode()
}

// Nothing implements cluster.StateMachine.
func (t *Table) Nothing(id cluster.RequestID) []byte { return append([]byte{kindNothing}, id[:]...) }

// Version implements cluster.StateMachine.
func (t *Table) Version() int { return 1 }
