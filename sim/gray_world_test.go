package sim

import (
	"net/netip"
	"slices"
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
	grayAllowList = "allow-list"     // the firewall admits only the hosts on the link
	grayHung      = "hung"           // the program accepts no connections
)

// Changes that cost no client.
const (
	grayNoPings      = "no-pings"   // the router stops answering them
	grayPingLimit    = "ping-limit" // it answers two a second
	grayWrongFinding = "misread"    // the host checks misread the firewall
	grayNoProbes     = "no-probes"  // the firewall admits all but the directors
)

var (
	grayHarmless = []string{grayNoPings, grayPingLimit, grayWrongFinding, grayNoProbes}
	grayService  = netip.MustParseAddrPort("10.0.0.100:80")
	grayRoute    = pathcheck.Route{Dev: "eth0", Gateway: netip.MustParseAddr("10.0.0.254")}
)

// grayHost implements a director's surroundings. Each result is drawn from the faults of its moment.
type grayHost struct {
	*daemon
	r *grayRun
	// pingsUntil is when a router that limits pings has paid off those that it has answered.
	pingsUntil time.Duration
	queued     bool // a connection waits for a hung program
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
	hasRoute := func(c clients.Client) bool { return !h.has(fitness.NoRoute) && !h.r.isBlackholed(c.Addr) }
	if !hasRoute(clients.Client{Addr: a.Client}) {
		at := slices.IndexFunc(a.Others, hasRoute)
		if at < 0 {
			if !h.has(fitness.NoRoute) {
				o.Default = grayRoute
			}
			return o, time.Millisecond
		}
		o.Other = a.Others[at]
	}
	o.Route, o.Asked, took = grayRoute, a.Asks, 250*time.Millisecond
	resolves := func() bool { return !h.has(fitness.Gateway) && h.passes() }
	answers := func() bool { return !h.r.ignoresPings && !h.has(grayNoPings) && h.mayPing() && resolves() }
	if a.Large {
		fits := !h.has(fitness.MTU)
		o.Size, o.LargePinged, o.LargeAnswered = 1500, fits && answers(), fits && a.Asks > 0 && resolves()
	}
	o.Pinged = answers()
	for range a.Asks {
		if resolves() {
			o.Answered++
		}
	}
	if !o.Pinged || o.Answered < o.Asked || a.Large && !o.LargePinged {
		took = 800 * time.Millisecond
	}
	return o, took
}

func (h *grayHost) examine(a pathcheck.Examine) (e pathcheck.Examined) {
	service := []netip.AddrPort{grayService}
	if h.has(grayFirewall, grayWrongFinding) {
		e.Findings = []pathcheck.Finding{{Check: grayFirewall, Text: "closed", VIP: grayService.Addr(), Service: grayService}}
	}
	if h.has(grayNoServer) {
		e.Deaf = service
	}
	if h.has(grayFirewall, grayWrongFinding, grayAllowList) {
		e.Restricted = service
	}
	isTest := a.Dev == nil // it makes a connection of its own
	hasClients := h.r.owner() == h && len(h.r.crowds) > 0
	h.queued = h.has(grayHung) && (h.queued || isTest || hasClients)
	if h.queued {
		e.Waiting = []pathcheck.Waiting{{Service: grayService}}
	} else if h.r.hasSlowPages() && h.r.owner() == h { // a single worker accepts one connection for each page
		e.Waiting = []pathcheck.Waiting{{Service: grayService, ID: uint64(h.w.Now() / slowPage)}}
	}
	for _, c := range a.Clients {
		admission := pathcheck.Admission{Client: c}
		closed := h.has(grayFirewall, grayWrongFinding) || c.Routed && h.has(grayAllowList)
		admission.Alone = !closed && h.r.suffers(c.Addr, banned)
		if closed || admission.Alone || h.r.suffers(c.Addr, bannedSubnet) {
			admission.RefusedBy = "a chain"
		}
		e.Admissions = append(e.Admissions, admission)
	}
	return e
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
