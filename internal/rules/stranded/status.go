package stranded

import "time"

// Drain is a director's report about an instance with drain_connections.
type Drain struct {
	Instance string `json:"instance"`
	Phase    Phase  `json:"phase"`
	// Connections is the number of TCP connections that this director has, as of its last scan.
	Connections int `json:"connections"`
	// Until is when a finishing director resets the rest. The driver derives it from UntilAt.
	Until   time.Time     `json:"until,omitzero"`
	UntilAt time.Duration `json:"-"`
	// Paths has one entry for each other director that is heard, unless the phase is Idle.
	Paths []Path `json:"paths,omitempty"`
	// Last is the result of the last move away from this director, until the VIPs return.
	Last *Outcome `json:"last,omitempty"`
}

// Phase is what a director does with the connections of an instance.
type Phase string

// Values of Phase.
const (
	Idle      Phase = "idle"
	Owning    Phase = "owner"
	Finishing Phase = "finishing" // the VIPs have left, and the connections go on
)

// Path says whether another director could pass packets on to this one, if it got the VIPs.
type Path struct {
	Node string `json:"node"`
	// Obstacle is empty if the path works.
	Obstacle Cause `json:"obstacle,omitempty"`
}

// Outcome says why a director has stopped finishing its connections, or has not begun.
type Outcome struct {
	Cause Cause `json:"cause"`
	// Node is the new owner, if the cause concerns it.
	Node string `json:"node,omitempty"`
	// Connections were still open. They are reset, unless the cause is Returned.
	Connections int `json:"connections"`
}

// Cause is the reason of an Outcome or of an obstacle.
type Cause string

// Values of Cause.
const (
	Finished     Cause = "finished"      // no connection is left
	Deadline     Cause = "deadline"      // the time is up
	Returned     Cause = "returned"      // the VIP is back
	Stopped      Cause = "stopped"       // clusterd stops, or the file has lost the line
	Failed       Cause = "failed"        // the former owner was not healthy
	NoSuccessor  Cause = "no-successor"  // no member is known to have the VIP
	Untested     Cause = "untested"      // the path has no result yet
	Blocked      Cause = "blocked"       // the test packets do not arrive
	Stalled      Cause = "stalled"       // the connections make no progress
	NotEthernet  Cause = "not-ethernet"  // the VIP's interface has no MAC address
	NoForwarding Cause = "no-forwarding" // the other director cannot set up its nftables rules
	NotSilent    Cause = "not-silent"    // this host cannot set up the rule that keeps the VIP out of ARP
	NotKept      Cause = "not-kept"      // this host cannot keep the VIP
	Unlisted     Cause = "unlisted"      // this host cannot list its connections
	Unconfigured Cause = "unconfigured"  // the other director does not run drain_connections for the VIP
)

// Explain describes the cause for a former owner and its successor.
func (c Cause) Explain(former, successor string) string {
	switch c {
	case Finished:
		return "all connections have ended"
	case Deadline:
		return "the time of drain_connections is up"
	case Returned:
		return "the VIP has returned to " + former
	case Stopped:
		return "clusterd is stopping, or drain_connections no longer applies"
	case Failed:
		return former + " was not healthy when the VIP moved"
	case NoSuccessor:
		return former + " hears no member that has the VIP"
	case Untested:
		return "the path from " + successor + " to " + former + " has not been tested yet"
	case Blocked:
		return "packets with a client's address do not get from " + successor + " to " + former +
			"; look for port security or anti-spoofing on the switch or hypervisor"
	case Stalled:
		return "the connections made no progress; check the firewall and the routes of " + former +
			", and the path to it from " + successor
	case NotEthernet:
		return "the VIP is not on an Ethernet interface on both directors"
	case NoForwarding:
		return successor + " cannot set up the nftables rules that pass packets on; see clusterctl status"
	case NotSilent:
		return former + " would go on answering ARP for the VIP; see clusterctl status"
	case NotKept:
		return former + " cannot keep the VIP on lo; see its log"
	case Unlisted:
		return former + " cannot list its connections; see clusterctl status"
	case Unconfigured:
		return successor + " does not apply drain_connections to the VIP"
	}
	return string(c)
}
