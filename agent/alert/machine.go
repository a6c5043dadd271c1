package alert

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/config"
	"quorate/internal/rules/problem"
	"quorate/node"
)

// How long what belongs together is waited for, and how often there is a message.
const (
	// Gather is the time from an event to its message. Others that follow from it are in it too.
	Gather = 8 * time.Second
	// Hold is how long a problem has to last.
	Hold = 4 * time.Second

	lostAfter = 6 * time.Second // from the silence of a member to its message
	election  = 2 * time.Second // an owner that lasts no longer only lost the first election
	lookSoon  = 2 * time.Second // while something is about to be told
	lookEvery = 10 * time.Second
	tellEvery = 15 * time.Second // the others, again
	calm      = time.Hour        // after which a thing that has flapped is like any other
	slack     = 10 * time.Second // between what two directors take for the time of one event
	late      = 10 * time.Minute // an event that is older than the last one by more: a clock was set
	keep      = 20000            // most records that are shared with the other directors
)

// Machine is one director's. Its caller is one goroutine; times are instants of a clock that never
// jumps, but for those of events.
type Machine struct {
	now      time.Duration
	sends    bool
	records  map[string]*record
	names    map[string]string // of what was renamed: those in the keys, by the present ones
	sent     []time.Duration   // messages of the last hour
	last     map[string]bool   // instances and services of the last status
	pushed   time.Duration     // when a status first showed the present generation
	pushedAs int64             // that generation
	lost     silence
	repeats  repeats
	nextLook time.Duration
	nextTell time.Duration
	news     bool          // for the others
	parts    bool          // it sends no more, and says a last time what people know: the others may not have heard
	parted   time.Duration // when it last had the role of sender
	id       int
	out      []Action
}

// silence is the state of Role.Silent.
type silence struct {
	on    bool
	fresh bool // no status has been seen since it began
	since time.Duration
}

// record is what is known of one thing.
type record struct {
	alert   Alert
	state   string
	changed time.Time
	told    Told
	toldAt  time.Duration // instant of the last message about it
	count   int           // see Told
	unsent  int           // changes that nobody was told of
	first   time.Duration // instant of the first of them
	flight  int           // the Send that has it; 0: none
	flown   Told          // what that says
	flying  int           // changes in it
	seen    time.Duration // of what is read from the status: since when it is as in next
	next    string
	began   time.Duration // since when the status shows it with any severity
	// unplanned says that an unsent move before the last one was not asked for by an operator.
	unplanned bool
	// causeDue is until when the message about a move waits for its cause; 0: it does not wait.
	causeDue  time.Duration
	from      string     // the owner before the last move, by the journals
	split     splitBrain // the last one that a status showed after its end
	confirmed bool       // this sender has seen the alert open
}

// New returns the machine of a director that knows what was told before.
func New(now time.Duration, before []Told) *Machine {
	m := &Machine{now: now, records: map[string]*record{}, names: map[string]string{}, nextTell: now + tellEvery}
	m.heard(before)
	return m
}

// Step takes an input.
func (m *Machine) Step(now time.Duration, ev Event) {
	m.now = max(m.now, now)
	switch ev := ev.(type) {
	case Entry:
		m.happened(ev.Entry)
	case Looked:
		m.nextLook = m.now + lookEvery
		if ev.Status != nil && m.sends {
			m.look(ev.Status)
			m.planRepeats(ev.Status)
		}
		if at, ok := m.due(); ok && at-m.now < Gather { // it may be over before anybody reads it
			m.nextLook = min(m.nextLook, m.now+lookSoon)
		}
	case Heard:
		m.heard(ev.List)
	case Role:
		if ev.Sends && !m.sends {
			m.begin()
		}
		if m.sends {
			m.parted = m.now
		}
		if m.parts = !ev.Sends && (m.parts || m.sends); m.parts {
			m.nextTell = m.now + Hold // before the next one tells people again
		}
		m.sends = ev.Sends
		if on := ev.Sends && ev.Silent > 0; on && !m.lost.on {
			m.lost, m.nextLook = silence{true, true, m.now - min(ev.Silent, lostAfter)}, m.now
		} else if !on {
			m.lost = silence{}
		}
	case Delivered:
		m.delivered(ev)
	}
	m.send()
}

// begin forgets all that people do not know: the status says how it is now.
func (m *Machine) begin() {
	for _, r := range m.records {
		t := r.told
		*r = record{alert: t.Alert, state: t.State, changed: t.At, told: t, toldAt: r.toldAt, count: r.count,
			next: t.State, seen: m.now}
	}
	m.nextLook, m.repeats.started = m.now, false
}

// Ready returns what to do, once.
func (m *Machine) Ready() []Action {
	if m.sends && m.now >= m.nextLook {
		m.nextLook = m.now + lookEvery // unless the answer comes first
		m.out = append(m.out, Look{})
	}
	if m.news || (m.sends || m.parts) && m.now >= m.nextTell {
		m.parts = m.parts && m.now < m.parted+time.Minute // its streams may take that long to reconnect
		m.news, m.nextTell = false, m.now+tellEvery
		m.out = append(m.out, Tell{m.Told()})
	}
	m.repeat()
	out := m.out
	m.out = nil
	return out
}

// Deadline is when a Tick is wanted.
func (m *Machine) Deadline() (time.Duration, bool) {
	if !m.sends {
		return m.nextTell, m.parts
	}
	at := min(m.nextLook, m.nextTell)
	if m.repeats.started {
		at = min(at, m.repeats.next)
	}
	if due, ok := m.due(); ok {
		at = min(at, due)
	}
	return at, true
}

// happened takes moves of addresses, and looks soon when something else may be wrong.
func (m *Machine) happened(e node.Entry) {
	switch {
	case e.Event == node.EventVRRPMaster && e.From == "INIT" && e.Reason == "startup": // it went on
	case e.To == "over":
		m.nextLook = min(m.nextLook, m.now+lookSoon)
	case e.Event == node.EventVRRPMaster:
		m.moved(e.Instance, e.Node, e.Reason, e.Time)
	case e.Event == node.EventConfigRenamed:
		m.nextLook = m.now
	case e.Warn && !e.Event.IsNoise(), e.Event == node.EventCheckDown, e.Event == node.EventQuorumLost:
		m.nextLook = min(m.nextLook, m.now+lookSoon)
	}
}

// key stays the same when a push renames something.
func (m *Machine) key(what, subject string) string {
	return what + " " + cmp.Or(m.names[subject], subject)
}

// moved notes who owns an instance. What an operator wanted is no reason to wake anybody.
func (m *Machine) moved(instance, owner, reason string, at time.Time) {
	a := Alert{Key: m.key("vip", instance), Kind: Moved, Subject: instance, Severity: config.SeverityWarning,
		Since: at}
	if reason == "order" {
		a.Severity = config.SeverityInfo
	}
	m.change(owner, at, a)
}

// change notes that a thing has come to another state, or an address back to the same owner.
func (m *Machine) change(state string, at time.Time, a Alert) {
	r := m.records[a.Key]
	if r == nil {
		r = &record{}
		m.records[a.Key] = r
	}
	same := r.state == state && (a.Kind != Moved || !at.After(r.changed.Add(slack)))
	if old := r.changed.Sub(at); same || old > slack && old < late {
		return
	}
	hadOwner := r.told.State != "" || r.from != "" // otherwise the last change was the first election
	wasUnplanned := hadOwner && r.alert.Cause != "" && r.alert.Severity != config.SeverityInfo
	r.unplanned = r.unsent > 0 && (r.unplanned || wasUnplanned)
	if r.unsent == 0 {
		r.causeDue = 0
	}
	if a.Kind == Moved && a.Severity != config.SeverityInfo {
		// A drain or failover ends in an ordinary preemption. Only its cause shows that it was planned.
		r.causeDue = cmp.Or(r.causeDue, m.now+Hold)
	}
	if a.Kind == Moved && r.told.State == "" && r.state != "" && at.Sub(r.changed) > election {
		r.from = r.state // nobody has been told of that owner yet
	}
	r.state, r.changed, r.alert, r.next = state, at, a, state
	if r.unsent++; r.unsent == 1 {
		r.first = m.now
	}
	m.nextLook = min(m.nextLook, m.now+lookSoon)
}

// heard takes what another director has sent.
func (m *Machine) heard(list []Told) {
	for _, t := range list {
		r := m.records[t.Alert.Key]
		if r == nil {
			r = &record{}
			m.records[t.Alert.Key] = r
		}
		if !t.At.After(r.told.At) {
			continue
		}
		if t.SplitUntil.Before(r.told.SplitUntil) {
			t.SplitUntil = r.told.SplitUntil
		}
		r.told, r.toldAt, r.count = t, m.now, t.Count
		if r.unsent == 0 || r.state == t.State && !r.changed.After(t.At.Add(slack)) {
			r.state, r.changed, r.alert, r.next = t.State, t.At, t.Alert, t.State
			r.unsent, r.flight = 0, 0
		}
	}
}

// Told is up to which state people know of each thing, the last ones first.
func (m *Machine) Told() []Told {
	var list []Told
	for _, r := range m.records {
		if !r.told.At.IsZero() {
			list = append(list, r.told)
		}
	}
	slices.SortFunc(list, func(a, b Told) int {
		return cmp.Or(b.At.Compare(a.At), cmp.Compare(a.Alert.Key, b.Alert.Key))
	})
	return list[:min(len(list), keep)]
}

// ToldAt is the time of the last reported change of an object; zero if none was reported.
func (m *Machine) ToldAt(key string) time.Time {
	if r := m.records[key]; r != nil {
		return r.told.At
	}
	return time.Time{}
}

// rest is how long nobody is told again of a thing that changes all the time: after the sixth
// message two minutes, then four, up to an hour. An urgent problem that begins again waits far less.
func (r *record) rest() time.Duration {
	const free = 6
	if r.count < free {
		return 0
	}
	if a := r.alert; a.Kind == Problem && r.state != "" && a.urgent() {
		return 30 * time.Second
	}
	return min(2*time.Minute<<min(r.count-free, 10), calm)
}

// due is when the next message is to be sent.
func (m *Machine) due() (at time.Duration, ok bool) {
	for _, r := range m.records {
		if r.unsent > 0 && r.flight == 0 {
			d := max(r.first+Gather, r.toldAt+r.rest(), r.settled())
			if n := len(m.sent); n > 0 {
				d = max(d, m.sent[n-1]+m.gap(r.alert))
			}
			if !ok || d < at {
				at, ok = d, true
			}
		}
	}
	return at, ok
}

// settled is when it is certain how a thing is that the last status has shown otherwise: nobody is to
// read that something is wrong which is over. It may come and go all the time. A move is
// certain once its cause is known.
func (r *record) settled() time.Duration {
	if r.alert.Kind == Moved {
		return r.causeDue
	}
	if r.alert.Kind != Problem || r.next == r.state || r.isNewAndLasts() {
		return 0
	}
	return min(r.seen, r.first+Gather) + Hold + lookSoon // the look that says so comes first
}

func (a Alert) urgent() bool {
	return a.Severity == config.SeverityCritical || a.Code == string(problem.Unreachable)
}

// gap is the least time between a message and the next: the more there were in the last hour, the
// longer. An urgent alert waits for none of them.
func (m *Machine) gap(a Alert) time.Duration {
	switch n := len(m.sent); {
	case n < 5 || a.urgent():
		return Gather
	case n < 15:
		return time.Minute
	}
	return 5 * time.Minute
}

func (m *Machine) send() {
	m.sent = slices.DeleteFunc(m.sent, func(at time.Duration) bool { return m.now-at >= time.Hour })
	if at, ok := m.due(); !m.sends || !ok || m.now < at {
		return
	}
	m.id++
	s := Send{ID: m.id}
	for _, key := range slices.Sorted(maps.Keys(m.records)) {
		r := m.records[key]
		if r.unsent == 0 || r.flight != 0 || m.now < max(r.toldAt+r.rest(), r.settled()) {
			continue
		}
		a, worth := r.words()
		if !worth {
			r.unsent = 0
			continue
		}
		if m.now-r.toldAt > max(calm, 2*r.rest()) {
			r.count = 0
		}
		r.flight, r.flying, r.causeDue = m.id, r.unsent, 0
		r.flown = Told{Alert: a, State: r.state, At: r.changed, Count: r.count + 1, SplitUntil: r.splitUntil()}
		s.Alerts = append(s.Alerts, a)
	}
	if len(s.Alerts) > 0 {
		slices.SortStableFunc(s.Alerts, byRank)
		m.sent = append(m.sent, m.now)
		m.out = append(m.out, s)
	}
}

// delivered notes that people know.
func (m *Machine) delivered(d Delivered) {
	for _, r := range m.records {
		if d.ID == 0 || r.flight != d.ID {
			continue
		}
		if r.flight = 0; d.Back {
			continue
		}
		r.told, r.toldAt, r.count = r.flown, m.now, r.flown.Count
		r.unsent, r.unplanned = max(0, r.unsent-r.flying), false
		r.first = m.now
		m.news = true
	}
}

// words are what people are told of the changes of a thing; they are not worth it if it lasts, and
// is as they know it.
func (r *record) words() (Alert, bool) {
	a := r.alert
	if r.unsent > 1 {
		a.Times = r.unsent
	}
	if a.Kind == Moved {
		from := cmp.Or(r.told.State, r.from)
		if r.unplanned {
			a.Severity = config.SeverityWarning
		}
		if a.Name, a.What = a.Subject, movedText(from, r.state); from == "" && !isSplit(r.state) {
			a.Severity = config.SeverityInfo
		}
		if r.hasUnreportedSplit() {
			a.What, a.Severity, a.Since, a.Times = r.split.text(r.state), config.SeverityWarning, r.split.ended, 0
		}
		if isSplit(from) { // the last move is how the split brain began, not how it ended
			a.Because, a.Cause = "", ""
		}
		a.Todo = "clusterctl why " + shellescape.Quote(a.Subject)
		return a, true
	}
	if r.state == "" {
		a = r.told.Alert
		a.Over, a.Since, a.Because, a.Times = true, r.changed, "", 0
	}
	return a, r.state != r.told.State
}

// movedText says where addresses were and are.
func movedText(from, to string) string {
	switch {
	case isSplit(to):
		return "had several owners at once (split brain): " + to
	case isSplit(from):
		return "went back to a single owner: " + to
	case from == "":
		return "is now owned by " + to
	case from == to:
		return "returned to " + to
	}
	return "moved from " + from + " to " + to
}

// rank is the higher the sooner people should read it.
func (a Alert) rank() int {
	if a.Over {
		return 0
	}
	return 1 + slices.Index([]string{config.SeverityInfo, config.SeverityWarning, config.SeverityCritical},
		a.Severity)
}

// byRank has what matters first, and what the rest follows from.
func byRank(a, b Alert) int {
	place := func(k Kind) int { return slices.Index([]Kind{Moved, Problem, Service, Server}, k) }
	return cmp.Or(cmp.Compare(b.rank(), a.rank()), cmp.Compare(place(a.Kind), place(b.Kind)))
}
