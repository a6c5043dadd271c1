package event

import (
	"net/netip"
	"time"

	"quorate/cluster/holder"
)

// Can lists the optional features of the driver. Without them the Elector runs plain VRRP.
type Can struct {
	Fence bool // implements ArmFence, Heartbeat and Fence
	Ask   bool // implements PeerQuery and RefreshHeard
	Watch bool // runs a liveness prober
	Seek  bool // implements AskSegment
	Lease bool // implements WantLeases
}

// ArmFence lists the VIPs that this host holds. If a successor announces one of them while the
// Heartbeat is missing, the kernel stops answering for that VIP. Without a successor it keeps
// serving. Each ArmFence also discards the announcements seen so far.
type ArmFence struct {
	VIPs []netip.Addr
}

// Heartbeat tells the kernel that the daemon is running, for HeartbeatLife. The kernel does not
// fence a running daemon: the Elector decides what an announcement means.
type Heartbeat struct{}

// Unfenced reports that the kernel has no fence, or has one again.
type Unfenced struct{ Yes bool }

// With "takeover quorum" a director holds an instance's VIPs only under a lease, which the store grants to
// one director at a time. The Elector says which instances want a lease, and package holder answers which
// have one and until when.

// WantLeases names all instances that are master, or would be with a lease. An instance that is no longer
// named has released its VIPs. The driver repeats it every second.
type WantLeases struct{ holder.Want }

// Leases answers WantLeases whenever a lease has changed or was renewed.
type Leases struct{ holder.Holding }

// RememberLeases asks the driver to save Recovered.Leases for the next worker, before it performs the
// next action. If it cannot, it must discard what it saved earlier.
type RememberLeases struct{ holder.Holding }

func (RememberLeases) action() {}

// Fence is the timed fence of "takeover quorum": the kernel stops answering for a VIP at a deadline,
// whatever happens to the daemon, so the next lease holder is the only owner.
//
// A VIP that Held does not name keeps its deadline, because a restarted worker may adopt it.
type Fence struct {
	Addrs []netip.Addr // the VIPs of all instances that need a lease
	Held  []HeldUntil
}

// HeldUntil is the instant at which the host stops answering for an address.
type HeldUntil struct {
	Addr  netip.Addr
	Until time.Duration
}

func (Can) event()         {}
func (Unfenced) event()    {}
func (ArmFence) action()   {}
func (Heartbeat) action()  {}
func (WantLeases) action() {}
func (Leases) event()      {}
func (Fence) action()      {}

// Suspended puts all instances into FAULT, because the service that stands for this director's VIPs is stopped.
// An empty Why ends that.
type Suspended struct{ Why string }

func (Suspended) event() {}
