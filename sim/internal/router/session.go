package router

import (
	"time"

	"quorate/node/announce"
)

const (
	// Interval is the resolution of all timers, and the longest time that an update takes.
	Interval = 50 * time.Millisecond
	// connectTime is how long the path must work before a session is established.
	connectTime = time.Second
)

// Link is what a session depends on at one instant.
type Link struct {
	ToRouter, ToDirector bool // packets pass, and both kernels run
	Refused              bool // the router accepts no session
	Speaking             bool // the bgp worker runs, and has the router as a neighbor
	SendsBFD             bool // the vrrp worker runs

	HoldTime, GracefulRestart time.Duration
	DetectTime                time.Duration // of BFD; 0 without BFD
	Routes                    []announce.Route
}

// Session is one director's session. Its two ends can disagree until a packet arrives or a timer expires.
type Session struct {
	RouterUp, DirectorUp bool
	Flaps                int              // as the bgp worker counts them
	BFD                  string           // as in announce.Session
	Routes               []announce.Route // in the router

	closed                     bool // by the kernel of a bgp worker that has exited
	routerHeard, directorHeard time.Duration
	bfdHeard                   time.Duration
	connectAt, staleUntil      time.Duration
}

// SpeakerExited ends the director's side without a notification. Unless the host has lost power, its kernel
// closes the connection.
func (s *Session) SpeakerExited(now time.Duration, powered bool) {
	s.closed = s.RouterUp && (s.closed || powered && s.DirectorUp)
	s.DirectorUp, s.Flaps, s.connectAt = false, 0, now+connectTime
}

// Step advances the session. It describes a change of the router's side, or returns "".
func (s *Session) Step(now time.Duration, l Link) (change string) {
	if l.ToRouter && l.Speaking && s.DirectorUp && s.RouterUp {
		s.routerHeard, s.Routes = now, l.Routes
	}
	if l.ToRouter && l.ToDirector && l.SendsBFD {
		s.bfdHeard = now
	}
	switch {
	case l.DetectTime == 0:
		s.BFD = ""
	case now < s.bfdHeard+l.DetectTime:
		s.BFD = "up"
	default:
		s.BFD = "down"
	}
	change = s.stepRouter(now, l)
	if l.ToDirector && s.RouterUp {
		s.directorHeard = now
	}
	if s.DirectorUp && l.Speaking && (l.ToDirector && !s.RouterUp || now >= s.directorHeard+l.HoldTime) {
		s.DirectorUp = false
		s.Flaps++
	}
	switch {
	case s.DirectorUp || !l.Speaking || l.Refused || !l.ToRouter || !l.ToDirector:
		s.connectAt = now + connectTime
	case now >= s.connectAt:
		*s = Session{RouterUp: true, DirectorUp: true, Flaps: s.Flaps, Routes: l.Routes, routerHeard: now,
			directorHeard: now, BFD: s.BFD, bfdHeard: now}
		return "is established"
	}
	return change
}

// stepRouter ends the router's side. As in BIRD, a BFD failure also ends a graceful restart.
func (s *Session) stepRouter(now time.Duration, l Link) (change string) {
	switch {
	case !s.RouterUp && len(s.Routes) == 0:
		return ""
	case l.Refused:
		change = "is down: closed by the router"
	case s.BFD == "down":
		change = "is down: BFD timed out"
	case s.RouterUp && l.ToRouter && s.closed && l.GracefulRestart > 0 && len(s.Routes) > 0:
		s.RouterUp, s.staleUntil = false, now+l.GracefulRestart
		return "is in graceful restart"
	case s.RouterUp && l.ToRouter && !s.DirectorUp:
		change = "is down: closed by the director"
	case s.RouterUp && now >= s.routerHeard+l.HoldTime:
		change = "is down: hold timer expired"
	case !s.RouterUp && now >= s.staleUntil:
		change = "is down: graceful restart timed out"
	default:
		return ""
	}
	s.RouterUp, s.Routes = false, nil
	return change
}
