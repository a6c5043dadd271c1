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
)

func (s Standing) isMaster() bool { return s == Arriving || s == Serving }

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
