package clients

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"
)

// The shares and counts below are judgements. They must let one of a few clients count, and hide the
// ordinary failures among many.
const (
	// A group fails if one in failingShare of its clients does.
	failingShare = 4
	// A group is troubled if one in troubledShare outcomes is bad, and at least leastBad are.
	troubledShare, leastBad = 8, 3
	// With heavyRatio bad outcomes for each good one, it fails. One dead real server of two stays below that.
	heavyRatio = 2
	// A group that has served openAfter different clients, the last new one within newcomerLife, is open to all.
	// leastStrangers that retransmit then count, if no client at all is served.
	openAfter, newcomerLife, leastStrangers = 8, time.Minute, 3
	// leastTries failures show that a stranger is more than a passing scan.
	leastTries = 3
)

// Extent says how a group of clients fails.
type Extent uint8

// Values of Extent, the weakest evidence first.
const (
	// Strangers fail that have never been served, and nobody else is seen. That needs a cause to count.
	Strangers Extent = iota + 1
	// Troubled clients are served, but many of their attempts fail. That needs a cause too.
	Troubled
	// Some clients that used to be served fail and more are served, or most of their attempts fail.
	Some
	// Most clients that used to be served fail.
	Most
)

// Failure describes the clients of a service on one side of the router.
type Failure struct {
	Client      // one that fails; its Addr is zero if each has successes too
	Extent      Extent
	Since, Last time.Duration
	OnlyLarge   bool // handshakes and small replies work
}

// tally counts the clients of a group.
type tally struct {
	Failure
	fail, served int // of the known clients
	retrying     int // strangers
	retriedAt    time.Duration
}

func (t *tally) add(now time.Duration, c Client, h *history) {
	r, _ := h.failure(now)
	onlyLarge := !h.runs[connect].lasts(now) && !h.runs[exchange].lasts(now)
	first := !t.Addr.IsValid()
	if first || c.compare(t.Client) < 0 {
		t.Client = c
	}
	t.Since, t.Last = min(cmp.Or(t.Since, r.since), r.since), max(t.Last, r.last)
	t.OnlyLarge = onlyLarge && (first || t.OnlyLarge)
}

// Failures returns the groups whose clients fail, the gravest first.
//
// Clients that have never been served count in two cases. A service that keeps getting new clients may never
// see one twice, so there they count as Most. Elsewhere they are listed as Strangers.
func (o *Observer) Failures(now time.Duration) (list []Failure) {
	tallies := o.count(now)
	for _, key := range slices.SortedFunc(maps.Keys(tallies), groupKey.compare) {
		t := tallies[key]
		t.Extent = o.extent(key, t)
		if o.strangersCount(key, t) {
			t.Last = max(t.Last, t.retriedAt)
		}
		if t.Extent != 0 {
			list = append(list, t.Failure)
		}
	}
	for key, g := range o.groups {
		listed := tallies[key] != nil && tallies[key].Extent != 0
		if listed || !g.isTroubled() || now-g.badAt >= failureLife {
			continue
		}
		f := Failure{Client: Client{Service: key.service, Routed: key.routed}, Extent: Troubled, Since: g.badAt, Last: g.badAt}
		if g.heavySince != 0 {
			f.Extent, f.Since = Some, g.heavySince
		}
		list = append(list, f)
	}
	slices.SortFunc(list, func(a, b Failure) int {
		return cmp.Or(cmp.Compare(b.Extent, a.Extent), a.key().compare(b.key()))
	})
	return list
}

func (c Client) key() groupKey { return groupKey{c.Service, c.Routed} }

func (k groupKey) compare(o groupKey) int {
	switch {
	case k.service != o.service:
		return k.service.Compare(o.service)
	case k.routed == o.routed:
		return 0
	case k.routed:
		return -1
	}
	return 1
}

func (g *group) isTroubled() bool { return g.bad >= leastBad && g.bad*troubledShare >= g.good+g.bad }

func (o *Observer) count(now time.Duration) map[groupKey]*tally {
	tallies := map[groupKey]*tally{}
	of := func(c Client) *tally {
		if tallies[c.key()] == nil {
			tallies[c.key()] = &tally{}
		}
		return tallies[c.key()]
	}
	for c, h := range o.served {
		if _, fails := h.failure(now); fails {
			of(c).add(now, c, h)
			of(c).fail++
		}
	}
	for c, h := range o.strangers {
		r, fails := h.failure(now)
		if persists := h.tries || r.count >= leastTries; !fails || h.refused || !persists {
			continue
		}
		t := of(c)
		if t.fail == 0 {
			t.add(now, c, h)
		}
		if h.tries {
			t.retrying, t.retriedAt = t.retrying+1, max(t.retriedAt, r.last)
		}
	}
	if len(tallies) == 0 {
		return nil
	}
	for c, h := range o.served {
		_, fails := h.failure(now)
		if t := tallies[c.key()]; t != nil && !fails && h.servedAt > max(t.Since, now-failureLife) {
			t.served++
		}
	}
	return tallies
}

// strangersCount reports whether a group that is open to all has stopped serving.
func (o *Observer) strangersCount(key groupKey, t *tally) bool {
	g := o.groups[key]
	isOpen := g != nil && g.newcomers >= openAfter && t.Since-g.newcomerAt < newcomerLife
	return isOpen && t.served == 0 && t.retrying >= leastStrangers
}

func (o *Observer) extent(key groupKey, t *tally) Extent {
	switch {
	case t.fail > 0 && t.fail >= t.served:
		return Most
	case t.fail > 0 && t.fail*failingShare >= t.fail+t.served:
		return Some
	case t.fail > 0 || t.served > 0:
		return 0
	case o.strangersCount(key, t):
		return Most
	case o.vipServedAt(key.service.Addr()) < t.Since:
		return Strangers
	}
	return 0
}

// Scope selects clients. Its zero value selects all.
type Scope struct {
	VIPs    []netip.Addr   // nil: all
	Service netip.AddrPort // zero: all
	Traffic Traffic
}

// Has reports whether a service is in the scope.
func (s Scope) Has(service netip.AddrPort) bool {
	ofVIP := s.VIPs == nil || slices.Contains(s.VIPs, service.Addr())
	return ofVIP && (!s.Service.IsValid() || s.Service == service)
}

// Covers reports whether a fault of that scope can cause a failure.
func (s Scope) Covers(f Failure) bool { return s.Has(f.Service) && (f.Routed || s.Traffic != Routed) }

// ServedAt returns when a client was last served here, or 0. With onlyNew, only handshakes count.
func (o *Observer) ServedAt(s Scope, onlyNew bool) (at time.Duration) {
	for key, g := range o.groups {
		switch {
		case !s.Has(key.service), s.Traffic == Routed && !key.routed:
		case s.Traffic == Large:
			at = max(at, g.servedAt[large])
		case onlyNew:
			at = max(at, g.servedAt[connect])
		default:
			at = max(at, slices.Max(g.servedAt[:]))
		}
	}
	return at
}

// Services returns when a client of each service was last served here.
func (o *Observer) Services() map[netip.AddrPort]time.Duration {
	at := map[netip.AddrPort]time.Duration{}
	for key, g := range o.groups {
		at[key.service] = max(at[key.service], slices.Max(g.servedAt[:]))
	}
	return at
}

// IsSmooth reports whether clients have lately had many successes, and next to no failures.
func (o *Observer) IsSmooth(s Scope) bool {
	const leastGood, oneIn = 20, 50
	var good, bad float64
	for _, key := range slices.SortedFunc(maps.Keys(o.groups), groupKey.compare) { // rounding depends on the order
		if s.Has(key.service) {
			good, bad = good+o.groups[key].good, bad+o.groups[key].bad
		}
	}
	return good >= leastGood && bad*oneIn < good
}

// Vanished returns when steady traffic was last seen, if it has stopped since. Otherwise it returns 0.
func (o *Observer) Vanished(s Scope) (at time.Duration) {
	for vip, streaks := range o.streaks {
		k := streaks[s.Traffic]
		if k.broken && k.windows >= steadyWindows && (s.VIPs == nil || slices.Contains(s.VIPs, vip)) {
			at = max(at, k.seenAt)
		}
	}
	return at
}

// Uneasy returns the services on which a failure may be building up.
func (o *Observer) Uneasy(now time.Duration) (list []netip.AddrPort) {
	const recent = 3 * time.Second
	fail, all := map[groupKey]int{}, map[groupKey]int{}
	for c, h := range o.served {
		if failedAt := h.failedAt(); failedAt != 0 && now-failedAt < recent {
			fail[c.key()]++
		}
		if now-h.lastSeen() < recent {
			all[c.key()]++
		}
	}
	for key, n := range fail {
		if n*failingShare >= all[key] {
			list = append(list, key.service)
		}
	}
	slices.SortFunc(list, netip.AddrPort.Compare)
	return slices.Compact(list)
}

// IsAwaited reports whether a client may be waiting for a kind of reply that it has had before, and that nobody has
// had since it asked. Only an unbroken series of windows can show whether it gives up.
func (o *Observer) IsAwaited(now time.Duration) bool {
	const longestWait = 12 * time.Second
	for key, f := range o.flows.table {
		wanted, waits := f.awaits()
		if !waits || now-f.sentAt > longestWait {
			continue
		}
		for _, routed := range []bool{false, true} {
			c := Client{key.service, key.client.Addr(), routed}
			h, g := o.served[c], o.groups[c.key()]
			if h == nil || g == nil {
				continue
			}
			lacks := func(a aspect) bool { return h.had[a] && g.servedAt[a] < f.sentAt }
			if lacks(wanted) || lacks(large) {
				return true
			}
		}
	}
	return false
}

// RoutedClient returns the client behind a router that was served last, here or by another director, and
// when that was. Both are zero if there is none.
func (o *Observer) RoutedClient(wanted func(Client) bool) (last Client, at time.Duration) {
	for c, h := range o.served {
		later := h.servedAt > at || h.servedAt == at && c.compare(last) < 0
		if c.Routed && later && wanted(c) {
			last, at = c, h.servedAt
		}
	}
	return last, at
}
