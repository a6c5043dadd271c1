package pathcheck

import (
	"net/netip"
	"slices"
	"time"

	"quorate/internal/rules/fitness"
)

const (
	// confirmations is the number of bad observations in a row that make a fault. They come a second apart, and
	// all but the first send several pings, so that mere packet loss is none.
	confirmations = 4
	// followUps is for how many more observations that pace is kept, because package heal waits for them.
	followUps = 10
	// flapsMany outages within flapsSpan count as packet loss. Each has at least two bad observations.
	flapsMany, flapsSpan = 3, 40 * time.Second
	// scriptsSettle is how long after a change of the host's VIPs a notify script may still change its routes.
	scriptsSettle = time.Minute
	// mutedFor is for how long it is worth a note that a gateway has stopped answering pings.
	mutedFor = 10 * time.Minute
	// A gateway whose pings pause gapsMany times within flapsSpan, while ARP never does, answers too few to judge by.
	gapsMany = 3
	// offBeat varies the pace of large pings. At the pace of a limit, each could come just too early for its reply,
	// which the small ping after it then gets.
	offBeat = 100 * time.Millisecond
)

// Route is the way from a VIP to its clients.
type Route struct {
	Dev     string
	Gateway netip.Addr
}

// Observation is one look at a route and its gateway.
type Observation struct {
	// Route is zero if the host has none.
	Route Route
	// Default is the host's own default route, if Route is not on the known interface.
	Default Route
	// Dark says that the interface of the known route is down, which VRRP handles.
	Dark bool
	// Pings were sent to the gateway. LostFirst says that the first has no reply.
	Pings, Replies int
	LostFirst      bool
	// Neighbour is the result of Plan.Resolve, and MAC the gateway's address in the neighbour table.
	Neighbour Neighbour
	MAC       [6]byte
	// Size is that of one more ping, as large as the link's MTU, or 0.
	Size        int
	LargePassed bool
}

// Neighbour is the result of asking for a gateway by ARP or neighbour discovery.
type Neighbour uint8

// Values of Neighbour.
const (
	NotAsked Neighbour = iota
	Absent
	Present
	Static // the host has a permanent entry, so it does not ask
)

// sighting is an Observation with what the machine knows about it.
type sighting struct {
	Observation
	began time.Duration
	// usable says that the route leaves through a VIP's interface, by a gateway.
	usable bool
	// newClient says that this is the first lookup towards a served client, whose route may differ from the last.
	newClient bool
	// needs is the VIP's interface if clients are known to depend on this route, and otherwise "".
	needs string
}

// origin says whether a route may come and go with the VIPs, by virtual_routes or a notify script.
type origin uint8

const (
	provisional origin = iota // seen only within scriptsSettle of a move; its end is no fault
	withVIP                   // seen on a settled owner; its end is a fault until the next move
	permanent                 // seen on a settled backup, or no script changes routes
)

// manner is how a gateway answers when all is well.
type manner uint8

const (
	untried manner = iota // it has not answered yet
	arpOnly               // it answers no pings
	muted                 // it has lately stopped answering pings, but still answers ARP
	pinged
	scarce // it answers a ping now and then
)

// Gateway follows the route of one address family. Its states are:
//
//	unwatched   known is zero
//	sound       bad is 0
//	suspect     bad is below confirmations; observations come every second
//	failed      outage is the fault
//
// Only a change is a fault. The exception is a route that is missing or dead although clients need it.
// The zero value is ready for use.
type Gateway struct {
	surroundings
	known    Route // without a gateway if the host has never had the route
	mac      [6]byte
	lacksMAC bool // the route was recalled, and its gateway has not answered since
	origin   origin
	manner   manner

	outage     string        // fitness.NoRoute or fitness.Gateway, while bad is not 0
	bad        int           // observations in a row
	unanswered int           // observations in a row in which the gateway has answered only ARP
	detour     Route         // the route that has replaced the known one, during fitness.NoRoute
	overruled  bool          // the known route is still the default, during fitness.NoRoute
	since      time.Duration // of the first sign of a fault
	last       time.Duration // the start of the last observation that showed it
	flaps      []time.Duration
	gaps       []time.Duration // when pings were answered again, see gapsMany
	loss       loss
	large      large
}

// surroundings is what a Gateway knows apart from its route.
type surroundings struct {
	holds    bool // the host has VIPs
	scripted bool // see site
	troubled bool // many attempts of the host's clients fail
	settleAt time.Duration
	worked   bool // some gateway has answered this host
}

func (g *Gateway) forget() { *g = Gateway{surroundings: g.surroundings} }

func (g *Gateway) isWatched() bool { return g.known != Route{} }

// Hold notes that the host's VIPs have changed. first says that they are those which the process has found.
func (g *Gateway) Hold(now time.Duration, holds, first bool) {
	recalledByOwner := first && holds
	if g.origin != permanent && !recalledByOwner {
		g.forget()
	}
	g.holds = holds
	if !first {
		g.settleAt = now + scriptsSettle
	}
}

// Plan is the next observation.
type Plan struct {
	Pings   int
	Large   bool          // a ping of full size precedes them, so that a rate limit cannot take it alone
	Resolve bool          // ask for the gateway by ARP or neighbour discovery too
	Pause   time.Duration // after the start of the last observation
}

// Next returns the next observation.
func (g *Gateway) Next() Plan {
	silent := g.bad > 0 || g.unanswered > 0
	large := g.manner == pinged && g.large.due() && !g.loss.measures()
	resolve := silent || g.manner != pinged || g.lacksMAC || g.loss.measures()
	p := Plan{Pings: 1, Large: large, Resolve: resolve, Pause: Round}
	calibrates := g.manner == pinged && g.loss.calibrates()
	hurries := g.isUneasy() || calibrates || g.troubled
	if !hurries || g.bad >= confirmations+followUps {
		return p
	}
	p.Pause = Round / 2
	if g.large.suspects() && g.loss.usesSingles() {
		p.Pause += time.Duration(g.large.misses) * offBeat
	}
	if g.manner == pinged && (silent || calibrates || g.loss.bursts()) {
		p.Pings = sample
	}
	return p
}

// isUneasy reports whether the last observations were not flawless.
func (g *Gateway) isUneasy() bool {
	return g.bad > 0 || g.unanswered > 0 || g.large.suspects() || g.loss.measures()
}

func (g *Gateway) record(now time.Duration, s sighting) {
	if s.Dark {
		g.bad, g.unanswered = 0, 0
		g.endMeasurements()
		return
	}
	g.learnRoute(now, s)
	if !g.isWatched() {
		return
	}
	g.flaps = slices.DeleteFunc(g.flaps, func(at time.Duration) bool { return now-at > flapsSpan })
	if g.manner == muted && now-g.since > mutedFor {
		g.manner = arpOnly
	}
	calm := !g.isUneasy() && g.large.misses == 0 && len(g.flaps) == 0
	if calm && g.manner != muted {
		g.since = s.began
	}
	afterPause := g.bad > 0 || g.unanswered > 0
	g.countOutage(now, s)
	g.learnManner(s)
	g.measure(s, afterPause)
	if g.shows(s) {
		g.last = s.began
	}
}

func (g *Gateway) learnRoute(now time.Duration, s sighting) {
	missing, neverHad := s.Route == Route{}, g.isWatched() && !g.known.Gateway.IsValid()
	switch {
	case s.usable:
		g.adopt(now, s.Route)
	case missing && s.needs != "" && !g.isWatched():
		g.known, g.origin = Route{Dev: s.needs}, g.originAt(now)
	case neverHad && (s.needs == "" || !missing), g.origin == provisional, s.newClient && !missing:
		g.forget()
	}
}

func (g *Gateway) adopt(now time.Duration, r Route) {
	if r != g.known {
		// A new gateway depends on the VIPs no more than the old one, unless a script has set it.
		inherits := g.origin == permanent && now >= g.settleAt
		g.forget()
		g.known = r
		if inherits {
			g.origin = permanent
		}
	}
	g.origin = max(g.origin, g.originAt(now))
}

func (g *Gateway) originAt(now time.Duration) origin {
	switch {
	case !g.scripted:
		return permanent
	case now < g.settleAt:
		return provisional
	case g.holds:
		return withVIP
	}
	return permanent
}

// resolves reports whether the gateway is there by ARP. A static entry counts unless it has changed.
func (g *Gateway) resolves(s sighting) bool {
	isNew := g.manner == untried && g.bad == 0
	return s.Neighbour == Present || s.Neighbour == Static && (g.mac == s.MAC || isNew)
}

func (g *Gateway) countOutage(now time.Duration, s sighting) {
	shouldAnswer := g.worked || s.needs != ""
	switch {
	case !s.usable:
		g.outage, g.detour, g.overruled = fitness.NoRoute, s.Route, s.Default == g.known
	case s.Replies == 0 && !g.resolves(s) && shouldAnswer:
		g.outage = fitness.Gateway
	default:
		g.outage, g.bad = "", 0
		return
	}
	g.bad++
	// Heavy loss takes whole samples by chance, and more easily the little that a limit leaves of them.
	lostSample := g.bad == 2 && g.outage == fitness.Gateway && g.manner == pinged && !g.loss.usesSingles()
	if lostSample && !g.loss.high {
		g.flaps = append(g.flaps, now)
	}
}

func (g *Gateway) learnManner(s sighting) {
	switch {
	case g.bad > 0:
		g.gaps = nil
		return
	case s.Replies > 0 && g.manner != scarce:
		g.resumePings(s)
	case s.Replies > 0:
	case !g.resolves(s):
		return
	case g.manner == untried:
		g.manner = arpOnly
	case g.manner == pinged:
		g.unanswered++
	}
	if g.unanswered == confirmations {
		g.manner, g.unanswered, g.flaps = muted, 0, nil
		g.endMeasurements()
	}
	if s.MAC != [6]byte{} {
		g.mac = s.MAC
	}
	g.worked, g.lacksMAC = true, false
}

func (g *Gateway) resumePings(s sighting) {
	g.gaps = slices.DeleteFunc(g.gaps, func(at time.Duration) bool { return s.began-at > flapsSpan })
	lostSample := g.unanswered > 1 || g.unanswered == 1 && g.loss.bursts() && g.loss.measures()
	if lostSample || g.manner == muted {
		g.gaps = append(g.gaps, s.began)
	}
	g.manner, g.unanswered = pinged, 0
	if len(g.gaps) == gapsMany {
		g.manner, g.loss, g.large.misses = scarce, loss{method: bySingles}, 0
	}
}

func (g *Gateway) endMeasurements() {
	g.loss.end()
	g.large.misses = 0
}

func (g *Gateway) measure(s sighting, afterPause bool) {
	g.loss.persists = g.troubled
	switch {
	case g.outage == fitness.NoRoute || g.bad >= 2*confirmations, g.bad >= confirmations && g.manner == pinged:
		g.endMeasurements() // neither an outage nor its end is a loss
	case g.manner == untried, g.bad >= confirmations: // heavy loss takes that many single requests by chance
	case g.manner != pinged:
		g.loss.recordOne(!g.resolves(s))
	case g.loss.usesSingles() && (s.Neighbour == Present || s.Neighbour == Absent):
		g.loss.recordOne(s.Neighbour == Absent) // the ping may have exceeded the gateway's limit
		g.large.record(s.Observation)
	case g.unanswered == 0:
		g.loss.record(s.Observation, afterPause)
		g.large.record(s.Observation)
	}
}

// shows reports whether the last observation confirms the fault, which can outlast its cause.
func (g *Gateway) shows(s sighting) bool {
	switch g.fault() {
	case fitness.Loss:
		return g.loss.goesOn()
	case fitness.MTU:
		return s.Size > 0 && s.Replies == s.Pings
	}
	return g.bad > 0 || g.manner == muted || g.loss.likely && g.loss.goesOn()
}

// fault returns the name of the fault, or "".
func (g *Gateway) fault() string {
	failed := g.bad >= confirmations
	switch {
	case failed && g.outage == fitness.NoRoute:
		return fitness.NoRoute
	case g.loss.high || len(g.flaps) >= flapsMany && g.bad < confirmations+followUps:
		return fitness.Loss
	case failed:
		return fitness.Gateway
	case g.large.misses == largeMisses:
		return fitness.MTU
	}
	return ""
}

// doubt names an unconfirmed fault that already keeps a backup from preempting, which takes less time than
// the confirmation.
func (g *Gateway) doubt() string {
	if !g.holds && (g.outage == fitness.NoRoute || g.manner == untried) && g.bad > 0 {
		return g.outage
	}
	return ""
}

// suspect returns the name of a fault that is likely but not yet confirmed, or "".
func (g *Gateway) suspect() string {
	switch {
	case g.outage == fitness.NoRoute || g.fault() != "":
	case g.bad > 1: // a whole sample of pings is lost, and the ping before it
		return fitness.Gateway
	case g.loss.likely:
		return fitness.Loss
	}
	return ""
}

// takesSamples reports whether the gateway answers several pings in a row.
func (g *Gateway) takesSamples() bool { return g.manner == pinged && g.loss.bursts() }

// testPlan is the observation that refutes needs. A gateway that limits pings gets a large one only for the MTU.
func (g *Gateway) testPlan(forMTU bool) Plan {
	if g.takesSamples() {
		return Plan{Pings: sample, Large: true}
	}
	return Plan{Pings: 1, Large: g.manner == pinged && forMTU, Resolve: true}
}

// refutes reports whether an observation that has just been recorded shows that this host lacks a fault. If the
// gateway has never answered this host's pings, ARP must do.
func (g *Gateway) refutes(fault string, o Observation) bool {
	byARP := (g.manner == arpOnly || g.manner == scarce) && o.Neighbour != Absent
	switch fault {
	case fitness.Gateway:
		return o.Replies > 0 || byARP
	case fitness.Loss:
		flawless := o.Replies == o.Pings || !g.takesSamples() && o.Neighbour != Absent
		return flawless && !g.loss.measures() && len(g.flaps) == 0
	case fitness.MTU:
		return o.LargePassed || byARP
	}
	return o.Route == g.known
}
