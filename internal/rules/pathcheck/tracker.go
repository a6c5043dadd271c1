package pathcheck

import (
	"fmt"
	"iter"
	"maps"
	"math"
	"net/netip"
	"slices"
	"sort"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/node"
)

const (
	// Round is the time between two calls of Pick.
	Round = 2 * time.Second
	// interval is the time between the probes of a service, and the shortest time between two bursts of
	// this director. It exceeds the 30 s in which "ufw limit" allows rateLimit connections from a source, to
	// all limited ports together.
	interval, rateLimit = 32 * time.Second, 5
	// A probe is one connection attempt. After a loss, a burst tells whether all real servers are affected.
	burst = 3
	// confirmAfter is the shortest time between a loss and the burst. It is longer than a failover takes.
	confirmAfter = 10 * time.Second
	// recheckAfter is when one more attempt follows a probe that has found a service down. It fits into rateLimit.
	recheckAfter = 3 * time.Second
	// maxTargets limits the services of one round.
	maxTargets = 8
	// A service is down after downAfter attempts in a row have failed. It loses some connections after
	// lossyAfter probes with a loss.
	downAfter, lossyAfter = 1 + burst, 3
	// After quietAfter successful attempts in a row, losses are no longer reported. After clearAfter they
	// are forgotten.
	quietAfter, clearAfter = 2 * burst, 4 * burst
	// forgetAfter is how long a service is remembered after it has left the list of targets.
	forgetAfter = time.Hour
	// maxReported limits the conditions, since all services of a VIP can fail together.
	maxReported = 10
)

// Probe asks for Count connection attempts to a service.
type Probe struct {
	Target netip.AddrPort
	Count  int
}

// Result is the outcome of a Probe. Sent is 0 if the probe could not be sent.
type Result struct {
	Target                  netip.AddrPort
	Owner                   [6]byte // the MAC address that the probe was sent to
	Sent, Accepted, Refused int
	// Returned counts the attempts that the network has delivered to this host, which does not have the VIP.
	Returned int
	// Unresolved says that no host answers ARP or neighbour discovery for the VIP.
	Unresolved bool
	// Unsent says why nothing was sent, unless the status explains that already.
	Unsent string
}

// Tracker holds the probe history of all services. The zero value is ready for use.
type Tracker struct {
	targets map[netip.AddrPort]*probed
	failing []*probed     // those with losses, in the order in which the losses began
	burstAt time.Duration // no burst before this time
	sent    []attempt     // the attempts of the last interval
	unsent  []*probed     // those whose last probe could not be sent, up to maxReported
	samples []*probed     // see Probes
	round   time.Duration // the last Pick
	// roomToRecheck says that two attempts for each service fit into rateLimit.
	roomToRecheck bool
}

type attempt struct {
	to *probed
	at time.Duration
}

// probed is the history of one service.
type probed struct {
	addr        netip.AddrPort
	listed, due time.Duration
	owner       [6]byte
	// expected means that the service has answered before, or that the file names it. Otherwise a firewall
	// may reject this director on purpose.
	expected bool
	worked   bool          // it has answered before
	probedAt time.Duration // 0 if there is no current result
	outdated bool          // the losses precede a move or a repair
	losses
	whyUnsent   string
	unsentSince time.Duration
	unsentLong  bool // for longer than a failover takes
}

type losses struct {
	since      time.Duration
	bad        int // probes with a loss
	dead, good int // attempts of the latest probes in a row that lost everything, or nothing
	how        failure
	rechecks   bool // the next probe follows after recheckAfter
	lastBurst  time.Duration
}

// failure is how the last probe has failed.
type failure uint8

const (
	unanswered failure = iota
	refused
	returned
	unresolved
)

func (r Result) failure() failure {
	switch {
	case r.Unresolved:
		return unresolved
	case r.Returned == r.Sent:
		return returned
	case r.Refused > 0:
		return refused
	}
	return unanswered
}

func (l *losses) down() bool { return l.dead >= downAfter }

func (l *losses) reported() bool { return l.down() || l.bad >= lossyAfter && l.good < quietAfter }

// Pick returns the probes of this round. targets yields each service that should work now, and whether
// the file names it explicitly.
func (t *Tracker) Pick(now time.Duration, targets iter.Seq2[netip.AddrPort, bool]) (probes []Probe) {
	if t.targets == nil {
		t.targets = map[netip.AddrPort]*probed{}
	}
	var next []*probed // the most overdue ones
	services := 0
	t.round = now
	for addr, named := range targets {
		x := t.targets[addr]
		if x == nil {
			x = &probed{addr: addr}
			t.targets[addr] = x
			t.sample(x)
		}
		if x.listed != now {
			services++
		}
		if x.listed, x.expected = now, x.expected || named; x.due <= now && !slices.Contains(next, x) {
			at := sort.Search(len(next), func(k int) bool { return next[k].due > x.due })
			next = slices.Insert(next, at, x)[:min(len(next)+1, maxTargets)]
		}
	}
	maps.DeleteFunc(t.targets, func(_ netip.AddrPort, x *probed) bool { return now-x.listed > forgetAfter })
	t.samples = slices.DeleteFunc(t.samples, func(x *probed) bool { return t.targets[x.addr] == nil })
	for _, x := range slices.Concat(t.failing, t.samples) {
		if x.listed != now {
			t.clear(x)
			x.probedAt = 0
		}
	}
	t.unsent = slices.DeleteFunc(t.unsent, func(x *probed) bool { return x.listed != now })
	t.sent = slices.DeleteFunc(t.sent, func(a attempt) bool { return now-a.at >= interval })
	t.roomToRecheck = 2*services <= rateLimit
	room := math.MaxInt
	if services <= rateLimit { // more services cannot all be probed within the limit
		room = rateLimit - len(t.sent)
	}
	send := func(x *probed, count int) {
		probes, x.due = append(probes, Probe{x.addr, count}), now+interval
		t.sent = append(t.sent, slices.Repeat([]attempt{{x, now}}, count)...)
	}
	if x := t.suspect(now); x != nil {
		if room -= burst; room >= 0 { // otherwise the other probes wait with it
			send(x, burst)
			x.lastBurst, t.burstAt = now, now+interval
		}
	}
	for _, x := range next {
		if x.due <= now && len(probes) < maxTargets && room > 0 {
			send(x, 1)
			room--
		}
	}
	return probes
}

func (t *Tracker) clear(x *probed) {
	x.losses = losses{}
	t.failing = slices.DeleteFunc(t.failing, func(o *probed) bool { return o == x })
}

// DiscardFailures is for the end of a fault of this director's own link, which can have caused them all.
func (t *Tracker) DiscardFailures() {
	for _, x := range slices.Clone(t.failing) {
		t.clear(x)
		x.probedAt = 0
	}
}

// Hasten has a service probed in the next round.
func (t *Tracker) Hasten(service netip.AddrPort) {
	if x := t.targets[service]; x != nil {
		x.due = 0
	}
}

// Outdate hides the failures of some services until their next probe, which follows at once. It is for a new
// owner or a repair. Neither has counted the earlier probes against a rate limit.
func (t *Tracker) Outdate(changed func(netip.AddrPort) bool) {
	for _, x := range t.failing {
		if changed(x.addr) {
			x.outdated, x.due = true, 0
			t.sent = slices.DeleteFunc(t.sent, func(a attempt) bool { return a.to == x })
		}
	}
}

// suspect returns the service that gets a burst now, if any. A service that is down gets none, so a
// rate limit that the usual probes do not exceed can expire.
func (t *Tracker) suspect(now time.Duration) (first *probed) {
	if now < t.burstAt {
		return nil
	}
	for _, x := range t.failing {
		if x.down() || now < x.due-interval+confirmAfter {
			continue
		}
		if first == nil || x.expected && !first.expected ||
			x.expected == first.expected && x.lastBurst < first.lastBurst {
			first = x
		}
	}
	return first
}

// Record takes the result of a probe.
func (t *Tracker) Record(now time.Duration, r Result) {
	x := t.targets[r.Target]
	if x == nil {
		return
	}
	if t.recordUnsent(now, x, r.Unsent); r.Sent == 0 {
		t.clear(x)
		t.sent = slices.DeleteFunc(t.sent, func(a attempt) bool { return a == attempt{x, x.due - interval} })
		x.due, x.probedAt = now, 0
		return
	}
	if r.Unresolved {
		r.Owner = x.owner
	}
	if r.Owner != x.owner && !x.down() { // the failover explains the losses
		t.clear(x)
	}
	// An outage may have ended since the last probe, so one lost attempt does not show that it lasts.
	unconfirmed := false
	if x.owner = r.Owner; r.Accepted == r.Sent {
		if x.good += r.Sent; x.good >= clearAfter || x.down() || !x.expected {
			t.clear(x)
		}
		x.dead = 0
	} else {
		wasDown := x.down()
		if x.bad++; x.bad == 1 {
			x.since, t.failing = now, append(t.failing, x)
		}
		if x.dead += r.Sent; r.Accepted > 0 {
			x.dead = 0
		}
		unconfirmed = wasDown && x.worked && !x.rechecks && t.roomToRecheck
		if x.rechecks = unconfirmed || x.down() && !wasDown && x.worked; x.rechecks {
			x.due = now + recheckAfter
		}
		x.good, x.how = 0, r.failure()
	}
	if x.worked = x.worked || r.Accepted > 0; !unconfirmed {
		x.probedAt = now
	}
	x.expected, x.outdated = x.expected || x.worked, x.outdated && unconfirmed
}

func (t *Tracker) recordUnsent(now time.Duration, x *probed, why string) {
	switch at := slices.Index(t.unsent, x); {
	case why == "" && at >= 0:
		t.unsent = slices.Delete(t.unsent, at, at+1)
	case why != "" && at < 0 && len(t.unsent) < maxReported:
		t.unsent, x.unsentSince = append(t.unsent, x), now
	}
	x.whyUnsent, x.unsentLong = why, now-x.unsentSince >= confirmAfter
}

// Conditions returns one condition for each failing service, up to a limit.
func (t *Tracker) Conditions() (list []node.Condition) {
	for _, expected := range []bool{true, false} {
		for _, x := range t.failing {
			current := x.reported() && !x.outdated
			if x.expected == expected && current && len(list) < maxReported {
				list = append(list, x.condition())
			}
		}
	}
	for _, x := range t.unsent {
		if x.unsentLong && len(list) < maxReported {
			list = append(list, node.Condition{Kind: node.EventPathProbe, Subject: x.addr.String(), Remark: true,
				SinceAt: x.unsentSince, Text: "this service is not tested, because no test connection can be sent: " + x.whyUnsent,
				Todo: fmt.Sprintf("check the route: ip route get %v", x.addr.Addr())})
		}
	}
	return list
}

func (x *probed) condition() node.Condition {
	c := node.Condition{Kind: node.EventPathProbe, Subject: x.addr.String(), SinceAt: x.since}
	fail := "get no reply"
	if x.how == refused {
		fail = "are refused"
	}
	switch {
	case x.how == unresolved && x.down():
		c.Critical, c.Text = true, "the VIP's owner does not answer ARP or neighbour discovery for it, so "+
			"clients probably fail"
		c.Todo = "check the owner's switch port, including ARP inspection, or try another owner with " +
			"clusterctl failover " + shellescape.Quote(x.addr.Addr().String())
	case x.how == returned && x.down(): // this needs no earlier success
		c.Critical, c.Text = true, "the network delivers this VIP to the director that tests it, which is not the "+
			"owner, so clients probably fail"
		c.Todo = "point the gateway's route or the provider's address at the owner; if a notify script does that, " +
			"run it on the owner"
	case !x.expected:
		c.Remark, c.Text = true, "test connections to this service "+fail+"; no test connection has "+
			"succeeded so far"
		c.Todo = "if clients cannot connect either, run clusterctl doctor --all. If they can connect, a " +
			"firewall probably blocks only the test connections"
	case x.down():
		c.Critical, c.Text = true, "all test connections to this service "+fail+", so clients probably fail too"
		c.Todo = "check the firewall and the service on the VIP's owner: clusterctl doctor --all. If that finds nothing, " +
			"check its switch port, or try another owner with clusterctl failover " + shellescape.Quote(x.addr.Addr().String())
	default:
		c.Text = "some test connections to this service " + fail + ", so some clients probably fail too"
		c.Todo = "with LVS, run on each real server: clusterctl doctor --vip " + shellescape.Quote(x.addr.String()) +
			". Otherwise, check the owner's link for packet loss"
	}
	return c
}
