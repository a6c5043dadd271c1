package pathcheck

import (
	"net/netip"
	"time"

	"quorate/internal/rules/clients"
	"quorate/internal/rules/fitness"
)

const (
	// confirmations is the number of bad observations in a row that make a fault. They come a second apart, and
	// all but the first send several packets, so that mere packet loss is none.
	confirmations = 4
	// followUps is for how many more observations that pace is kept, because package heal waits for them.
	followUps = 10
	// scriptsSettle is how long after a change of the host's VIPs a notify script may still change its routes.
	scriptsSettle = time.Minute
	// askFor is the number of observations after a lost ping that also ask by ARP or neighbour discovery.
	askFor = 10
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
	// Other is the one of Observe.Others that has the Route, or zero.
	Other clients.Client
	// Default is the host's own default route, if Route is not on the known interface.
	Default Route
	// Dark says that the interface of the known route is down, which VRRP handles.
	Dark bool
	// Pinged says that the gateway has answered a ping.
	Pinged bool
	// Asked counts the ARP requests or neighbour solicitations, and Answered their replies.
	Asked, Answered int
	// Static says that the host has a permanent neighbour entry, so the gateway need not answer those.
	Static bool
	// Size is that of one more ping, as large as the link's MTU, or 0. If Asked is not 0, one more request is padded
	// to that size.
	Size                       int
	LargePinged, LargeAnswered bool
}

func (o Observation) isAlive() bool { return o.Pinged || o.Answered > 0 }

func (o Observation) largePassed() bool { return o.LargePinged || o.LargeAnswered }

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
	known    Route      // without a gateway if the host has never had the route
	former   netip.Addr // the gateway that known has replaced for the same client
	origin   origin
	answered bool // ever
	asks     int  // see askFor

	outage    string        // fitness.NoRoute or fitness.Gateway, while bad is not 0
	bad       int           // observations in a row
	detour    Route         // the route that has replaced the known one, during fitness.NoRoute
	overruled bool          // the known route is still the default, during fitness.NoRoute
	since     time.Duration // of the first sign of a fault
	last      time.Duration // the start of the last observation that showed it
	loss      loss
	large     large
}

// surroundings is what a Gateway knows apart from its route.
type surroundings struct {
	holds    bool // the host has VIPs
	scripted bool // see site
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
	Asks  int           // see Observation.Asked
	Large bool          // the packets of full size come first, so that a rate limit cannot take them alone
	Pause time.Duration // after the start of the last observation
}

// Next returns the next observation.
func (g *Gateway) Next() Plan {
	p := Plan{Large: g.large.due(), Pause: Round}
	switch {
	case g.isUneasy() && g.bad < confirmations+followUps:
		p.Asks, p.Pause = sample, Round/2
	case g.asks > 0 || !g.answered || g.large.byARP:
		p.Asks = 1
	}
	return p
}

// isUneasy reports whether the last observations were not flawless.
func (g *Gateway) isUneasy() bool { return g.bad > 0 || g.large.suspects() || g.loss.measures() }

func (g *Gateway) record(now time.Duration, s sighting) {
	if s.Dark {
		g.bad, g.loss, g.large.misses = 0, loss{}, 0
		return
	}
	g.learnRoute(now, s)
	if !g.isWatched() {
		return
	}
	was := g.trouble()
	g.countOutage(s)
	g.measure(s.Observation)
	if g.trouble() != was {
		g.since = s.began
	}
	if g.shows(s.Observation) {
		g.last = s.began
	}
}

// trouble returns the fault that is present or being confirmed, or "".
func (g *Gateway) trouble() string {
	switch {
	case g.fault() != "":
		return g.fault()
	case g.bad > 0:
		return g.outage
	case g.loss.measures():
		return fitness.Loss
	case g.large.suspects():
		return fitness.MTU
	}
	return ""
}

func (g *Gateway) learnRoute(now time.Duration, s sighting) {
	missing, neverHad := s.Route == Route{}, g.isWatched() && !g.known.Gateway.IsValid()
	switch {
	case s.usable:
		was := g.known.Gateway
		if g.adopt(now, s.Route); was != g.known.Gateway && !s.newClient {
			g.former = was
		}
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

func (g *Gateway) countOutage(s sighting) {
	shouldAnswer := g.worked || s.needs != ""
	needNotAnswer := s.Static && !g.answered
	switch {
	case !s.usable:
		g.outage, g.detour, g.overruled = fitness.NoRoute, s.Route, s.Default == g.known
	case !s.isAlive() && shouldAnswer && !needNotAnswer:
		g.outage = fitness.Gateway
	default:
		g.outage, g.bad = "", 0
		return
	}
	g.bad++
}

func (g *Gateway) measure(o Observation) {
	if g.asks--; !o.Pinged {
		g.asks = askFor
	}
	if o.isAlive() {
		g.answered, g.worked = true, true
	}
	switch lasting := g.bad >= confirmations && !g.loss.high || g.bad >= 2*confirmations; {
	case g.outage == fitness.NoRoute || lasting:
		g.loss, g.large.misses = loss{}, 0
	default:
		g.loss.record(o)
		g.large.record(o)
	}
}

// shows reports whether the last observation confirms the fault, which can outlast its cause.
func (g *Gateway) shows(o Observation) bool {
	switch g.fault() {
	case fitness.Loss:
		return o.Answered < o.Asked
	case fitness.MTU:
		return o.Size > 0 && o.isAlive()
	}
	return g.bad > 0
}

// fault returns the name of the fault, or "".
func (g *Gateway) fault() string {
	switch {
	case g.loss.high:
		return fitness.Loss
	case g.bad >= confirmations:
		return g.outage
	case g.large.misses == largeMisses:
		return fitness.MTU
	}
	return ""
}

// doubt names an unconfirmed fault that already keeps a backup from preempting, which takes less time than
// the confirmation.
func (g *Gateway) doubt() string {
	lacksRoute := g.outage == fitness.NoRoute && !g.overruled
	if !g.holds && g.bad > 0 && (lacksRoute || !g.answered) {
		return g.outage
	}
	return ""
}

// suspect returns the name of a fault that is likely but not yet confirmed, or "".
func (g *Gateway) suspect() string {
	switch {
	case g.outage == fitness.NoRoute || g.fault() != "":
	case g.loss.count() >= lossLikely && g.bad <= 2:
		return fitness.Loss
	case g.bad > 1: // a whole sample is lost, and the ping before it
		return fitness.Gateway
	}
	return ""
}

// refutes reports whether an observation that has just been recorded shows that this host lacks a fault.
func (g *Gateway) refutes(fault string, o Observation) bool {
	switch fault {
	case fitness.Gateway:
		return o.isAlive()
	case fitness.Loss:
		return o.isAlive() && o.Answered == o.Asked && !g.loss.measures()
	case fitness.MTU:
		return o.largePassed()
	}
	return o.Route == g.known
}
