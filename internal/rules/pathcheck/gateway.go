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
)

// Route is a default route.
type Route struct {
	Dev     string
	Gateway netip.Addr
}

// Observation is one look at the default route of an address family.
type Observation struct {
	Began time.Duration
	// Route is zero if the host has none.
	Route Route
	// Unrelated says that the route does not leave through a VIP's interface, or that its gateway is a VIP.
	Unrelated bool
	// Dark says that the interface of the known route is down, which VRRP handles.
	Dark bool
	// Pings were sent to the gateway.
	Pings, Replies int
	// Unresolved says that the gateway's MAC address is unknown after pings without a reply.
	Unresolved bool
	// Served says that a client beyond the gateway has connected to a VIP meanwhile. See Plan.Listen.
	Served bool
	// Size is that of one more ping, as large as the link's MTU, or 0.
	Size        int
	LargePassed bool
}

// Baseline is what works between a director and its gateway at present.
type Baseline struct {
	Gateway    netip.Addr `json:"gateway"`
	Static     bool       `json:"static,omitempty"` // the route does not depend on the director's VIPs
	Answers    bool       `json:"answers,omitempty"`
	AnswersAll bool       `json:"answers_all,omitempty"` // it does not limit its replies
	Size       int        `json:"size,omitempty"`        // of a large ping that passes
	// ForOwners is set by the receiver instead of Static if takeovers may change routes. A backup may then lack the
	// route, but an owner whose scripts have had their time may not.
	ForOwners bool `json:"-"`
}

// Gateway follows the default route of one address family. It reports only what has worked on this host before, or
// works on another director. The zero value is ready for use.
type Gateway struct {
	known Route
	// always says that the route was there while the host had no VIP. Any other may have come with a VIP, from
	// virtual_routes or a notify script, and may go with it.
	always  bool
	settled bool // it was there after scriptsSettle, so its loss is a fault
	answers bool // the gateway has answered before
	blocked bool // it answers no pings, but clients get through
	adopted bool // known is the peer's route, which this host has never had
	surroundings

	bad   int // observations in a row
	lost  bool
	since time.Duration   // of the first sign of a fault
	last  time.Duration   // the start of the last observation that showed it
	flaps []time.Duration // the outages of the last flapsSpan
	loss  loss
	large large
}

// surroundings is what a Gateway knows apart from its route.
type surroundings struct {
	holds    bool
	settleAt time.Duration
	worked   bool // some gateway has answered this host
	peer     Baseline
	// first has the observations of this process until one is flawless. See Doubt.
	first    *Observation
	flawless bool
	peerDev  string // the interface on which the peer's gateway is
}

// Known returns the route that is expected, or the zero Route.
func (g *Gateway) Known() Route { return g.known }

// Baseline returns what this host can tell the others, or the zero value while anything is in doubt.
func (g *Gateway) Baseline() Baseline {
	if g.known == (Route{}) || g.bad > 0 || g.fault() != "" || g.large.misses > 0 {
		return Baseline{}
	}
	return g.expected()
}

func (g *Gateway) expected() Baseline {
	return Baseline{Gateway: g.known.Gateway, Static: g.always, Answers: g.answers,
		AnswersAll: g.loss.calibrated, Size: g.large.passed}
}

// Expect takes another director's Baseline, whose gateway is on an interface of this host. The zero value cancels it.
func (g *Gateway) Expect(dev string, b Baseline) {
	if g.peerDev, g.peer = dev, b; g.adopted && g.known != (Route{dev, b.Gateway}) {
		g.forget()
	}
}

func (g *Gateway) forget() { *g = Gateway{surroundings: g.surroundings} }

// Hold notes that the host's VIPs have changed. first says that they are those which the process has found.
func (g *Gateway) Hold(now time.Duration, holds, first bool) {
	// A route that was lost before the VIPs moved, and that another director has had as a backup, is no script's.
	stillMissing := g.fault() == fitness.NoRoute && g.peer.ForOwners
	recalledByOwner := first && holds
	if !g.always && !stillMissing && !recalledByOwner {
		g.forget()
	}
	if g.holds = holds; !first {
		g.settleAt = now + scriptsSettle
	}
}

// Plan is the next observation.
type Plan struct {
	Pings  int
	Large  bool          // one more ping of full size
	Listen bool          // for clients, because the gateway is silent
	Pause  time.Duration // after the start of the last observation
}

// Next returns the next observation. It has several pings only while the gateway answers at times.
func (g *Gateway) Next() Plan {
	p := Plan{Pings: 1, Large: g.large.due(), Listen: g.holds && g.bad > 1 && !g.lost, Pause: Round}
	suspects := g.bad > 0 || g.large.suspects() || g.loss.measures()
	calibrates := g.answers && g.loss.calibrates()
	if (suspects || calibrates) && g.bad < confirmations+followUps {
		p.Pings, p.Pause = sample, Round/2
	}
	return p
}

// Record takes an observation.
func (g *Gateway) Record(now time.Duration, o Observation) {
	g.noteFirst(o)
	if g.learnRoute(now, o); g.known == (Route{}) {
		return
	}
	g.flaps = slices.DeleteFunc(g.flaps, func(at time.Duration) bool { return now-at > flapsSpan })
	if g.bad == 0 && g.large.misses == 0 && !g.loss.measures() && len(g.flaps) == 0 {
		g.since = now
	}
	g.lost = o.Route == Route{}
	g.learnGateway(o)
	absent := o.Unresolved && (g.worked || g.peer.Answers)
	silent := o.Replies == 0 && (g.answers || absent)
	if g.bad++; o.Dark || !g.lost && !silent {
		g.bad = 0
	}
	if g.bad == 2 && !g.lost && !g.loss.high { // heavy loss takes whole samples by chance
		g.flaps = append(g.flaps, now)
	}
	if g.lost || o.Dark || g.bad >= confirmations || !g.answers { // neither an outage nor its end is a loss
		g.loss.lost, g.loss.likely, g.loss.high, g.large.misses = nil, false, false, 0
	} else {
		g.loss.record(o)
		g.large.record(o)
	}
	if g.shows(o) {
		g.last = o.Began
	}
}

func (g *Gateway) noteFirst(o Observation) {
	if g.first != nil && o.Size == 0 { // the last large ping still counts
		o.Size, o.LargePassed = g.first.Size, g.first.LargePassed
	}
	answered := o.Replies > 0 && (o.Size == 0 || o.LargePassed)
	g.flawless = g.flawless || o.Unrelated || o.Served || answered
	if g.first = &o; g.flawless || o.Dark {
		g.first = nil
	}
}

// Doubt names a fault that this process has not had the time to confirm, with the route that it concerns. It keeps a
// director from preempting when it has just started, or when its link has returned without the route.
func (g *Gateway) Doubt() (fault string, r Route) {
	if g.lost && g.bad > 0 && !g.holds {
		return fitness.NoRoute, g.known
	}
	o := g.first
	if o == nil {
		return "", Route{}
	}
	unanswered, shared := o.Pings > 0 && o.Replies == 0, o.Route.Gateway == g.peer.Gateway
	switch {
	case o.Route == Route{} && g.peer.Static:
		return fitness.NoRoute, Route{g.peerDev, g.peer.Gateway}
	case unanswered && g.peer.Answers && (o.Unresolved || shared):
		return fitness.Gateway, o.Route
	case o.Replies > 0 && o.Size == g.peer.Size && shared:
		return fitness.MTU, o.Route
	}
	return "", Route{}
}

// Suspect returns the name of a fault that is likely but not yet confirmed, or "".
func (g *Gateway) Suspect() string {
	switch {
	case g.lost || g.fault() != "":
	case g.bad > 1: // a whole sample of pings is lost, and the ping before it
		return fitness.Gateway
	case g.loss.likely:
		return fitness.Loss
	}
	return ""
}

func (g *Gateway) learnRoute(now time.Duration, o Observation) {
	lost := o.Route == Route{}
	mayBeScript := lost && !g.settled && !g.always
	switch {
	case o.Unrelated || mayBeScript:
		g.forget()
	case !lost && o.Route != g.known: // a new gateway depends on the VIPs no more than the old one, unless a script set it
		always := g.always && now >= g.settleAt
		g.forget()
		g.always = always
	}
	neverHad, settledOwner := g.known == (Route{}), g.holds && now >= g.settleAt
	switch {
	case o.Unrelated:
	case !lost:
		g.known, g.adopted = o.Route, false
		g.settled = g.settled || now >= g.settleAt || g.peer.Static // with a static peer, no script changes the routes
		g.always = g.always || g.settled && !g.holds || g.peer.Static
	case neverHad && g.peer.Static:
		g.known, g.always, g.adopted = Route{g.peerDev, g.peer.Gateway}, true, true
	case neverHad && g.peer.ForOwners && settledOwner:
		g.known, g.settled, g.adopted = Route{g.peerDev, g.peer.Gateway}, true, true
	}
}

// learnGateway notes what the gateway can be expected to answer.
func (g *Gateway) learnGateway(o Observation) {
	switch {
	case o.Replies > 0:
		g.answers, g.worked, g.blocked = true, true, false
	case o.Served:
		g.answers, g.blocked, g.flaps = false, true, nil
	}
	if g.peer.Gateway != g.known.Gateway || g.blocked {
		return
	}
	g.answers, g.loss.calibrated = g.answers || g.peer.Answers, g.loss.calibrated || g.peer.AnswersAll
	if o.Size != 0 && o.Size == g.peer.Size {
		g.large.passed = o.Size
	}
}

// shows reports whether the last observation confirms the fault, which can outlast its cause.
func (g *Gateway) shows(o Observation) bool {
	switch g.fault() {
	case fitness.Loss:
		return o.Replies < o.Pings && g.loss.goesOn()
	case fitness.MTU:
		return o.Size > 0 && o.Replies == o.Pings
	}
	return g.bad > 0
}

// fault returns the name of the fault, or "".
func (g *Gateway) fault() string {
	switch {
	case g.bad >= confirmations && g.lost:
		return fitness.NoRoute
	case g.loss.high || len(g.flaps) >= flapsMany && g.bad < confirmations+followUps:
		return fitness.Loss
	case g.bad >= confirmations:
		return fitness.Gateway
	case g.large.misses == largeMisses:
		return fitness.MTU
	}
	return ""
}

// TestPlan is the observation that [Gateway.Judge] needs.
var TestPlan = Plan{Pings: sample, Large: true}

// Judge answers a fitness.Test by an observation that has just been recorded.
func (g *Gateway) Judge(finding string, o Observation) fitness.Verdict {
	refutes := map[string]bool{
		fitness.NoRoute: true,
		fitness.Gateway: o.Replies > 0,
		fitness.Loss:    o.Replies == sample && !g.loss.measures() && len(g.flaps) == 0,
		fitness.MTU:     o.LargePassed,
	}
	switch {
	case g.bad > 0 || g.fault() != "":
		return fitness.Unfit
	case fitness.OfLink(finding) && (o.Route != g.known || !refutes[finding]):
		return fitness.Unknown
	}
	return fitness.Fit
}
