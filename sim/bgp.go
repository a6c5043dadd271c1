package sim

import (
	"slices"
	"time"

	"quorate/config"
	"quorate/node"
	"quorate/node/announce"
	"quorate/sim/internal/router"
)

// withdrawDelay is how long a stopping daemon keeps forwarding after it has withdrawn its routes.
const withdrawDelay = 500 * time.Millisecond

// speaker is a director's bgp worker.
type speaker struct {
	session   router.Session
	fault     bgpFault
	cutOff    bool        // from the router
	cfg       *config.BGP // of the last plan
	planned   bool        // the running worker has a plan
	routes    []announce.Route
	plannedAt time.Duration
}

func (d *daemon) feedRouting(ev announce.Event) { d.feedWorker(node.RoutingEvent{Event: ev}) }

func (d *daemon) hasBGP() bool { return d.ours && d.conf != nil && d.conf.Cluster.BGP != nil }

func (d *daemon) drained() bool {
	return slices.ContainsFunc(d.w.ordersFor(d).List, node.VIPOrder.Drains)
}

// routing is the BGP status that pushes and drains consider. Without a router, they ignore BGP.
func (d *daemon) routing() *announce.Status {
	if d.checks == nil || d.w.gateway == nil {
		return nil
	}
	return d.checks.m.Routing()
}

// recoverRoutes passes the checkpoint to a new checker worker. After a restart of the whole daemon, the
// worker only cleans up.
func (d *daemon) recoverRoutes() {
	switch {
	case len(d.applied.Checkpoint) == 0:
	case d.inherits:
		d.feedRouting(announce.Recover{Routes: d.applied.Checkpoint})
	default:
		d.feedRouting(announce.Recover{})
	}
}

// configureBGP logs what is left out of a bgp block, and tells the worker about a drain.
func (d *daemon) configureBGP() {
	if !d.hasBGP() {
		return
	}
	switch neighbors := len(d.conf.Cluster.BGP.Neighbors); {
	case neighbors == 0:
		d.notSimulated("kernel_table", ", no router gets the routes")
	case d.w.gateway == nil:
		d.notSimulated("BGP sessions", ", the scenario has no \"router\" step")
	case neighbors > 1:
		d.notSimulated("BGP neighbors after the first", "")
	}
	d.tellDrain()
	if len(d.conf.Cluster.RouteTracks()) > 0 {
		d.feedRouting(announce.Verdicts{List: d.verdicts})
	}
}

// recoverVerdicts passes the script results to a new vrrp worker, unless the whole daemon has restarted.
func (d *daemon) recoverVerdicts() {
	if !d.inherits {
		d.verdicts = nil
	} else if len(d.verdicts) > 0 {
		d.feed(node.ScriptVerdicts{List: d.verdicts})
	}
}

func (d *daemon) tellDrain() {
	if d.hasBGP() {
		d.feedRouting(announce.Drain{On: d.drained()})
	}
}

func (d *daemon) actRouting(a announce.Action) {
	switch a := a.(type) {
	case announce.Apply:
		d.applied = a
		d.k.SetLocalRoutes(a.Local)
	case announce.AwaitSync:
		if f := d.sharing; f != nil {
			f.announcerAsked = a.ID
			f.confirm(a.ID)
		} else if off, _ := node.NoFlows(d.conf, len(d.w.members)); off != "" {
			d.feedRouting(announce.Synced(a))
		}
	case announce.CountPackets:
		d.feedRouting(announce.Packets{Counts: d.k.Packets()})
	}
}

// bgpLink hands the bgp worker the current plan, and returns the director's part of the session's state.
func (d *daemon) bgpLink() router.Link {
	s := &d.bgp
	switch {
	case !d.works() || d.checks == nil || d.proc.speakerDown:
	case d.hasBGP() && len(d.conf.Cluster.BGP.Neighbors) > 0:
		s.cfg, s.planned, s.routes, s.plannedAt = d.conf.Cluster.BGP, true, d.applied.Routes, d.w.Now()
	case s.planned && s.routes != nil: // it withdraws its routes before it exits
		s.routes = nil
	case s.planned:
		d.endSpeaker()
	}
	if s.cfg == nil {
		return router.Link{}
	}
	l := router.Link{Speaking: s.planned && d.works(), SendsBFD: d.works(), Routes: s.routes,
		HoldTime: s.cfg.HoldTime.V, GracefulRestart: s.cfg.GracefulRestart.V}
	if n := s.cfg.Neighbors[0]; n.BFD.V {
		l.DetectTime = time.Duration(n.BFDMultiplier.V) * n.BFDInterval.V
	}
	if l.Speaking && d.w.Now() >= s.plannedAt+announce.OrphanedAfter {
		l.Routes = nil
		for _, r := range s.routes {
			l.Routes = append(l.Routes, r.Orphaned())
		}
	}
	return l
}

func (d *daemon) endSpeaker() {
	d.bgp.planned = false
	d.bgp.session.SpeakerExited(d.w.Now(), d.k.On())
}

// tellSessions reports a change of the session to the checker worker.
func (d *daemon) tellSessions() {
	s, c := &d.bgp, d.checks
	if c == nil || s.cfg == nil || !d.works() {
		return
	}
	now := announce.Session{Neighbor: s.cfg.Neighbors[0].Addr, Up: s.session.DirectorUp, Flaps: s.session.Flaps,
		BFD: s.session.BFD, GracefulRestart: s.session.DirectorUp && s.cfg.GracefulRestart.V > 0}
	if now.Up {
		now.Sent = len(s.routes)
	}
	if now != c.session {
		c.session = now
		d.feedRouting(announce.Sessions{List: []announce.Session{now}})
	}
}

// withdrawRoutes is the first step of a clean stop. Time passes if there were routes.
func (d *daemon) withdrawRoutes() {
	if announced := len(d.applied.Routes) > 0; d.hasBGP() {
		d.proc.stopping = true
		if d.feedRouting(announce.Stop{}); announced {
			d.w.Run(d.w.Now() + withdrawDelay)
		}
	}
}
