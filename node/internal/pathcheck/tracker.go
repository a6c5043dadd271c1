package pathcheck

import (
	"iter"
	"maps"
	"net/netip"
	"slices"
	"sort"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/node/internal/event"
)

const (
	// Round is the time between two calls of Pick.
	Round = 2 * time.Second
	// interval is the shortest time between the probes of a service that works.
	interval = 10 * time.Second
	// maxTargets limits the services of one round. Half of the slots go to failing services first.
	maxTargets = 8
	// A probe opens several connections, so that the scheduler sends them to different real servers.
	usualBurst, suspectBurst = 2, 4
	// reportAfter probes with losses span more time than a failover takes. clearAfter probes in a row
	// without a loss end the suspicion.
	reportAfter, clearAfter = 4, 3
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
	Sent, Accepted, Refused int
}

// Tracker holds the probe history of all services. The zero value is ready for use.
type Tracker struct {
	targets map[netip.AddrPort]*target
	failing []*target // those with losses, in the order in which the losses began
}

type target struct {
	addr        netip.AddrPort
	listed, due time.Duration
	// expected means that the service has answered before, or that the file names it. Otherwise a firewall
	// may reject this director on purpose.
	expected bool
	losses
}

type losses struct {
	since      time.Duration
	bad        int // probes with a loss
	dead, good int // the latest probes in a row that lost everything, or nothing
	refused    bool
}

// Pick returns the probes of this round. targets yields each service that should work now, and whether
// the file names it explicitly.
func (t *Tracker) Pick(now time.Duration, targets iter.Seq2[netip.AddrPort, bool]) (probes []Probe) {
	if t.targets == nil {
		t.targets = map[netip.AddrPort]*target{}
	}
	var next []*target // the most overdue ones
	for addr, named := range targets {
		x := t.targets[addr]
		if x == nil {
			x = &target{addr: addr}
			t.targets[addr] = x
		}
		if x.listed, x.expected = now, x.expected || named; x.due <= now && !slices.Contains(next, x) {
			at := sort.Search(len(next), func(k int) bool { return next[k].due > x.due })
			next = slices.Insert(next, at, x)[:min(len(next)+1, maxTargets)]
		}
	}
	maps.DeleteFunc(t.targets, func(_ netip.AddrPort, x *target) bool { return now-x.listed > forgetAfter })
	for _, x := range slices.Clone(t.failing) {
		if x.listed != now {
			t.clear(x)
		} else if len(probes) < maxTargets/2 && (x.expected || x.bad < reportAfter) {
			probes, x.due = append(probes, Probe{x.addr, suspectBurst}), now+interval
		}
	}
	for _, x := range next {
		if x.due <= now && len(probes) < maxTargets {
			probes, x.due = append(probes, Probe{x.addr, usualBurst}), now+interval
		}
	}
	return probes
}

func (t *Tracker) clear(x *target) {
	x.losses = losses{}
	t.failing = slices.DeleteFunc(t.failing, func(o *target) bool { return o == x })
}

// Record takes the result of a probe.
func (t *Tracker) Record(now time.Duration, r Result) {
	x := t.targets[r.Target]
	switch {
	case x == nil:
		return
	case r.Sent == 0: // no host has the VIP, which the status reports anyway
		t.clear(x)
		x.due = now
	case r.Accepted == r.Sent:
		if x.good++; x.good >= clearAfter || x.dead >= reportAfter || !x.expected {
			t.clear(x)
		}
		x.dead = 0
	default:
		if x.bad++; x.bad == 1 {
			x.since, t.failing = now, append(t.failing, x)
		}
		if x.dead++; r.Accepted > 0 {
			x.dead = 0
		}
		x.good, x.refused = 0, r.Refused > 0
	}
	x.expected = x.expected || r.Accepted > 0
}

// Conditions returns one condition for each failing service, up to a limit.
func (t *Tracker) Conditions() (list []event.Condition) {
	for _, expected := range []bool{true, false} {
		for _, x := range t.failing {
			if x.expected == expected && x.bad >= reportAfter && len(list) < maxReported {
				list = append(list, x.condition())
			}
		}
	}
	return list
}

func (x *target) condition() event.Condition {
	c := event.Condition{Kind: event.EventPathProbe, Subject: x.addr.String(), SinceAt: x.since}
	fail := "get no reply"
	if x.refused {
		fail = "are refused"
	}
	switch {
	case !x.expected:
		c.Remark, c.Text = true, "test connections to this service "+fail+"; no test connection has "+
			"succeeded so far"
		c.Todo = "if clients cannot connect either, run clusterctl doctor --all. If they can connect, a " +
			"firewall probably blocks only the test connections"
	case x.dead >= reportAfter:
		c.Critical, c.Text = true, "all test connections to this service "+fail+", so clients probably fail too"
		c.Todo = "check the firewall and the service on the VIP's owner: clusterctl doctor --all"
	default:
		c.Text = "some test connections to this service " + fail + ", so some clients probably fail too"
		c.Todo = "on each real server: clusterctl doctor --vip " + shellescape.Quote(x.addr.String())
	}
	return c
}
