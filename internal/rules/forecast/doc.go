// Package forecast predicts elections from the statuses that directors report: whether a backup preempts, who is
// next in line, and whether a check fails. Status, drain, failover and the push all ask here, and the simulator
// compares the answers with what its electors then do.
//
// The election itself is in vrrp and node/internal/policy. Outside the elector, only this package reads
// InstanceStatus.Preempt and PreemptBelow.
package forecast
