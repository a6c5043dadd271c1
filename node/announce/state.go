package announce

import (
	"net/netip"
	"time"
)

// State says whether this director should get a VIP's traffic, and if not, why.
type State string

// The states, from the most preferred route to the least. The last three are never announced.
const (
	Active       State = "active"
	Drained      State = "drained"
	Starting     State = "starting"
	NoSession    State = "no-session"
	Partial      State = "partial"
	Degraded     State = "degraded"
	CheckStale   State = "check-stale"
	CheckFailed  State = "check-failed"
	NoServers    State = "no-servers"
	Leaving      State = "leaving"
	Standby      State = "standby"
	Unprogrammed State = "unprogrammed"
	Stopped      State = "stopped"
)

// Reason explains a state, with the director as the implied subject.
func (s State) Reason() string {
	switch s {
	case Active:
		return "serves the VIP"
	case Drained:
		return "is drained"
	case Starting:
		return "is waiting for its first health checks or for connection sync"
	case NoSession:
		return "has no established BGP session for the VIP"
	case Partial:
		return "cannot reach some real servers that another director reaches"
	case Degraded:
		return "has too few healthy real servers for a service, while another director has enough"
	case CheckStale:
		return "has no recent result of a tracked script"
	case CheckFailed:
		return "fails a tracked script"
	case NoServers:
		return "does not have enough healthy real servers for any service on the VIP"
	case Leaving:
		return "has just released the VIP"
	case Standby:
		return "does not own the VIP"
	case Unprogrammed:
		return "has not installed the VIP and its services in the kernel"
	case Stopped:
		return "serves no VIPs until its keepalived service is started"
	}
	return "is in state " + string(s)
}

// penalty is added to the configured MED. A step exceeds any difference between configured values.
func (s State) penalty() uint32 {
	const step = 10_000
	switch s {
	case Drained:
		return step
	case Starting, NoSession:
		return 2 * step
	case Partial, Degraded, CheckStale:
		return 3 * step
	case CheckFailed, NoServers, Leaving:
		return 4 * step
	}
	return 0
}

// RouteStatus is one director's decision about one VIP.
type RouteStatus struct {
	VIP      netip.Addr `json:"vip"`
	Instance string     `json:"instance,omitempty"` // empty for an active-active VIP
	State    State      `json:"state"`
	// Announced says that the route is offered. Routers have it only over established sessions.
	Announced bool          `json:"announced"`
	MED       uint32        `json:"med,omitempty"`
	Since     time.Time     `json:"since,omitzero"` // of State; stamped by the driver from SinceAt
	SinceAt   time.Duration `json:"-"`
	// Isolated says that only other directors have a session for the VIP. See Announcer.IsolatedFor.
	Isolated bool `json:"isolated,omitempty"`
	// Script is the tracked vrrp_script that fails or has no recent result. Detail says why it fails.
	Script string `json:"script,omitempty"`
	Detail string `json:"detail,omitempty"`
	// Unproven says that the VIP's scripts have not passed yet, so it gets no route at all.
	Unproven bool `json:"unproven,omitempty"`
	// Local says that the VIP has no virtual_server: a program on the director serves it.
	Local bool `json:"local,omitempty"`
	// NoLastResort says that a failed or drained director withdraws the route even if no other replaces it.
	NoLastResort bool `json:"no_last_resort,omitempty"`
}

// Reason is State.Reason with the script and its result.
func (r RouteStatus) Reason() string {
	switch {
	case r.Script == "":
	case r.State == CheckFailed:
		return "fails vrrp_script " + r.Script + " (" + r.Detail + ")"
	case r.State == CheckStale:
		return "has no recent result of vrrp_script " + r.Script
	}
	return r.State.Reason()
}

// Session is the state of one BGP session.
type Session struct {
	Neighbor netip.Addr `json:"neighbor"`
	RemoteAS uint32     `json:"remote_as"`
	Up       bool       `json:"up"`
	Since    time.Time  `json:"since,omitzero"`
	// Error says why the session is down, or what is wrong with an established one. Todo is the remedy.
	Error string `json:"error,omitempty"`
	Todo  string `json:"todo,omitempty"`
	// Flaps counts how often the session was lost since the bgp worker started.
	Flaps int `json:"flaps"`
	// Sent counts the announced routes, and Ignored the UPDATE messages that were discarded.
	Sent    int    `json:"sent"`
	Ignored uint64 `json:"ignored"`
	// GracefulRestart says that the router keeps the routes while the bgp worker restarts.
	GracefulRestart bool `json:"graceful_restart"`
	// BFD is "up" or "down". It is empty without BFD, and until the state is known.
	BFD string `json:"bfd,omitempty"`
	// NoIPv4 and NoIPv6 say that an established session cannot carry that family's routes, because the
	// router does not accept them or there is no next hop.
	NoIPv4 bool `json:"no_ipv4,omitempty"`
	NoIPv6 bool `json:"no_ipv6,omitempty"`
}

// Carries reports whether the session is established for the address family of a VIP.
func (s Session) Carries(vip netip.Addr) bool { return s.carries(familyOf(vip)) }

func (s Session) carries(f family) bool {
	return s.Up && (f != ipv4 || !s.NoIPv4) && (f != ipv6 || !s.NoIPv6)
}

// Status is what a director reports about BGP. Sessions is empty with kernel_table.
type Status struct {
	Sessions []Session     `json:"sessions,omitempty"`
	Routes   []RouteStatus `json:"routes,omitempty"`
}
