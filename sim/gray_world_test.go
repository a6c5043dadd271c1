package sim

import (
	"net/netip"
	"time"

	"quorate/internal/rules/clients"
	"quorate/internal/rules/fitness"
	"quorate/internal/rules/pathcheck"
)

// Gray faults. Those of the link have the names of package fitness.
const (
	grayFirewall  = "service-filter" // found by the host checks
	grayACL       = "acl"            // on the switch port, where only probes find it
	grayNoServer  = "no-server"      // the program on the director has ended
	grayAllowList = "allow-list"     // the firewall admits only the directors, and the host checks cannot tell
)

// Changes that cost no client.
const (
	grayNoPings      = "no-pings"   // the router stops answering them
	grayPingLimit    = "ping-limit" // it answers two a second
	grayWrongFinding = "misread"    // the host checks misread the firewall
	grayNoProbes     = "no-probes"  // the firewall admits all but the directors
	grayBan          = "ban"        // the firewall refuses one address that used to be served
	grayScan         = "scan"       // scanners, a SYN flood, and a client that has always been refused
)

var (
	grayHarmless = []string{grayNoPings, grayPingLimit, grayWrongFinding, grayNoProbes, grayScan, grayBan}
	grayBanned   = netip.MustParseAddr("192.0.2.66")
	grayService  = netip.MustParseAddrPort("10.0.0.100:80")
	grayRoute    = pathcheck.Route{Dev: "eth0", Gateway: netip.MustParseAddr("10.0.0.254")}
)

// grayHost implements a director's surroundings. Each result is drawn from the faults of its moment.
type grayHost struct {
	*daemon
	r *grayRun
	// pingsUntil is when a router that limits pings has paid off those that it has answered.
	pingsUntil time.Duration
}

// mayPing is a limit of two pings a second, with bursts of two.
func (h *grayHost) mayPing() bool {
	const each = 500 * time.Millisecond
	if !h.has(grayPingLimit) && !h.r.limitsPings {
		return true
	}
	if h.pingsUntil > h.w.Now()+each {
		return false
	}
	h.pingsUntil = max(h.pingsUntil, h.w.Now()) + each
	return true
}

func (h *grayHost) runs() bool { return h.works() && !h.k.Frozen() }

func (h *grayHost) hasAt(at time.Duration, faults ...string) bool {
	for _, f := range h.r.injected {
		for _, fault := range faults {
			if f.on == h && f.fault == fault && f.from <= at && at < f.till {
				return true
			}
		}
	}
	return false
}

func (h *grayHost) has(faults ...string) bool { return h.hasAt(h.w.Now(), faults...) }

// passesAt reports whether a packet and its reply pass the host's port.
func (h *grayHost) passesAt(at time.Duration) bool {
	loss := h.r.noise
	if h.hasAt(at, fitness.Loss) {
		loss = h.r.loss
	}
	return h.r.dice.Float64() >= loss
}

func (h *grayHost) passes() bool { return h.passesAt(h.w.Now()) }

func (h *grayHost) observe(a pathcheck.Observe) (o pathcheck.Observation, took time.Duration) {
	if h.has(fitness.NoRoute) {
		return o, time.Millisecond
	}
	o, took = pathcheck.Observation{Route: grayRoute, Pings: a.Pings, LostFirst: true}, 250*time.Millisecond
	resolves := func() bool { return !h.has(fitness.Gateway) && h.passes() }
	answers := func() bool { return !h.r.ignoresPings && !h.has(grayNoPings) && h.mayPing() && resolves() }
	if a.Large {
		o.Size, o.LargePassed = 1500, !h.has(fitness.MTU) && answers()
	}
	for k := range a.Pings {
		if answers() {
			o.Replies, o.LostFirst = o.Replies+1, o.LostFirst && k > 0
		}
	}
	if a.Resolve {
		o.Neighbour = map[bool]pathcheck.Neighbour{true: pathcheck.Present, false: pathcheck.Absent}[resolves()]
	}
	if o.Replies < o.Pings || a.Large && !o.LargePassed {
		took = 800 * time.Millisecond
	}
	return o, took
}

func (h *grayHost) examine() (e pathcheck.Examined) {
	if h.has(grayFirewall, grayWrongFinding) {
		e.Findings = []pathcheck.Finding{{Check: grayFirewall, Text: "closed", VIP: grayService.Addr(), Service: grayService}}
	}
	if h.has(grayNoServer) {
		e.Deaf = []netip.AddrPort{grayService}
	}
	return e
}

func (h *grayHost) refusals(asked []clients.Client) (list []pathcheck.Refusal) {
	for _, c := range asked {
		if c.Addr == grayBanned && h.has(grayBan) {
			list = append(list, pathcheck.Refusal{Client: c, Banned: true})
		}
	}
	return list
}

func (h *grayHost) accepts(from *daemon) bool {
	prober, _ := from.outside.(*grayHost)
	// Without clients, the ACL is assumed to let the director's own probes out.
	closed := h.has(grayFirewall, grayACL, grayNoServer, grayNoProbes) || h.r.hasClients && prober.has(grayACL)
	return !closed && h.passes() && prober.passes()
}

// delay includes TCP's retransmissions.
func (h *grayHost) delay(to *daemon) time.Duration {
	o, _ := to.outside.(*grayHost)
	d := messageDelay
	for !h.passes() || !o.passes() {
		d += 200*time.Millisecond + d/4
	}
	return d
}

// A client behind the router fetches a page every requestEvery, and gives up after clientTimeout.
const requestEvery, clientTimeout, roundTrip = 250 * time.Millisecond, 2 * time.Second, 20 * time.Millisecond

// segments plays the requests that have begun since the last call, and returns the segments that have arrived.
func (h *grayHost) segments(since time.Duration) (list []clients.Segment) {
	r, now := h.r, h.w.Now()
	if r.owner() != h {
		return nil
	}
	for r.requestAt = max(r.requestAt, since-clientTimeout); r.requestAt < now; r.requestAt += requestEvery {
		r.requests++
		if r.hasClients {
			h.request(r.requestAt, netip.AddrFrom4([4]byte{203, 0, 113, byte(r.requests % r.population)}))
		}
		if r.hasClients && r.hasCrawler && r.requests%2 == 0 {
			h.request(r.requestAt, grayBanned)
		}
		if h.hasAt(r.requestAt, grayScan) {
			h.scan(r.requestAt)
		}
	}
	var later []clients.Segment
	for _, s := range r.sent {
		switch {
		case s.At > now:
			later = append(later, s)
		case s.At >= since && !h.hasAt(s.At, grayACL, fitness.Gateway):
			s.At += h.k.Mono() - now
			list = append(list, s)
		}
	}
	r.sent = later
	return list
}

func (h *grayHost) send(client netip.Addr, s clients.Segment) {
	s.Client, s.Service = netip.AddrPortFrom(client, uint16(h.r.requests)), grayService
	h.r.sent = append(h.r.sent, s)
}

func (h *grayHost) request(at time.Duration, client netip.Addr) {
	end := at + clientTimeout
	// exchange repeats a segment until it is answered, and reports whether that was in time.
	exchange := func(s clients.Segment, rto time.Duration) bool {
		for ; at < end; at, rto = at+rto, 2*rto {
			s.At = at
			h.send(client, s)
			closed := h.hasAt(at, fitness.NoRoute, fitness.Gateway, grayFirewall, grayACL, grayNoServer, grayAllowList)
			banned := client == grayBanned && h.hasAt(at, grayBan)
			if !closed && !banned && h.passesAt(at) {
				at += roundTrip
				return true
			}
		}
		return false
	}
	const request, page = 80, 3000
	if !exchange(clients.Segment{Flags: clients.SYN}, time.Second) ||
		!exchange(clients.Segment{Flags: clients.ACK | clients.PSH, Seq: 1, Ack: 1, Len: request}, 200*time.Millisecond) {
		return
	}
	last := clients.Segment{At: at, Flags: clients.ACK | clients.FIN, Seq: 1 + request, Ack: 1 + page}
	if h.hasAt(at, fitness.MTU) { // only the page's short end arrives
		h.send(client, clients.Segment{At: at, Flags: clients.ACK, Seq: last.Seq, Ack: 1, Hole: true})
		last.At, last.Ack, last.Hole = end, 1, true
	}
	h.send(client, last)
}

func (h *grayHost) scan(at time.Duration) {
	n := byte(h.r.requests)
	scanner, spoofed := netip.AddrFrom4([4]byte{198, 51, 100, 1}), netip.AddrFrom4([4]byte{198, 18, 0, n})
	h.send(scanner, clients.Segment{At: at, Flags: clients.SYN})
	h.send(scanner, clients.Segment{At: at + roundTrip, Flags: clients.RST, Seq: 1})
	h.send(spoofed, clients.Segment{At: at, Flags: clients.SYN})
	for _, after := range []time.Duration{0, time.Second} {
		h.send(netip.AddrFrom4([4]byte{192, 0, 2, n % 4}), clients.Segment{At: at + after, Flags: clients.SYN})
	}
}
