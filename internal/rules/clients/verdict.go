package clients

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"
)

const (
	// Crowd is the least number of addresses that can raise an alarm without a second witness.
	Crowd = 3
	// failureLife is for how long a failure counts. It exceeds the pause between a client's first SYNs.
	failureLife = 20 * time.Second
	// leastStall is how long a group must go without a success after its first failure. One lost SYN is over sooner.
	leastStall = 1500 * time.Millisecond
	// A group is troubled if one in troubledShare outcomes is bad, and at least leastBad are. These are judgements.
	troubledShare, leastBad = 20, 3
)

// stall is a series of failures in a group, without a success.
type stall struct {
	since, last time.Duration
	count       int
	addr        netip.Addr // of the last failure
	known       []sufferer // up to Crowd of the clients that were served before; the last has failed last
	knownSince  time.Duration
}

type sufferer struct {
	addr netip.Addr
	last time.Duration
}

func (s *stall) add(x outcome, known bool) {
	if s.count == 0 || x.at-s.last >= failureLife {
		*s = stall{since: x.at}
	}
	s.last, s.count, s.addr = max(s.last, x.at), s.count+1, x.client
	if !known {
		return
	}
	if s.sufferers(x.at) == 0 {
		s.knownSince = x.at
	}
	s.forget(x.client)
	s.known = append(s.known[max(0, len(s.known)-Crowd+1):], sufferer{x.client, x.at})
}

func (s *stall) forget(a netip.Addr) {
	s.known = slices.DeleteFunc(s.known, func(o sufferer) bool { return o.addr == a })
}

func (s *stall) sufferers(now time.Duration) (n int) {
	for _, o := range s.known {
		if now-o.last < failureLife {
			n++
		}
	}
	return n
}

// Failure describes a group whose clients fail.
type Failure struct {
	Client      // the one that has failed last; it has no address for FirstTry
	Need        Need
	Since, Last time.Duration
	// Known counts the failing addresses that were served before, up to Crowd. They have failed from KnownSince to
	// KnownLast.
	Known                 int
	KnownSince, KnownLast time.Duration
	// Young says that the failure may be no more than a lost packet.
	Young bool
}

// Failures returns the groups whose clients fail, in a stable order.
func (o *Observer) Failures(now time.Duration) (list []Failure) {
	for key, g := range o.groups {
		for need, s := range g.stalls {
			if s.count == 0 || now-s.last >= failureLife {
				continue
			}
			f := Failure{Client: key, Need: Need(need), Since: s.since, Last: s.last, Known: s.sufferers(now),
				Young: s.count < 2 || now-s.since < leastStall}
			if f.Addr = s.addr; f.Known > 0 {
				f.KnownSince, f.KnownLast = s.knownSince, s.known[len(s.known)-1].last
			}
			list = append(list, f)
		}
		troubled := g.bad >= leastBad && g.bad*troubledShare >= g.good+g.bad
		if troubled && now-g.badAt < failureLife {
			list = append(list, Failure{Client: key, Need: FirstTry, Since: g.badAt, Last: g.badAt})
		}
	}
	slices.SortFunc(list, func(a, b Failure) int {
		return cmp.Or(cmp.Compare(a.Need, b.Need), byGroup(a.Client, b.Client))
	})
	return list
}

func byGroup(a, b Client) int {
	side := map[bool]int{false: 1}
	return cmp.Or(a.Service.Compare(b.Service), side[a.Routed]-side[b.Routed])
}

// Side selects clients by their way to the host.
type Side uint8

// Values of Side.
const (
	BothSides Side = iota
	Routed
	OnLink
)

// Side returns that of a client.
func (c Client) Side() Side {
	if c.Routed {
		return Routed
	}
	return OnLink
}

// Scope selects clients. Its zero value selects all.
type Scope struct {
	VIPs    []netip.Addr   // nil: all
	Service netip.AddrPort // zero: all
	Side    Side
}

// Has reports whether a client or a group is in the scope.
func (s Scope) Has(c Client) bool {
	ofVIP := s.VIPs == nil || slices.Contains(s.VIPs, c.Service.Addr())
	ofService := !s.Service.IsValid() || s.Service == c.Service
	return ofVIP && ofService && (s.Side == BothSides || s.Side == c.Side())
}

// Successes says when some clients last had each kind of success on this host. 0 is never.
type Successes struct {
	Any, Connected, Large time.Duration
	// Answered is the start of the newest connection that has had a reply.
	Answered time.Duration
}

func (s Successes) with(g *group) Successes {
	return Successes{max(s.Any, slices.Max(g.servedAt[:])), max(s.Connected, g.servedAt[Connect]),
		max(s.Large, g.servedAt[Large]), max(s.Answered, g.openedAt)}
}

// Served returns the successes in a scope.
func (o *Observer) Served(s Scope) (at Successes) {
	for key, g := range o.groups {
		if s.Has(key) {
			at = at.with(g)
		}
	}
	return at
}

// Services returns the successes of each service.
func (o *Observer) Services() map[netip.AddrPort]Successes {
	at := map[netip.AddrPort]Successes{}
	for key, g := range o.groups {
		at[key.Service] = at[key.Service].with(g)
	}
	return at
}

// IsSmooth reports whether clients have lately had many successes, and next to no failures.
func (o *Observer) IsSmooth(s Scope) bool {
	const leastGood, oneIn = 20, 50
	var good, bad float64
	for _, key := range slices.SortedFunc(maps.Keys(o.groups), byGroup) { // rounding depends on the order
		if s.Has(key) {
			good, bad = good+o.groups[key].good, bad+o.groups[key].bad
		}
	}
	return good >= leastGood && bad*oneIn < good
}
