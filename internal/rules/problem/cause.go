package problem

import "slices"

// Reason is one possible cause of a move or a problem.
type Reason string

// Faults.
const (
	CheckFailed Reason = "check-failed" // a tracked script, process, service or BFD session
	LinkDown    Reason = "link-down"
	Stopped     Reason = "stopped" // clusterd, cleanly
	Killed      Reason = "killed"  // clusterd was killed or crashed, and its host kept running
	HostDown    Reason = "host-down"
	Stalled     Reason = "stalled" // clusterd or its whole host did not run for a while
	WorkerDied  Reason = "worker-died"
	Crashing    Reason = "crash-loop"
	Partition   Reason = "partition"
	Firewall    Reason = "firewall"         // the director drops incoming traffic
	SendFailed  Reason = "send-failed"      // the director's adverts do not get out
	Rejected    Reason = "adverts-rejected" // the two owners disagree on a setting, such as the password
	LeaseLost   Reason = "lease-lost"
	// FailedClients is an automatic failover to Cause.Director from an owner that was alive.
	FailedClients Reason = "failed-clients"
)

// Recoveries and changes.
const (
	CheckRecovered Reason = "check-recovered"
	LinkUp         Reason = "link-up"
	Started        Reason = "started"
	Priority       Reason = "priority" // the director has the higher priority, and nothing more is known
	FileChanged    Reason = "file-changed"
	PrimaryChanged Reason = "primary-changed" // the result of a "primary" script changed
	Push           Reason = "push"
	Rollback       Reason = "rollback"
	Upgrade        Reason = "upgrade"
	Removed        Reason = "removed" // from the cluster
	OtherDaemon    Reason = "other-daemon"
	Drain          Reason = "drain"
	Undrain        Reason = "undrain"
	Failover       Reason = "failover"
	FailoverEnded  Reason = "failover-ended"
)

// Cause is what the evidence shows about the origin of a move or a problem.
type Cause struct {
	// Reasons has one element if the cause is known, and otherwise each reason that fits the evidence.
	Reasons  []Reason `json:"reasons,omitempty"`
	Director string   `json:"director,omitempty"`
	// Peer is the director that lost contact with Director. A fault of the network can be at either end.
	Peer       string `json:"peer,omitempty"`
	Subject    string `json:"subject,omitempty"` // the tracker or interface
	Generation int64  `json:"generation,omitempty"`
}

// Because returns a cause that lies with a director.
func Because(director string, reasons ...Reason) Cause {
	return Cause{Director: director, Reasons: reasons}
}

// Planned reports whether an operator asked for the move.
func (c Cause) Planned() bool {
	return len(c.Reasons) == 1 && slices.Contains([]Reason{Drain, Undrain, Failover, FailoverEnded}, c.Reasons[0])
}
