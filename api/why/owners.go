package why

import (
	"net/netip"
	"slices"
	"time"

	"quorate/api"
	"quorate/node"
	"quorate/vrrp"
)

// past is what the journals say of one instance.
type past struct {
	*api.Events
	whole   []node.Entry // also those after the move that is being explained
	states  []node.Entry // its changes of state that have moved something
	passing []node.Entry // takeovers that were over at once, see withoutPassing
}

// passed says whether a director was owner for a moment only, about that time.
func (p *past) passed(name string, at time.Time) bool {
	return slices.ContainsFunc(p.passing, func(e node.Entry) bool {
		return e.Node == name && at.Sub(e.Time).Abs() <= api.MoveSpan
	})
}

// foundNoOwner reports whether a new owner had heard no other, apart from one that was MASTER only for a moment.
func (p *past) foundNoOwner(t node.Entry) bool {
	heard := heardOwner(t)
	return heard == "" || p.passed(p.Addresses[heard], t.Time)
}

// overtaken returns the takeover of a backup that noticed the loss of the owner first, and that t preempted
// at once. It returns nil if there is none.
func (p *past) overtaken(t node.Entry) *node.Entry {
	if t.Reason != "preempt" {
		return nil
	}
	return find(p.passing, func(e node.Entry) bool {
		return lostOwner(e) && e.Node == p.Addresses[heardOwner(t)] && t.Time.Sub(e.Time).Abs() < passingSpan
	})
}

// lostOwner reports whether a takeover replaced an owner that went silent or released the VIP.
func lostOwner(t node.Entry) bool {
	return heardOwner(t) != "" && (t.Reason == "master-down" || t.Reason == "priority-zero")
}

// reign says that a director had the addresses at an instant: by its own word, or since another one
// gave way to it. One whose journal is not there is known by the latter only.
type reign struct {
	who string // a director, or the address of an owner that is none
	at  time.Time
	by  string // who gave way to it; empty: its own word
}

// heardOwner is the other owner that a change of state was about: the one before a takeover, or the
// one that a director gave way to.
func heardOwner(e node.Entry) string {
	if e.Facts.Peer.IsValid() {
		return e.Facts.Peer.WithZone("").String()
	}
	return ""
}

// leaseWentElsewhere reports whether an owner yielded to a director that asked for its lease, and another
// director got that lease.
func (p *past) leaseWentElsewhere(yield node.Entry) bool {
	next := find(p.states, func(e node.Entry) bool { return e.To == "MASTER" && e.Time.After(yield.Time) })
	return next != nil && next.Node != p.sender(yield) && next.Time.Sub(yield.Time) < time.Second &&
		beginning(p.Entries, yield).Facts.Case == vrrp.CaseWaiting
}

// reigns lists who had the addresses, in the order of time.
func (p *past) reigns() (list []reign) {
	for _, e := range p.states {
		if e.To == "MASTER" {
			list = append(list, reign{who: e.Node, at: e.Time})
		}
		heard := heardOwner(e)
		if !GaveWay(e) || heard == "" || p.leaseWentElsewhere(e) {
			continue
		}
		who := p.Addresses[heard]
		if p.passed(who, e.Time) {
			continue
		}
		if who == "" {
			// The owner's own word of the same move has its name.
			if slices.ContainsFunc(p.states, func(o node.Entry) bool {
				return o.To == "MASTER" && o.Node != e.Node && o.Time.Sub(e.Time).Abs() <= api.MoveSpan
			}) {
				continue
			}
			who = heard
		}
		list = append(list, reign{who, e.Time, e.Node})
	}
	return list
}

// A VIP flaps if it moves more than flapMoves times within flapSpan, as in the alert QuorateFlapping.
const (
	flapMoves = 3
	flapSpan  = 10 * time.Minute
)

// movesUntil counts the changes of owner in the flapSpan before a move, except those that an operator
// asked for. It returns 0 if the last one is such a move. The journal of one of the two owners is enough,
// so an owner that crashes is counted too.
func (p *past) movesUntil(end time.Time) (n int) {
	list := slices.CompactFunc(p.reigns(), func(a, b reign) bool { return a.who == b.who })
	for k := len(list) - 1; k > 0 && end.Sub(list[k].at) <= flapSpan; k-- {
		if list[k].at.Sub(list[0].at) < passingSpan {
			break // the first election, in which the directors start at slightly different times
		}
		if !p.requested(list[k-1], list[k]) {
			n++
		} else if n == 0 {
			break
		}
	}
	return n
}

// requested reports whether an operator caused a change of owner. Only some of those transitions have the
// reason "order". After an undrain, for example, the priority changes and an ordinary preemption follows.
func (p *past) requested(from, to reign) bool {
	override := false
	for _, e := range p.Entries {
		if e.Event == node.EventVRRPPriority && (e.Node == from.who || e.Node == to.who) &&
			e.Time.After(from.at) && !e.Time.After(to.at) {
			override = e.Facts.Override != ""
		}
	}
	for _, e := range p.states {
		switch {
		case e.Time.Sub(to.at).Abs() > api.MoveSpan:
		case e.Reason == "order":
			return true
		case e.Node == to.who && e.Reason == "master-down", e.Node == from.who && e.From == "MASTER" && e.To != "BACKUP":
			override = false // the owner failed or was stopped
		}
	}
	return override
}

// lastMove finds the last takeover, what the owner before said when it left, and who that was. If
// the owner left and nobody has taken over, its leaving is the move.
func (p *past) lastMove() (t node.Entry, left *node.Entry, old string) {
	states := p.states
	took, gone := -1, -1
	for k, e := range states {
		if e.To == "MASTER" {
			took = k
		}
		if e.From == "MASTER" {
			gone = k
		}
	}
	if took < 0 && gone < 0 {
		return states[len(states)-1], nil, ""
	}
	if took < 0 || gone > took && (states[gone].Node == states[took].Node ||
		states[gone].Time.Sub(states[took].Time) > api.MoveSpan) {
		took = stillOwner(states, states[gone].Node)
		replaced := took > lastTakeover(states, states[gone].Node)
		if replaced && !GaveWay(states[gone]) {
			replaced, _ = p.stillMaster(states[took].Node, states[took].Time)
		}
		if !replaced {
			return states[gone], &states[gone], states[gone].Node
		}
		old = states[gone].Node // it went on beside the new owner for some time
	}
	t = states[took]
	if isAdoption(t) {
		return t, nil, ""
	}
	last, since := p.ownerBefore(t)
	if last != "" {
		old = last
	}
	for k, e := range states {
		if e.From == "MASTER" && e != t && (e.Node != t.Node || e.Time.Before(t.Time)) &&
			e.Time.Sub(t.Time) <= api.MoveSpan && !e.Time.Before(since) && (old == "" || e.Node == old) {
			old, left = e.Node, &states[k]
		}
	}
	return t, left, old
}

// ownerBefore is who had the addresses before a takeover, and since when: what it said earlier is
// of another move. It is the same director if nobody had them meanwhile.
func (p *past) ownerBefore(t node.Entry) (who string, since time.Time) {
	heard := heardOwner(t)
	if who = p.Addresses[heard]; p.passed(who, t.Time) {
		who, heard = "", ""
	}
	var last reign
	reigns := p.reigns()
	handover := func(r reign) bool { // the same move, which the old owner logged first
		return r.by != "" && r.who == t.Node && t.Time.Sub(r.at) <= handoverSpan(t)
	}
	if at := slices.IndexFunc(reigns, handover); at >= 0 && t.Reason == "priority-zero" && reigns[at].at.Before(t.Time) {
		who = reigns[at].by // the priority 0 advert is from an earlier owner
	}
	for _, r := range reigns {
		if handover(r) {
			continue
		}
		if r.at.Before(t.Time) && (who == "" || r.who == who) {
			last = r
		}
	}
	if who == "" && (heard == "" || p.mayHaveSent(last, heard, t)) {
		who = last.who
	}
	if who == "" {
		who = heard
	}
	return who, last.at
}

// mayHaveSent reports whether the last known owner can be the one that the takeover t replaced, although
// no member has the address heard. A removed director's reign is in no journal, so it may have come between.
func (p *past) mayHaveSent(last reign, heard string, t node.Entry) bool {
	if _, err := netip.ParseAddr(last.who); err == nil {
		return last.who == heard
	}
	lastAdvert := t.Time.Add(-t.Gap)
	return last.who != t.Node && !slices.ContainsFunc(p.states, func(e node.Entry) bool {
		left := e.Node == last.who && e.From == "MASTER" && e.Time.After(last.at)
		return left && lastAdvert.Sub(e.Time) > noticeSpan
	})
}

// handoverSpan is how long before the takeover t the previous owner may have yielded to it, as it does
// before it gives up a lease. An earlier yield was to another daemon on that host, because a director
// that starts as a backup waits longer.
func handoverSpan(t node.Entry) time.Duration {
	if t.Reason == "order" {
		return api.MoveSpan
	}
	return time.Second
}

// livedOn says whether a director that was not heard any more has gone on all the same: it answers,
// and has neither been started since nor slept.
func (p *past) livedOn(name string, t node.Entry) bool {
	if _, err := netip.ParseAddr(name); err == nil {
		return false // not a director, so there is no journal to tell
	}
	_, silent := p.Silent[name]
	return !silent && !slices.ContainsFunc(p.Entries, func(e node.Entry) bool {
		return e.Node == name && e.Time.After(t.Time.Add(-causeSpan)) &&
			(e.Event == node.EventConfigApplied && e.First || e.Event == node.EventWorkerDied ||
				e.Reason == "stall")
	})
}

// passingSpan is how long the second best may be owner before the best one is: backups wait for
// different times.
const passingSpan = 2 * time.Second

// crossingSpan is how long after one backup's takeover another may take over without having missed an
// advert. It covers the delay of the first advert on a busy host, and a small clock difference.
const crossingSpan = 250 * time.Millisecond

// crossed reports whether the takeover states[k] raced with one just before it, whose director was
// still MASTER when the later one yielded in states[end].
func crossed(states []node.Entry, k, end int) bool {
	for i := k - 1; i >= 0 && states[k].Time.Sub(states[i].Time) < crossingSpan; i-- {
		first := states[i]
		if first.To == "MASTER" && first.Node != states[k].Node && !slices.ContainsFunc(states[i:end],
			func(o node.Entry) bool { return o.Node == first.Node && o.From == "MASTER" }) {
			return true
		}
	}
	return false
}

// withoutPassing leaves out owners that only were there for a moment, on the way from one owner to
// another. passing are their takeovers. An owner that an operator moved the VIP away from is kept.
func withoutPassing(states, all []node.Entry) (kept, passing []node.Entry) {
	gone := map[int]bool{}
	for k, e := range states {
		if e.To != "MASTER" {
			continue
		}
		end := slices.IndexFunc(states[k:],
			func(o node.Entry) bool { return o.Node == e.Node && GaveWay(o) }) + k
		if end < k || states[end].Time.Sub(e.Time) >= passingSpan {
			continue
		}
		// Where all is in motion, whoever was owner the longest has been it.
		earlier := lostOwner(e) // whose journal may be missing
		for _, o := range states[:k] {
			if o.Node != e.Node && o.To == "MASTER" {
				earlier = e.Time.Sub(o.Time) > states[end].Time.Sub(e.Time)
			}
		}
		next := slices.ContainsFunc(states[k+1:], func(o node.Entry) bool {
			return o.Node != e.Node && o.To == "MASTER" && o.Time.Sub(states[end].Time).Abs() < passingSpan
		})
		overridden := slices.ContainsFunc(all, func(o node.Entry) bool {
			return o.Facts.Override != "" && o.Event == node.EventVRRPPriority &&
				o.Instance == e.Instance && o.Time.After(e.Time) && !o.Time.After(states[end].Time)
		})
		if (earlier && next || crossed(states, k, end)) && !overridden {
			gone[k], gone[end], passing = true, true, append(passing, e)
		}
	}
	for k, e := range states {
		if !gone[k] {
			kept = append(kept, e)
		}
	}
	return kept, passing
}

// isAdoption says whether a worker went on with the addresses of the one before it.
func isAdoption(e node.Entry) bool {
	return e.From == "INIT" && e.To == "MASTER" && e.Reason == "startup"
}

// withoutAdoptions leaves out the restarts of a worker that moved nothing: its director was the
// last owner before.
func withoutAdoptions(states []node.Entry) []node.Entry {
	var kept []node.Entry
	owner := ""
	for _, e := range states {
		if isAdoption(e) && owner == e.Node {
			continue
		}
		switch {
		case e.To == "MASTER":
			owner = e.Node
		case e.From == "MASTER" && e.Node == owner:
			owner = ""
		}
		kept = append(kept, e)
	}
	return kept
}

// lastTakeover finds when a director became owner last; -1: not in these entries.
func lastTakeover(states []node.Entry, name string) int {
	for k, e := range slices.Backward(states) {
		if e.Node == name && e.To == "MASTER" {
			return k
		}
	}
	return -1
}

// stillOwner finds the last takeover by another director than this one that has said nothing since;
// -1: none.
func stillOwner(states []node.Entry, than string) int {
	said := []string{than}
	for k, e := range slices.Backward(states) {
		if !slices.Contains(said, e.Node) && e.To == "MASTER" {
			return k
		}
		said = append(said, e.Node)
	}
	return -1
}
