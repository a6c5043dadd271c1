package clients

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"
)

const (
	// A client that was served is remembered for servedLife. While it fails and others are served, that is
	// refusedAfter: it has probably been banned.
	servedLife, refusedAfter = 24 * time.Hour, 10 * time.Minute
	// failureLife is for how long a failure counts. It exceeds the pause between a client's first SYNs.
	failureLife = 20 * time.Second
	// leastRun is how long a client must go without a success after its first failure. One lost SYN is over sooner.
	leastRun = 1500 * time.Millisecond
	// Once maxServed clients are known, those that have been silent for crowdedLife make room.
	maxServed, crowdedLife = 2048, 30 * time.Second
	maxStrangers           = 256
	maxGroups              = 4096
	// steadyWindows in a row make traffic steady, so that its end is a symptom.
	steadyWindows = 3
)

// Client is an address that uses a service.
type Client struct {
	Service netip.AddrPort `json:"service"`
	Addr    netip.Addr     `json:"addr"`
	Routed  bool           `json:"routed,omitempty"` // it is behind a router
}

func (c Client) compare(o Client) int {
	return cmp.Or(c.Service.Compare(o.Service), c.Addr.Compare(o.Addr))
}

// run is a series of failures without a success.
type run struct {
	since, last time.Duration
	count       int
}

// history is what one client has experienced.
type history struct {
	servedAt time.Duration // 0 for a stranger
	answered bool          // it has had a reply, from any director
	// had lists the aspects that have succeeded since this host got the VIP.
	had   [aspects]bool
	runs  [aspects]run
	tries bool // a stranger has retransmitted, which floods and most scanners do not
	// refused marks a stranger that has failed while others were served.
	refused bool
}

func (r run) lasts(now time.Duration) bool {
	return r.count > 1 && now-r.since >= leastRun && now-r.last < failureLife
}

// failure returns the longest current run. That of large replies counts only if there is no other.
func (h *history) failure(now time.Duration) (longest run, fails bool) {
	for a, r := range h.runs {
		if r.lasts(now) && (!fails || r.since < longest.since && aspect(a) != large) {
			longest, fails = r, true
		}
	}
	return longest, fails
}

func (h *history) failedAt() time.Duration {
	return max(h.runs[connect].last, h.runs[exchange].last, h.runs[large].last)
}

func (h *history) lastSeen() time.Duration { return max(h.servedAt, h.failedAt()) }

// groupKey names the clients of a service on one side of the router.
type groupKey struct {
	service netip.AddrPort
	routed  bool
}

// group is what its clients have experienced together.
type group struct {
	servedAt   [aspects]time.Duration
	newcomers  int // clients that were served for the first time
	newcomerAt time.Duration
	// good and bad count the recent outcomes of clients that have been served. They fade with each window.
	good, bad  float64
	badAt      time.Duration
	heavySince time.Duration // when most outcomes began to be bad, or 0
}

// streak follows whether something is seen in every window.
type streak struct {
	windows int
	seenAt  time.Duration
	broken  bool
}

func (s *streak) note(now time.Duration, seen bool) {
	if seen && s.broken {
		s.windows = 0
	}
	if seen {
		s.windows, s.seenAt = s.windows+1, now
	}
	s.broken = !seen
}

// Traffic is a kind of success whose end can be noticed.
type Traffic uint8

// Kinds of Traffic.
const (
	Any Traffic = iota
	Routed
	Large
	kindsOfTraffic
)

// Observer remembers the clients of one host. The zero value is ready for use.
type Observer struct {
	flows     flows
	served    map[Client]*history
	strangers map[Client]*history
	groups    map[groupKey]*group
	streaks   map[netip.Addr]*[kindsOfTraffic]streak // by VIP
}

func (o *Observer) init() {
	if o.served == nil {
		o.served, o.strangers = map[Client]*history{}, map[Client]*history{}
		o.groups, o.streaks = map[groupKey]*group{}, map[netip.Addr]*[kindsOfTraffic]streak{}
	}
}

// fade is the weight of the previous windows in group.good and group.bad.
const fade = 0.85

// Record takes a window.
func (o *Observer) Record(w Window) {
	o.init()
	o.forget(w.Ended)
	for _, g := range o.groups {
		g.good, g.bad = g.good*fade, g.bad*fade
	}
	outcomes := o.flows.record(&w)
	slices.SortStableFunc(outcomes, func(a, b outcome) int {
		return cmp.Or(cmp.Compare(a.at, b.at), a.client.Compare(b.client), a.service.Compare(b.service))
	})
	for _, x := range outcomes {
		c := Client{x.service, x.client, true}
		if o.served[c] == nil { // a known client stays behind the router if a new local bridge claims its subnet
			c.Routed = w.isRouted(x.client)
		}
		if x.result == succeeded {
			o.succeed(c, x)
		} else {
			o.fail(c, x)
		}
	}
	for c, h := range o.strangers {
		r, fails := h.failure(w.Ended)
		h.refused = h.refused || fails && o.vipServedAt(c.Service.Addr()) > r.since+patience
	}
	for _, g := range o.groups {
		g.heavySince = cmp.Or(g.heavySince, w.Ended)
		if g.bad < leastBad || g.bad < heavyRatio*g.good {
			g.heavySince = 0
		}
	}
	o.noteStreaks(&w)
}

func (o *Observer) succeed(c Client, x outcome) {
	key := groupKey{c.Service, c.Routed}
	if o.groups[key] == nil && len(o.groups) < maxGroups {
		o.groups[key] = &group{}
	}
	g, h := o.groups[key], o.served[c]
	if g == nil {
		return
	}
	g.servedAt[x.aspect], g.good = x.at, g.good+1
	if h == nil {
		if was := o.strangers[c]; was != nil && x.at-was.runs[connect].last < patience { // it was only delayed
			g.bad, g.badAt = g.bad+float64(was.runs[connect].count), x.at
		}
		delete(o.strangers, c)
		g.newcomers, g.newcomerAt, h = g.newcomers+1, x.at, &history{}
		if len(o.served) < maxServed {
			o.served[c] = h
		}
	}
	h.answered = h.answered || x.aspect == exchange
	h.servedAt, h.had[x.aspect], h.runs[x.aspect] = x.at, true, run{}
}

func (o *Observer) fail(c Client, x outcome) {
	h, known := o.served[c]
	hadAspect, hadReply := known && h.had[x.aspect], known && h.answered
	switch {
	case x.result == suspected && !hadAspect, x.result == abandoned && !hadReply:
		return
	case !known:
		h = o.stranger(c, x)
	}
	if g := o.groups[groupKey{c.Service, c.Routed}]; known && g != nil {
		g.bad, g.badAt = g.bad+1, x.at
	}
	r := &h.runs[x.aspect]
	if r.count == 0 || x.at-r.last >= failureLife {
		*r = run{since: x.at}
		if x.result == repeated && x.aspect == connect { // the first SYN has failed too
			r.count++
		}
	}
	r.last, r.count = max(r.last, x.at), r.count+1
}

// stranger returns the history of a client that has never been served. In a full table, it is a dummy.
func (o *Observer) stranger(c Client, x outcome) *history {
	h := o.strangers[c]
	if h == nil {
		h = &history{}
	}
	h.tries = h.tries || x.result == repeated
	// A flood must leave room for clients that retransmit.
	if len(o.strangers) < maxStrangers/2 || h.tries && len(o.strangers) < maxStrangers {
		o.strangers[c] = h
	}
	return h
}

func (o *Observer) vipServedAt(vip netip.Addr) time.Duration {
	if s := o.streaks[vip]; s != nil {
		return s[Any].seenAt
	}
	return 0
}

func (o *Observer) noteStreaks(w *Window) {
	latest := map[netip.Addr][kindsOfTraffic]time.Duration{}
	for key, g := range o.groups {
		vip, at := key.service.Addr(), slices.Max(g.servedAt[:])
		l := latest[vip]
		l[Any], l[Large] = max(l[Any], at), max(l[Large], g.servedAt[large])
		if key.routed {
			l[Routed] = max(l[Routed], at)
		}
		latest[vip] = l
	}
	for vip, l := range latest {
		if o.streaks[vip] == nil {
			o.streaks[vip] = new([kindsOfTraffic]streak)
		}
		for kind, at := range l {
			o.streaks[vip][kind].note(at, at >= w.Began)
		}
	}
}

func (o *Observer) forget(now time.Duration) {
	crowded := len(o.served) >= maxServed
	maps.DeleteFunc(o.served, func(c Client, h *history) bool {
		r, fails := h.failure(now)
		g := o.groups[groupKey{c.Service, c.Routed}]
		banned := fails && g != nil && g.servedAt[connect]-r.since > refusedAfter
		silence := now - h.lastSeen()
		return banned || silence > servedLife || crowded && silence > crowdedLife
	})
	maps.DeleteFunc(o.strangers, func(_ Client, h *history) bool {
		silence := now - h.lastSeen()
		return silence > refusedAfter || !h.refused && silence > failureLife
	})
	maps.DeleteFunc(o.groups, func(_ groupKey, g *group) bool {
		return now-slices.Max(g.servedAt[:]) > servedLife
	})
}

// Release forgets how the clients of some VIPs have fared here, and keeps who they are.
func (o *Observer) Release(released func(vip netip.Addr) bool) {
	maps.DeleteFunc(o.flows.table, func(k flowKey, _ *flow) bool { return released(k.service.Addr()) })
	for c, h := range o.served {
		if released(c.Service.Addr()) {
			*h = history{servedAt: h.servedAt, answered: h.answered}
		}
	}
	maps.DeleteFunc(o.strangers, func(c Client, h *history) bool { return released(c.Service.Addr()) && !h.refused })
	maps.DeleteFunc(o.groups, func(k groupKey, _ *group) bool { return released(k.service.Addr()) })
	maps.DeleteFunc(o.streaks, func(vip netip.Addr, _ *[kindsOfTraffic]streak) bool { return released(vip) })
}

// Forget treats the clients of some services as if they had never been served.
func (o *Observer) Forget(retired func(service netip.AddrPort) bool) {
	maps.DeleteFunc(o.served, func(c Client, _ *history) bool { return retired(c.Service) })
	maps.DeleteFunc(o.groups, func(k groupKey, _ *group) bool { return retired(k.service) })
}

// ForgetFailures ends all current failures, as after the repair of their cause.
func (o *Observer) ForgetFailures() {
	for _, table := range []map[Client]*history{o.served, o.strangers} {
		for _, h := range table {
			h.runs = [aspects]run{}
		}
	}
	for _, g := range o.groups {
		g.good, g.bad, g.heavySince = 0, 0, 0
	}
	o.flows.table = nil
}

// Sample returns up to n of the clients that have had a reply, those served last, in a stable order.
func (o *Observer) Sample(n int) []Client {
	list := slices.SortedFunc(maps.Keys(o.served), func(a, b Client) int {
		return cmp.Or(cmp.Compare(o.served[b].servedAt, o.served[a].servedAt), a.compare(b))
	})
	list = slices.DeleteFunc(list, func(c Client) bool { return !o.served[c].answered })
	return slices.SortedFunc(slices.Values(list[:min(n, len(list))]), Client.compare)
}

// Len returns the number of clients from which Sample chooses.
func (o *Observer) Len() (n int) {
	for _, h := range o.served {
		if h.answered {
			n++
		}
	}
	return n
}

// Learn takes clients that another director has served.
func (o *Observer) Learn(now time.Duration, list []Client) {
	o.init()
	o.forget(now)
	for _, c := range list {
		stranger := o.strangers[c]
		if h := o.served[c]; h != nil {
			h.answered = true
			continue
		}
		if len(o.served) >= maxServed || stranger != nil && stranger.refused {
			continue
		}
		delete(o.strangers, c)
		o.served[c] = cmp.Or(stranger, &history{})
		o.served[c].answered = true
		o.served[c].servedAt = max(now-failureLife, 1) // so it does not count as served here
	}
}
