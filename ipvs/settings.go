package ipvs

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// Timeouts are how long the kernel keeps a connection that carries no packets, in whole seconds.
// What is 0 is not changed.
type Timeouts struct {
	TCP, TCPFin, UDP time.Duration // established, after a FIN
}

// SyncRole is what a sync daemon does. The zero value is invalid; numbered as in the kernel's uapi
// ip_vs.h.
type SyncRole uint8

// Roles of a sync daemon.
const (
	_          SyncRole = iota
	SyncMaster          // multicasts this host's connections
	SyncBackup          // takes over those of others
)

// SyncDaemon is a thread of the kernel that hands over connections by multicast. There is at most
// one of each role.
type SyncDaemon struct {
	Role      SyncRole
	Interface string
	ID        int // 0 to 255; a backup with another one than 0 takes messages with that only
	// The kernel has defaults for what is 0, or not valid: the interface's MTU, 224.0.0.81, 8848
	// and 1.
	MaxLen int
	Group  netip.Addr
	Port   int
	TTL    int
}

// String returns the daemon as ipvsadm options.
func (d SyncDaemon) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "--start-daemon %s --mcast-interface %s --syncid %d", d.Role, d.Interface, d.ID)
	if d.MaxLen != 0 {
		fmt.Fprintf(&b, " --sync-maxlen %d", d.MaxLen)
	}
	if d.Group.IsValid() {
		fmt.Fprintf(&b, " --mcast-group %s", d.Group)
	}
	if d.Port != 0 {
		fmt.Fprintf(&b, " --mcast-port %d", d.Port)
	}
	if d.TTL != 0 {
		fmt.Fprintf(&b, " --mcast-ttl %d", d.TTL)
	}
	return b.String()
}

// LocalBatch is how many IPv4 connections fit into a message of the local master daemon. Larger messages
// cost less under load, but take more packets to flush.
const LocalBatch = 16

// LocalDaemons are the two that speak with a program on this host instead of other hosts, see
// package kernel. Their ports and IDs differ, or the backup would hear the master.
func LocalDaemons() (master, backup SyncDaemon) {
	// The master sends a message when the next connection has no room in it, or after two seconds.
	return SyncDaemon{Role: SyncMaster, Interface: "lo", ID: 1, Port: 8848, MaxLen: 8 + LocalBatch*36},
		SyncDaemon{Role: SyncBackup, Interface: "lo", ID: 2, Port: 8912, MaxLen: 65507}
}

// IsLocal says that d is one of LocalDaemons, whatever else it is told.
func (d SyncDaemon) IsLocal() bool {
	master, backup := LocalDaemons()
	return d.Interface == master.Interface && (d.Role == SyncMaster && d.ID == master.ID ||
		d.Role == SyncBackup && d.ID == backup.ID)
}

// same reports whether a running daemon is what d asks for.
func (d SyncDaemon) same(running SyncDaemon) bool {
	if d.MaxLen == 0 {
		running.MaxLen = 0
	}
	if !d.Group.IsValid() {
		running.Group = netip.Addr{}
	}
	if d.Port == 0 {
		running.Port = 0
	}
	if d.TTL == 0 {
		running.TTL = 0
	}
	return d == running
}

// PlanDaemons returns which of the running sync daemons to stop, and then which to start, so that
// those of want run and no others that are mine; nil: all are. One that is as it should be is not
// touched: a master that stops loses what it has not sent yet, up to three seconds of connections.
func PlanDaemons(want, running []SyncDaemon, mine func(SyncDaemon) bool) (stop, start []SyncDaemon) {
	for _, r := range running {
		if (mine == nil || mine(r)) && !slices.ContainsFunc(want, func(w SyncDaemon) bool { return w.same(r) }) {
			stop = append(stop, r)
		}
	}
	for _, w := range want {
		if !slices.ContainsFunc(running, w.same) {
			start = append(start, w)
		}
	}
	return stop, start
}
