package holder

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"quorate/cluster"
)

// TestOneHolder: however late answers are, however often directors and vrrp workers die, no
// instance may be owned by two directors at the same instant, nor by nobody for ever.
func TestOneHolder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newLab(t)
		for range 300 {
			w.step(t)
		}
		w.calm(t)
	})
}

// TestLostAfterACut: a director comes back from a cut at the moment at which the owner is cut off, and
// nobody gives leases. It is no owner before the lease of that one has ended.
func TestLostAfterACut(t *testing.T) {
	owner, back := New(time.Minute, "d1"), New(time.Minute, "d2")
	var told [2]Holding
	run := func(now time.Duration, k int, h *Holder, ev Event) {
		h.Step(now, ev)
		for _, a := range h.Ready() {
			switch a := a.(type) {
			case Grant:
				if k == 0 {
					h.Step(now, Answered{ID: a.ID, Lease: 7})
				}
			case Tell:
				told[k] = a.Holding
			}
		}
	}
	const from = time.Minute + 10*time.Second
	run(from, 0, owner, Keys{})
	run(from, 0, owner, Want{Number: 1, Names: []string{"A"}})
	run(from, 0, owner, Want{Number: 2, Names: []string{"A"}, Mark: told[0].Mark})
	run(from, 0, owner, Keys{[]cluster.KV{{Key: Prefix + "A", Value: []byte(`{"director":"d1"}`), ModRev: 1, Lease: 7}}})
	if told[0].Until < from+TTL/2 || len(told[0].Names) != 1 {
		t.Fatalf("the owner has %+v", told[0])
	}
	run(from, 1, back, Keys{})
	run(from, 1, back, Lost{Is: true})
	for now := from; now < from+3*TTL; now += 100 * time.Millisecond {
		run(now, 1, back, Want{Number: 1, Names: []string{"A"}})
		if told[1].Lost != (now >= from+TTL) {
			t.Fatalf("after %v, with the owner's lease lasting %v: %+v", now-from, told[0].Until-from, told[1])
		}
	}
}

// prepared returns a lab in which d1 owns A and has just ended its workers for an upgrade. d2 wants A too.
func prepared(t *testing.T) (w *lab, d1 *director) {
	t.Helper()
	w = &lab{m: cluster.NewMachine(), beat: 100 * time.Millisecond}
	for _, name := range []string{"d1", "d2"} {
		d := &director{name: name, worker: true, since: map[string]uint64{}, speed: 1000}
		d.h = New(w.at(d), name)
		w.directors = append(w.directors, d)
	}
	d1 = w.directors[0]
	d1.wants("A")
	w.expect(t, 2*TTL)
	w.directors[1].wants("A")
	w.run(d1, Upgrading{})
	if w.expect(t, 200*time.Millisecond, "d1"); !d1.h.Prepared() {
		t.Fatal("the upgrade cannot go on")
	}
	d1.h, d1.worker = nil, false
	return w, d1
}

// expect lets time pass, in which A has at most one owner, and the named one if there is one.
func (w *lab) expect(t *testing.T, d time.Duration, owner ...string) {
	t.Helper()
	for end := w.now + d; w.now < end; w.pass(20 * time.Millisecond) {
		w.exchange()
		if is := w.owners("A"); len(is) > 1 || owner != nil && !slices.Equal(is, owner) {
			t.Fatalf("at %v the owners are %v", w.now, is)
		}
	}
}

// The owner keeps its lease while it has no workers for longer than TTL, and a power loss right afterwards
// costs no more than at any other time.
func TestSlowUpgrade(t *testing.T) {
	w, d1 := prepared(t)
	w.expect(t, TTL+2*time.Second, "d1")
	d1.worker = true
	w.replace(d1)
	w.expect(t, 200*time.Millisecond, "d1")
	d1.h, d1.worker = nil, false
	w.expect(t, TTL+500*time.Millisecond)
	w.expect(t, time.Second, "d2")
}

// The longer lease stays in the store as long as the vrrp worker has not heard that it was shortened.
func TestUpgradeUnconfirmed(t *testing.T) {
	w, d1 := prepared(t)
	w.replace(d1)
	w.run(d1, d1.want) // it waited in the socket
	w.expect(t, UpgradeTTL+time.Second)
	w.expect(t, time.Second, "d2")
}

// lab is a store with directors around it. Its clock and theirs run at different speeds.
type lab struct {
	now       time.Duration
	m         *cluster.Machine
	directors []*director
	pending   []pending
	elapsed   time.Duration // as the log has it
	beat      time.Duration // how often the leader says how much time has passed
}

type director struct {
	name   string
	speed  time.Duration // of its clock: so many of 1000
	h      *Holder
	told   Holding
	want   Want
	since  map[string]uint64 // by instance: the Want that it is in since then
	worker bool
	inbox  []Holding // told, but not read yet
}

// wants is what a vrrp worker says when it has let go of what it wants no more.
func (d *director) wants(names ...string) Want {
	if !slices.Equal(names, d.want.Names) {
		d.want = Want{Number: d.want.Number + 1, Names: names, Mark: d.told.Mark}
	}
	for _, n := range []string{"A", "B"} {
		if !slices.Contains(names, n) {
			delete(d.since, n)
		} else if d.since[n] == 0 {
			d.since[n] = d.want.Number
		}
	}
	return d.want
}

type pending struct {
	d    *director
	h    *Holder
	a    Action
	done *Answered
}

func newLab(t *rapid.T) *lab {
	w := &lab{m: cluster.NewMachine(),
		beat: time.Duration(rapid.IntRange(1, 50).Draw(t, "beat")) * 20 * time.Millisecond}
	for i := range 3 {
		d := &director{name: fmt.Sprintf("d%d", i+1), worker: true, since: map[string]uint64{},
			speed: rapid.SampledFrom([]time.Duration{1000, 960, 1040}).Draw(t, "speed")}
		d.h = New(w.at(d), d.name)
		w.directors = append(w.directors, d)
	}
	return w
}

func (w *lab) at(d *director) time.Duration { return time.Minute + w.now*d.speed/1000 }

func (w *lab) keys() Keys { return Keys{w.m.Range(Prefix)} }

// run gives a director an event.
func (w *lab) run(d *director, ev Event) {
	if d.h == nil {
		return
	}
	d.h.Step(w.at(d), ev)
	for _, a := range d.h.Ready() {
		if tell, ok := a.(Tell); ok {
			d.inbox = append(d.inbox, tell.Holding)
			continue
		}
		w.pending = append(w.pending, pending{d: d, h: d.h, a: a})
	}
}

// read has the vrrp worker take one message, and confirm it.
func (w *lab) read(d *director) {
	if d.worker && len(d.inbox) > 0 {
		d.told, d.inbox = d.told.Then(d.inbox[0]), d.inbox[1:]
		d.want.Mark = d.told.Mark
		w.run(d, d.want)
	}
}

// replace starts another cluster worker.
func (w *lab) replace(d *director) {
	w.pass(time.Millisecond)
	d.h = New(w.at(d), d.name)
	w.run(d, w.keys())
	if d.worker {
		w.run(d, d.want)
	}
}

// exchange delivers everything that is on its way.
func (w *lab) exchange() {
	for _, d := range w.directors {
		if d.worker {
			w.run(d, d.want)
		}
		w.run(d, w.keys())
		for d.worker && len(d.inbox) > 0 {
			w.read(d)
		}
	}
	for k := 0; k < 20 && len(w.pending) > 0; k++ {
		w.answer(0, false)
	}
}

func (w *lab) step(t *rapid.T) {
	d := rapid.SampledFrom(w.directors).Draw(t, "director")
	switch rapid.IntRange(0, 16).Draw(t, "what") {
	case 0, 1:
		var names []string
		for _, n := range []string{"A", "B"} {
			if rapid.Bool().Draw(t, n) {
				names = append(names, n)
			}
		}
		if d.worker {
			w.run(d, d.wants(names...))
		}
	case 2: // the cluster worker dies, and another one starts
		w.replace(d)
	case 9:
		w.run(d, Upgrading{})
	case 10:
		w.read(d)
	case 11, 12, 13:
		w.exchange()
	case 3: // the vrrp worker stands still; its fence ends with its leases
		d.worker = false
	case 4:
		if !d.worker {
			d.worker = true
			w.run(d, Begun{})
			w.run(d, d.want)
		}
	case 5, 6, 7, 8:
		w.answer(rapid.IntRange(0, max(0, len(w.pending)-1)).Draw(t, "which"),
			rapid.IntRange(0, 9).Draw(t, "lost") == 0)
	default:
		w.pass(time.Duration(rapid.IntRange(1, 1500).Draw(t, "ms")) * time.Millisecond)
	}
	w.judge(t)
}

// answer has the store carry out a request, or answer one that it has carried out.
func (w *lab) answer(k int, lost bool) {
	if k >= len(w.pending) {
		return
	}
	p := &w.pending[k]
	if p.done == nil {
		p.done = &Answered{}
		switch a := p.a.(type) {
		case Grant:
			id, err := w.lease(cluster.LeaseChange{Kind: cluster.LeaseGrant, Time: a.TTL})
			*p.done = Answered{a.ID, id, err}
		case KeepAlive:
			_, err := w.lease(cluster.LeaseChange{Kind: cluster.LeaseKeepAlive, ID: a.Lease})
			*p.done = Answered{ID: a.ID, Err: err}
		case Write:
			_, err := w.m.Execute(cluster.Command{Txn: a.Txn})
			*p.done = Answered{ID: a.ID, Err: err}
		}
		if lost {
			p.done.Err = cluster.ErrTimeout
		}
		return
	}
	done := *p
	w.pending = slices.Delete(w.pending, k, k+1)
	if done.h == done.d.h { // else who has asked is dead
		w.run(done.d, *done.done)
	}
}

func (w *lab) lease(l cluster.LeaseChange) (cluster.LeaseID, error) {
	res, err := w.m.Execute(cluster.Command{Lease: l})
	if failed, is := res.(error); is {
		err = failed
	}
	id, _ := res.(cluster.LeaseID)
	return id, err
}

// pass lets time go by, in pieces as the deadlines have it.
func (w *lab) pass(d time.Duration) {
	for end := w.now + d; w.now < end; {
		w.now = min(end, w.now+20*time.Millisecond)
		if w.now-w.elapsed >= w.beat {
			_, _ = w.lease(cluster.LeaseChange{Kind: cluster.LeaseElapse, Time: w.now - w.elapsed})
			w.elapsed = w.now
		}
		for _, d := range w.directors {
			if d.h == nil {
				continue
			}
			if at, ok := d.h.Deadline(); ok && at <= w.at(d) {
				w.run(d, Tick{})
			}
		}
	}
}

func (w *lab) owners(name string) (list []string) {
	for _, d := range w.directors {
		if since := d.since[name]; since > 0 && since <= d.told.Want && w.at(d) < d.told.Until &&
			slices.Contains(d.told.Names, name) {
			list = append(list, d.name)
		}
	}
	return list
}

func (w *lab) judge(t *rapid.T) {
	for _, name := range []string{"A", "B"} {
		if list := w.owners(name); len(list) > 1 {
			t.Fatalf("%v: %s is owned by %v", w.now, name, list)
		}
	}
}

// calm answers everything for a while: then somebody who wants it has each lease.
func (w *lab) calm(t *rapid.T) {
	for _, d := range w.directors {
		d.worker = true
		if d.h.upgrade.begun {
			w.replace(d)
		}
		w.run(d, Begun{})
		d.wants("A", "B")
	}
	for range 300 {
		w.pass(100 * time.Millisecond)
		w.exchange()
		w.judge(t)
	}
	for _, name := range []string{"A", "B"} {
		if len(w.owners(name)) != 1 {
			t.Fatalf("%s is owned by %v in the end", name, w.owners(name))
		}
	}
}
