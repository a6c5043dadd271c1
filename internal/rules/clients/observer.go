package clients

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"
)

const (
	// servedLife is for how long a client that was served is remembered.
	servedLife = 24 * time.Hour
	// Once maxServed clients are known, those that have been silent for crowdedLife make room.
	maxServed, crowdedLife = 2048, 30 * time.Second
	maxGroups              = 4096
	// fade is the weight of the previous windows in group.good and group.bad.
	fade = 0.85
)

// Client is an address that uses a service. The port 0 stands for all ports that the file does not declare.
type Client struct {
	Service netip.AddrPort `json:"service"`
	Addr    netip.Addr     `json:"addr"`
	Routed  bool           `json:"routed,omitempty"` // it is behind a router
}

func (c Client) compare(o Client) int {
	return cmp.Or(c.Service.Compare(o.Service), c.Addr.Compare(o.Addr))
}

// Group returns the Client without its address.
func (c Client) Group() Client { return Client{Service: c.Service, Routed: c.Routed} }

// Beside returns a distant address in a client's /24, or /120. A rule or route that spares it is a ban of the client.
func Beside(client netip.Addr) netip.Addr {
	b := client.AsSlice()
	b[len(b)-1] ^= 0x80
	beside, _ := netip.AddrFromSlice(b)
	return beside
}

// history is what one client has experienced.
type history struct {
	servedAt time.Duration
	answered bool        // it has had a reply, from any director
	had      [needs]bool // since this host got the VIP
}

// group is what the clients of a service on one side of the router have experienced together.
type group struct {
	servedAt [needs]time.Duration
	openedAt time.Duration // the start of the newest connection that has had a reply
	stalls   [needs]stall
	// good and bad count the recent outcomes.
	good, bad float64
	badAt     time.Duration
}

// Observer remembers the clients of one host. The zero value is ready for use.
type Observer struct {
	flows   flows
	nets    Networks
	served  map[Client]*history
	groups  map[Client]*group // by Client.Group
	crowded bool              // a client has found no room in served
}

func (o *Observer) init() {
	if o.served == nil {
		o.served, o.groups = map[Client]*history{}, map[Client]*group{}
	}
}

// Record takes a window. judged returns the service under which a port counts, or the zero value for one that does
// not. If the result has the port 0, only successes count.
func (o *Observer) Record(w Window, judged func(netip.AddrPort) netip.AddrPort) {
	o.init()
	o.forget(w.Ended)
	if len(w.Segments) > 0 {
		o.nets = w.Networks
	}
	for _, g := range o.groups {
		g.good, g.bad = g.good*fade, g.bad*fade
	}
	outcomes := o.flows.record(&w)
	slices.SortStableFunc(outcomes, func(a, b outcome) int {
		return cmp.Or(cmp.Compare(a.at, b.at), a.client.Compare(b.client), a.service.Compare(b.service))
	})
	for _, x := range outcomes {
		c, counts := o.identify(judged(x.service), x.client)
		if counts && o.groups[c.Group()] == nil && len(o.groups) < maxGroups {
			o.groups[c.Group()] = &group{}
		}
		switch g := o.groups[c.Group()]; {
		case !counts || g == nil:
		case x.result == succeeded:
			o.succeed(g, c, x)
		case c.Service.Port() != 0:
			o.fail(g, c, x)
		}
	}
}

// identify finds a client's side of the router. A known client keeps its side if a new bridge claims its subnet.
func (o *Observer) identify(service netip.AddrPort, addr netip.Addr) (c Client, counts bool) {
	c = Client{service, addr, true}
	if o.served[c] != nil {
		return c, true
	}
	c.Routed = !contains(o.nets.Links, addr)
	return c, service.IsValid() && !contains(o.nets.Own, addr)
}

func (o *Observer) succeed(g *group, c Client, x outcome) {
	g.servedAt[x.need], g.stalls[x.need], g.good = x.at, stall{}, g.good+1
	g.openedAt = max(g.openedAt, x.openedAt)
	h := o.remember(c)
	h.servedAt, h.had[x.need], h.answered = x.at, true, h.answered || x.need == Reply
}

func (o *Observer) fail(g *group, c Client, x outcome) {
	h, known := o.served[c]
	if hadNeed := known && h.had[x.need]; x.result == suspected && !hadNeed {
		return
	}
	known = known && (h.answered || x.result != abandoned)
	if known || x.result == repeated { // floods and most scanners do not retransmit
		g.bad, g.badAt = g.bad+1, x.at
	}
	if x.at > g.servedAt[x.need] {
		g.stalls[x.need].add(x, known)
	}
}

// forget drops old clients. A full table makes room only for new ones, because an outage needs the known clients.
func (o *Observer) forget(now time.Duration) {
	life := servedLife
	if o.crowded {
		life, o.crowded = crowdedLife, false
	}
	maps.DeleteFunc(o.served, func(_ Client, h *history) bool { return now-h.servedAt > life })
}

// remember returns the history of a client. In a full table, that of a new client is a dummy.
func (o *Observer) remember(c Client) *history {
	h := cmp.Or(o.served[c], &history{})
	if len(o.served) < maxServed {
		o.served[c] = h
	}
	o.crowded = o.crowded || o.served[c] == nil
	return h
}

// Release forgets how the clients of some VIPs have fared here, and keeps who they are.
func (o *Observer) Release(released func(vip netip.Addr) bool) {
	maps.DeleteFunc(o.flows.table, func(k flowKey, _ *flow) bool { return released(k.service.Addr()) })
	for c, h := range o.served {
		if released(c.Service.Addr()) {
			h.had = [needs]bool{}
		}
	}
	maps.DeleteFunc(o.groups, func(c Client, _ *group) bool { return released(c.Service.Addr()) })
}

// Forget treats the clients of some services as if they had never been served.
func (o *Observer) Forget(retired func(service netip.AddrPort) bool) {
	maps.DeleteFunc(o.served, func(c Client, _ *history) bool { return retired(c.Service) })
	maps.DeleteFunc(o.groups, func(c Client, _ *group) bool { return retired(c.Service) })
}

// ForgetClient treats a client as one that has never been served.
func (o *Observer) ForgetClient(c Client) {
	delete(o.served, c)
	if g := o.groups[c.Group()]; g != nil {
		for k := range g.stalls {
			g.stalls[k].forget(c.Addr)
		}
	}
}

// ForgetFailures ends all current failures, as after the repair of their cause.
func (o *Observer) ForgetFailures() {
	for _, g := range o.groups {
		g.stalls, g.good, g.bad = [needs]stall{}, 0, 0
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
		h := o.remember(c)
		h.servedAt, h.answered = cmp.Or(h.servedAt, now), true
	}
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
