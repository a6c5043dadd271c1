package peers

import (
	"math/bits"
	"net/netip"
	"slices"
	"time"

	"quorate/node/internal/event"
)

const (
	reachEvery = time.Second
	// reachMissed unanswered queries in a row make a director ask the other members.
	reachMissed = 2
	// reachGone unanswered queries end the check of a director that is no longer master.
	reachGone = 10
	// reachRecovery is how long an unreachable master must answer again before its VIPs move back. It
	// has to hear its successor's adverts while the successor still has the higher priority.
	reachRecovery = 5 * time.Second
)

// Target is a master whose reachability is checked.
type Target struct {
	Name      string
	Addr      netip.Addr // the source of its adverts
	Instance  string     // one of those that it is master of
	Interface string
	Priority  uint8 // this director's, for that instance
}

// Contact is the reachability check of one master.
//
// A master may receive nothing while its adverts still go out: its packet filter lacks rules, or its
// port works in one direction. Its clients are cut off, and under plain VRRP no backup takes over. So
// the backups query and ping it every second.
type Contact struct {
	Target

	next           time.Duration
	query, control uint64        // the open Reach and ReachControl queries
	missed         int           // queries since the last reply
	silentSince    time.Duration // when the last of reachMissed queries was sent
	replySince     time.Duration
	polling        bool     // the open query went to all members
	agree          []string // the members that do not reach it either
	pingsWork      bool
	loss           pingLoss
}

// Contacts returns the checks that are running.
func (v *View) Contacts() []*Contact { return v.contacts }

// SetTargets replaces the masters to check. A former target stays while it does not answer, and while
// replaced reports that this director holds VIPs in its place. wall is the wall clock minus now.
func (v *View) SetTargets(now, wall time.Duration, targets []Target, replaced func(name string) bool) {
	old := v.contacts
	v.contacts = nil
	for _, c := range old {
		if c.missed > 0 && c.missed < reachGone && v.Members.Name(c.Addr) != "" || replaced(c.Name) {
			v.contacts = append(v.contacts, c)
		}
	}
	for _, t := range targets {
		same := func(c *Contact) bool { return c.Name == t.Name && c.Addr == t.Addr }
		if slices.ContainsFunc(v.contacts, same) {
			continue
		}
		c := &Contact{Target: t, replySince: now}
		if at := slices.IndexFunc(old, same); at >= 0 {
			c, old[at].Target = old[at], t
		} else {
			c.schedule(now, wall)
		}
		v.contacts = append(v.contacts, c)
	}
	for _, c := range old {
		if !slices.Contains(v.contacts, c) {
			v.cancel(&c.query)
			v.cancel(&c.control)
		}
	}
}

// Deadline returns when the next query is due.
func (c *Contact) Deadline() time.Duration { return c.next }

// schedule aligns the queries of all backups to the wall clock, the best backup first, so that it is
// the one that takes over.
func (c *Contact) schedule(now, wall time.Duration) {
	late := time.Duration(256-int(c.Priority)) * reachEvery / 2 / 256
	c.next = now + reachEvery - (now+wall-late)%reachEvery
}

// Probe sends the next query, to all members if the master has stopped answering. It reports whether
// the check has given up, so that SetTargets should run again.
func (v *View) Probe(now, wall time.Duration, c *Contact) (gone bool) {
	if c.query != 0 {
		c.loss.count(now, now-c.next > reachEvery/10)
	}
	c.loss.lost = c.loss.lost<<1 | 1
	c.schedule(now, wall)
	c.missed++
	c.polling, c.agree, c.pingsWork = c.missed > reachMissed, nil, false
	v.cancel(&c.control)
	q := event.PeerQuery{ID: v.register(now, &c.query, route{kind: Reach, contact: c}), Instance: c.Instance,
		Owner: c.Addr, Of: c.Name, Interface: c.Interface, Routine: c.missed == 1}
	if c.missed == reachMissed {
		c.silentSince = now
	}
	if c.polling {
		q.Of = ""
		for _, n := range v.Members {
			if n.Name != c.Name && len(n.Sources) > 0 {
				v.emit(event.PeerQuery{ID: v.register(now, &c.control, route{kind: ReachControl, contact: c}),
					Instance: c.Instance, Owner: n.Sources[0], Of: n.Name, Interface: c.Interface})
				break
			}
		}
	}
	v.emit(q)
	return c.missed == reachGone
}

func (c *Contact) reached(now time.Duration) {
	if c.missed > 1 {
		c.replySince = now
	}
	c.missed, c.polling = 0, false
}

func (c *Contact) pollReply(r event.PeerReply) {
	if c.polling && r.Missed && !slices.Contains(c.agree, r.From) {
		c.agree = append(c.agree, r.From)
	}
}

// Missed reports whether the master that sends from src has stopped answering this director.
func (v *View) Missed(src netip.Addr) bool {
	return slices.ContainsFunc(v.contacts, func(c *Contact) bool { return c.Addr == src && c.missed >= reachMissed })
}

// Recovered reports whether the master has answered for long enough to get its VIPs back.
func (c *Contact) Recovered(now time.Duration) bool {
	return c.missed == 0 && now-c.replySince >= reachRecovery
}

// Unreachable reports whether a majority of the directors cannot reach the instance's master, although
// it still sends adverts. A master that sends none is dead, and the election replaces it. If another
// router is heard too, that router has already taken over.
func (p *Instance) Unreachable(now time.Duration, c *Contact) bool {
	if !c.polling || !c.pingsWork || 2*(len(c.agree)+1) <= len(p.view.Members)+1 {
		return false
	}
	advertises := false
	for _, s := range p.senders {
		if s.addr == c.Addr {
			advertises = advertises || s.at > c.silentSince
		} else if s.addr.IsValid() && now-s.at < p.router.MasterDownInterval() {
			return false
		}
	}
	return advertises
}

// Lossy reports whether many pings to the master are lost, and since when. No election notices that.
func (c *Contact) Lossy() (since time.Duration, is bool) { return c.loss.since, c.loss.high }

// Of the last lossPings pings, lossHigh lost ones begin a loss and lossLow end it. A stalled host
// loses its pings in a row, so a loss must also consist of lossBursts separate runs.
const (
	lossPings  = 60
	lossHigh   = 10
	lossLow    = 4
	lossBursts = 5
)

type pingLoss struct {
	lost  uint64 // unanswered pings; the latest is bit 0
	pings int    // at most lossPings
	high  bool
	since time.Duration
}

// count evaluates the latest ping. If this director was late, the ping does not count as lost.
func (l *pingLoss) count(now time.Duration, late bool) {
	if late {
		l.lost &^= 1
	}
	l.pings = min(l.pings+1, lossPings)
	window := l.lost & (1<<lossPings - 1)
	lost, bursts := bits.OnesCount64(window), bits.OnesCount64(window&^(window<<1))
	switch {
	case !l.high && lost >= lossHigh && bursts >= lossBursts && lost < l.pings:
		l.high, l.since = true, now
	case lost <= lossLow || lost == lossPings: // a host that answers no ping filters them
		l.high = false
	}
}
