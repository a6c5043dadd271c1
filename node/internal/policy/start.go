package policy

import "quorate/node/internal/event"

// Start is what is known of an instance that has not started yet.
type Start struct {
	Inherited   bool // the previous worker's VIPs are still on the host, and may be kept
	Successor   bool // it replaces an instance that this director owned in the previous configuration
	GroupMaster bool // the other members of its sync group are MASTER
	Faulty      bool
	Forbidden   bool // see vrrp.Limits.Forbid
}

// Resumes reports whether the instance continues as MASTER with the VIPs of the previous worker.
func (s Start) Resumes() bool { return s.Inherited && !s.Faulty && !s.Forbidden }

// Joins reports whether a new instance starts as MASTER, so that a push interrupts no VIP.
func (s Start) Joins() bool { return (s.Successor || s.GroupMaster) && !s.Faulty }

// Expires reports whether an override ends because the VIPs were lost while no worker ran.
func (s Start) Expires(o *event.VIPOrder) bool {
	return !s.Inherited && !s.Successor && EndsWithTenure(o)
}

// EndsWithTenure reports whether an override ends when the director stops being MASTER. A failover or
// forced takeover does, so that it never takes the VIPs a second time. o may be nil.
func EndsWithTenure(o *event.VIPOrder) bool { return o != nil && !o.Drains() }
