package stranded

import (
	"time"

	"quorate/vrrp"
)

// Standing is what the vrrp worker says about a VIP's instance on this host.
type Standing string

// Values of Standing.
const (
	Away     Standing = ""
	Standby  Standing = "standby"  // BACKUP, or INIT: its scripts have no result yet
	Arriving Standing = "arriving" // MASTER, but clients may not reach this host yet
	Serving  Standing = "serving"
	// The rest occur only with drain_connections.
	Rescuing Standing = "rescuing" // Serving, in place of an owner that has failed its clients
	Relieved Standing = "relieved" // BACKUP, since it has given up the VIP in good health
)

func (s Standing) isMaster() bool { return s == Arriving || s.hasArrived() }

func (s Standing) hasArrived() bool { return s == Serving || s == Rescuing }

// After adds how the last move came about to the standing of a VIP. See node.Detail for the arguments.
func (s Standing) After(v VIP, relieved, rescues bool) Standing {
	switch {
	case v.DrainTime == 0:
	case s == Standby && relieved:
		return Relieved
	case s == Serving && rescues:
		return Rescuing
	}
	return s
}

// arrivalLimit ends the wait for a notify script, which may run for ever.
const arrivalLimit = 30 * time.Second

// StandingOf returns the standing of an instance that has been in a state for some time. unfinished says that the
// VIP's announcement or a notify script is still outstanding.
func StandingOf(state vrrp.State, lasted time.Duration, unfinished bool) Standing {
	switch {
	case state == vrrp.Backup || state == vrrp.Init:
		return Standby
	case state != vrrp.Master:
		return Away
	case unfinished && lasted < arrivalLimit:
		return Arriving
	}
	return Serving
}
