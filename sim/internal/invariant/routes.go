package invariant

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/ipvs"
	"quorate/node/announce"
	"quorate/sim/internal/journal"
)

// S8: a VIP is announced only where it is served.
// L3: some director announces a VIP while one can serve it.
//
// Both are sampled whenever the router runs. Each rule is a bad condition and how long it may last. The
// limits are deliberately independent of the code under test.
const (
	// reaction covers a survey of the services and an update of the router.
	reaction = 300 * time.Millisecond
	// handover is how long a former owner may keep its route.
	handover = 2*time.Second + reaction
	// reportAge is how long a director may rely on another one's report.
	reportAge = 3*time.Second + reaction
	// orphaned is how long a route may outlive its checker worker before it is demoted.
	orphaned = 8*time.Second + reaction
)

// BGP is the state of a director's announcements.
type BGP struct {
	Offered              []announce.Route // by the checker worker
	DirectorUp, RouterUp bool             // the two ends of the session
	CutOff               bool             // packets do not reach the router
	BFDDown              bool
	Stopping             bool
	Drained              func() bool
	Passes               func(script string) bool // whether it would pass now
}

type routeRule uint8

const (
	ruleUnserved routeRule = iota
	ruleBlind
	ruleUnannounced
	ruleAllWithdrawn
	ruleLastResort
)

// condition identifies a bad condition.
type condition struct {
	rule        routeRule
	vip         netip.Addr
	host, other *Host
}

// spell is an unbroken period in which a condition holds.
type spell struct {
	since    time.Duration
	sample   int // the last one in which it held
	reported bool
}

type routeState struct {
	samples     int
	spells      map[condition]spell
	unannounced int // violations of L3
}

// outlasts records that a condition holds. It returns true once, when that has lasted longer than limit.
func (j *Checker) outlasts(c condition, limit time.Duration) bool {
	s, known := j.routes.spells[c]
	if !known || s.sample < j.routes.samples-1 {
		s = spell{since: j.world.Now()}
	}
	overdue := !s.reported && j.world.Now()-s.since > limit
	j.routes.spells[c] = spell{s.since, j.routes.samples, s.reported || overdue}
	return overdue
}

// Routed must be called each time the router has run, with its next hops.
func (j *Checker) Routed(nextHops History) {
	j.routes.samples++
	for _, h := range j.hosts {
		if c := h.Config(); c != h.routed.conf {
			h.routed.conf, h.routed.vips = c, routedVIPs(c)
		}
	}
	for _, h := range j.hosts {
		for _, vip := range h.routed.vips {
			hops := nextHops.Owners(vip)
			j.checkOffer(h, vip)
			j.checkLastResort(h, vip)
			if len(hops) == 0 {
				j.checkAnnounced(h, vip)
			} else if slices.Contains(hops, h.Name()) {
				j.checkNextHop(h, vip)
			}
		}
	}
	j.sampleConns()
}

func routedVIPs(c *config.Config) []netip.Addr {
	list := c.Cluster.ActiveVIPs()
	for _, i := range c.Instances {
		named := func(name config.Value[string]) bool { return name.V == i.Name }
		for _, a := range i.Addresses() {
			if b := c.Cluster.BGP; b != nil && slices.ContainsFunc(b.Announce, named) && a.Prefix.Addr().IsGlobalUnicast() {
				list = append(list, a.Prefix.Addr())
			}
		}
	}
	return list
}

// shares reports whether a VIP is active-active in the director's configuration.
func (h *Host) shares(vip netip.Addr) bool {
	c := h.Config()
	return c != nil && c.Cluster.BGP != nil &&
		slices.ContainsFunc(c.Cluster.BGP.ActiveActive, func(a config.Value[netip.Addr]) bool { return a.V == vip })
}

// decides reports whether the checker worker runs.
func (h *Host) decides() bool { return h.services != nil && h.Active() && !h.BGP().Stopping }

// peered reports whether the director's routes reach the router.
func (h *Host) peered() bool {
	b := h.BGP()
	return b.DirectorUp && b.RouterUp && h.Active() && !b.CutOff
}

func (h *Host) offer(vip netip.Addr) (offered, preferred bool) {
	for _, r := range h.BGP().Offered {
		if r.VIP == vip {
			return true, !r.Demoted
		}
	}
	return false, false
}

// servesLocally reports whether an active-active VIP has scripts instead of virtual servers.
func (h *Host) servesLocally(vip netip.Addr) bool {
	c := h.Config()
	return len(c.RouteScripts(vip)) > 0 && !slices.ContainsFunc(c.VirtualServers, func(v *config.VirtualServer) bool {
		return slices.ContainsFunc(keysOf(c, v), func(k ipvs.Key) bool { return k.Addr == vip })
	})
}

// scriptsPass reports whether the scripts of an active-active VIP pass, and how long they need to notice a change.
func (h *Host) scriptsPass(vip netip.Addr) (pass bool, notice time.Duration) {
	pass = true
	for _, s := range h.Config().RouteScripts(vip) {
		pass = pass && h.BGP().Passes(s.Name)
		notice = max(notice, time.Duration(max(s.Rise.V, s.Fall.V))*s.Interval.V+s.Timeout.V)
	}
	return pass, notice
}

// yields reports whether the configuration leaves an active-active VIP to other sites when this one fails.
func (h *Host) yields(vip netip.Addr) bool {
	return h.shares(vip) && !h.Config().Cluster.BGP.LastResort.V
}

// checkLastResort checks that "last_resort off" withdraws the route of a director that cannot serve.
func (j *Checker) checkLastResort(h *Host, vip netip.Addr) {
	if offered, _ := h.offer(vip); !offered || !h.decides() || !h.yields(vip) {
		return
	}
	if _, answering, certain, notice := j.usable(h, vip); !answering && certain &&
		j.outlasts(condition{rule: ruleLastResort, vip: vip, host: h}, notice+reaction) {
		j.violate(served, "%s announces %v despite \"last_resort off\", but has not served it for %v", h.Name(), vip,
			notice+reaction)
	}
}

// programmed reports whether the kernel has a service on an active-active VIP, or holds an instance's VIP.
func (h *Host) programmed(vip netip.Addr) bool {
	if !h.shares(vip) || h.servesLocally(vip) {
		return h.Local(vip) && slices.Contains(h.routed.vips, vip)
	}
	table, _ := h.IPVSTable()
	return slices.ContainsFunc(table, func(e ipvs.Entry) bool { return e.Service.Addr == vip })
}

// checkOffer checks that the kernel accepts the packets that the director asks for.
func (j *Checker) checkOffer(h *Host, vip netip.Addr) {
	offered, preferred := h.offer(vip)
	if !offered || !h.decides() || h.Local(vip) && h.programmed(vip) {
		return
	}
	limit := reaction
	if !preferred && !h.shares(vip) {
		limit = handover
	}
	if j.outlasts(condition{rule: ruleUnserved, vip: vip, host: h}, limit) {
		j.violate(served, "%s announces %v, but its kernel has not served that VIP for %v", h.Name(), vip, limit)
	}
}

// usable reports whether a service on the VIP has its quorum of real servers in the IPVS table, and whether
// those answer the director. notice is how long the health checks need to find out.
func (j *Checker) usable(h *Host, vip netip.Addr) (listed, answering, certain bool, notice time.Duration) {
	if !h.shares(vip) {
		return h.programmed(vip), h.programmed(vip), true, 0
	}
	pass, notice := h.scriptsPass(vip)
	if !pass || h.servesLocally(vip) {
		return true, pass && h.programmed(vip), true, notice
	}
	table, _ := h.IPVSTable()
	certain = true
	for _, v := range h.Config().VirtualServers {
		for _, key := range keysOf(h.Config(), v) {
			e, ok := table.Get(key)
			if !ok || key.Addr != vip {
				continue
			}
			inTable, answers := 0, 0
			for _, r := range v.RealServers {
				weight := weightOf(e, r.Addr.V)
				inTable += weight
				for _, c := range r.Checks {
					good, known := j.passes(h, c)
					if certain, notice = certain && known, max(notice, CheckTime(c)+sharedTime(c)); !good {
						weight = 0
					}
				}
				answers += weight
			}
			need := max(1, v.Quorum.V-v.Hysteresis.V)
			listed, answering = listed || inTable >= need, answering || answers >= need
			certain = certain && v.Hysteresis.V == 0
		}
	}
	return listed, answering, certain, notice
}

func weightOf(e ipvs.Entry, server netip.Addr) int {
	for i := range e.Destinations {
		if d := &e.Destinations[i]; d.Addr == server {
			return d.Weight
		}
	}
	return 0
}

// checkNextHop checks that a director which cannot serve gets no traffic while another one can.
func (j *Checker) checkNextHop(h *Host, vip netip.Addr) {
	if !h.peered() { // only the router's timers can help
		return
	}
	listed, answering, certain, notice := j.usable(h, vip)
	if answering || !certain {
		return
	}
	limit := reportAge // the other director may have withdrawn its route
	if listed || h.Config().Global.SharedChecks.V > 0 {
		limit += notice
	}
	if h.routed.decidingSince > j.world.Now()-limit {
		limit += orphaned
	}
	for _, o := range j.hosts {
		if !o.decides() || !o.peered() {
			continue
		}
		if _, ok, sure, _ := j.usable(o, vip); ok && sure && !j.misled(o, vip) &&
			j.world.Now()-j.world.Disturbed() > reaction && j.outlasts(condition{ruleBlind, vip, h, o}, limit) {
			j.violate(served, "the router has been sending traffic for %[1]v to %[2]s for %[3]v, although "+
				"%[5]s cannot serve that VIP and %[4]s can",
				vip, h.Name(), limit, o.Name(), h.Name())
		}
	}
}

// misled reports whether h has withdrawn in favor of a director that cannot know yet that the router lacks its
// route, because neither BFD nor its hold timer has expired.
func (j *Checker) misled(h *Host, vip netip.Addr) bool {
	offered, _ := h.offer(vip)
	return !offered && h.shares(vip) && slices.ContainsFunc(j.hosts, func(o *Host) bool {
		_, preferred := o.offer(vip)
		return preferred && o.decides() && !o.peered() && o.BGP().DirectorUp && !o.BGP().BFDDown
	})
}

// checkAnnounced runs while the router has no route. Neither real servers nor the quorum are required.
func (j *Checker) checkAnnounced(h *Host, vip netip.Addr) {
	if !h.decides() || !h.peered() || !h.programmed(vip) || j.misled(h, vip) {
		return
	}
	// If every director runs and can report, none has a reason to wait for an old report to expire.
	rule, limit := ruleAllWithdrawn, reaction
	if h.shares(vip) && (j.world.Now()-j.conns.changedAt < reportAge || !j.allInformed()) {
		rule, limit = ruleUnannounced, reportAge
	}
	if h.yields(vip) || h.shares(vip) && len(h.Config().RouteScripts(vip)) > 0 {
		_, answering, certain, notice := j.usable(h, vip)
		if !answering || !certain || h.yields(vip) && h.BGP().Drained() {
			return
		}
		if rule, limit = ruleUnannounced, reportAge+notice; h.yields(vip) && !h.servesLocally(vip) {
			limit += h.Config().Cluster.SyncWait()
		}
	}
	if j.outlasts(condition{rule: rule, vip: vip, host: h}, limit) {
		j.routes.unannounced++
		j.world.Note("", journal.Violation, fmt.Sprintf(
			"L3 VIOLATED: the route to %v has been missing for %v, although %s can announce it", vip, limit, h.Name()))
	}
}

func (j *Checker) allInformed() bool {
	return len(j.conns.group) > 0 && len(j.conns.group) == len(j.store.members)
}

// checkRoutes adds nothing in a world without a router.
func (j *Checker) checkRoutes(r *Report) {
	if j.routes.samples == 0 {
		return
	}
	j.tally(r, served, "announced where served")
	j.tally(r, sticky, "same server")
	if n := j.routes.unannounced; n > 0 {
		r.add(fmt.Sprintf("L3 announced: VIOLATED %d times", n), false)
	} else {
		r.add("L3 announced: ok", true)
	}
}
