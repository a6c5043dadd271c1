package invariant

import (
	"fmt"
	"net/netip"
	"strings"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"quorate/cluster"
	"quorate/cluster/flows"
	"quorate/config"
	"quorate/node"
	"quorate/sim/internal/journal"
	"quorate/sim/internal/kernel"
	"quorate/sim/wire"
)

// World is what the checks may use of the simulation as a whole.
type World interface {
	Now() time.Duration
	After(d time.Duration, f func())
	Note(host string, kind journal.Kind, text string)
	// Disturbed is when the last fault began or ended, or a director was reconfigured.
	Disturbed() time.Duration
	// MaxDelay is the longest delay of any frame.
	MaxDelay() time.Duration
	HostOf(wire.MAC) string
}

// Daemon is the read-only view of a director's daemon. On other hosts it never runs.
type Daemon interface {
	// Config is nil until the director has a configuration. It must not be modified.
	Config() *config.Config
	Generation() int64
	// Running reports whether a process exists, and Active whether it is not paused either.
	Running() bool
	Active() bool
	// ResumedAt is when the last pause of the running process ended.
	ResumedAt() time.Duration
	Status() []node.InstanceStatus
	// IsMaster reports whether the running process is MASTER of a virtual router.
	IsMaster(iface string, vrid uint8, ipv6 bool) bool
	// MissedSuccessor reports whether the daemon is dead or hung, and the fence lacks evidence because
	// no announcement of the VIP has arrived since.
	MissedSuccessor(vip netip.Addr) bool
	// Leases reports whether the daemon has asked for VIP leases, and whether it has found that no
	// member can grant them.
	Leases() (wanted, unavailable bool)
	// Store is nil while the store does not run.
	Store() Store
	// DiskHas reports whether a log entry is synced, and DiskEntry returns it or nil.
	DiskHas(index, term uint64) bool
	DiskEntry(index uint64) *raftpb.Entry
	// DiskSound reports whether the store's disk is neither full nor slow.
	DiskSound() bool
	// ConnSync returns the director's connection sync table, nil if sync is off. group is its raft
	// group if it is in touch with a majority, and otherwise 0.
	ConnSync() (table FlowTable, group uint64)
	BGP() BGP
}

// Store is one run of a director's store.
type Store interface {
	Keys() Keys
	Status() cluster.Status
	Applied() uint64
	Term() uint64
	Paused() bool
	HoldsLeases() bool
}

// Keys is the state that a store has applied.
type Keys interface {
	Get(key string) (cluster.KV, bool)
	Range(prefix string) []cluster.KV
	Rev() int64
	Snapshot() []byte
}

// FlowTable is the replicated table of connections.
type FlowTable interface {
	Rev() int64
	VIP(netip.Addr) flows.VIP
	VIPs() []flows.VIP
}

// Host is the read-only view of a host, with what the checks remember about its processes.
type Host struct {
	kernel.View
	Daemon
	Director, Server bool

	order     *order    // of the current or last process
	services  *Services // nil without a checker worker
	routed    routedHost
	elections map[string]*election // by instance

	leaselessUntil time.Duration // see afterOutage
	outageStore    Store         // the run of the store that found leases unavailable, while they are
	restartedUntil time.Duration // see afterRestart
}

// Describe summarizes the host's state.
func (h *Host) Describe() string {
	switch {
	case !h.On():
		return h.Name() + " crashed"
	case !h.Director:
		return h.Name() + " up"
	case !h.Running():
		return h.Name() + " up, no daemon"
	}
	var b strings.Builder
	b.WriteString(h.Name())
	if !h.Active() {
		b.WriteString(" paused")
	}
	for _, s := range h.Status() {
		fmt.Fprintf(&b, " %s=%s", s.Name, s.State)
	}
	return b.String()
}
