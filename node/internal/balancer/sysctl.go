package balancer

import (
	"quorate/config"
	"quorate/ipvs"
	"quorate/node/internal/event"
)

const (
	expireNoDest    = "net.ipv4.vs.expire_nodest_conn"
	expireQuiescent = "net.ipv4.vs.expire_quiescent_template"
	connReuseMode   = "net.ipv4.vs.conn_reuse_mode"
)

// ServiceSysctls are set while the connections of removed servers are reset, which moves their clients away.
// By default the kernel drops their packets until the connection times out, which for TCP takes 15 minutes.
func ServiceSysctls() []event.Sysctl {
	return []event.Sysctl{
		{Name: expireNoDest, Default: "0", Want: "1",
			Otherwise: "clients of a removed real server wait for a timeout before they reconnect"},
		{Name: connReuseMode, Default: "1", Want: "1",
			Otherwise: "clients that reuse a source port may reach a real server that is out of service"},
	}
}

// stallSysctls replace ServiceSysctls while connections stall. With DR and TUN, an ended connection stays in FIN_WAIT,
// and the kernel would drop a SYN from the same client port with the removed server's other packets. Reuse mode 3
// schedules that SYN anew, except in a persistent service (is_new_conn_expected in ip_vs_core.c). The mode is not
// permanent, because with net.ipv4.vs.conntrack it costs each such client a retransmission.
func stallSysctls() []event.Sysctl {
	return []event.Sysctl{
		{Name: expireNoDest, Default: "1", Want: "0", Otherwise: "a real server that fails its check loses its connections"},
		{Name: connReuseMode, Default: "1", Want: "3"},
	}
}

// connSyncSysctls make the kernel report a connection when it is established, when it closes, and
// every ten seconds while it is in use. The retry follows 1.25 s after a report, if the connection still sends.
// Values that were tuned for lvs_sync_daemon would lose connections, so they are replaced.
func connSyncSysctls() []event.Sysctl {
	return []event.Sysctl{
		{Name: "net.ipv4.vs.sync_threshold", Default: "3\t50", Want: "3\t0", Must: true},
		{Name: "net.ipv4.vs.sync_refresh_period", Default: "0", Want: "10", Must: true},
		{Name: "net.ipv4.vs.sync_retries", Default: "0", Want: "1", Must: true},
		{Name: "net.ipv4.vs.sync_persist_mode", Default: "0", Want: "0", Must: true},
		{Name: "net.ipv4.vs.sync_ports", Default: "1", Want: "1", Must: true},
		{Name: "net.ipv4.vs.sync_version", Default: "1", Want: "1", Must: true},
		// If set, this host would not balance anything.
		{Name: "net.ipv4.vs.backup_only", Default: "0", Want: "0", Must: true},
	}
}

// ActiveSysctls are set while there are active-active VIPs. They let the scheduler place packets and ICMP
// errors of connections that began on another director and are not synced yet.
func ActiveSysctls() []event.Sysctl {
	const otherwise = "a connection that the router moves to this director may be reset"
	return []event.Sysctl{
		{Name: "net.ipv4.vs.sloppy_tcp", Default: "0", Want: "1", Otherwise: otherwise},
		{Name: "net.ipv4.vs.sloppy_sctp", Default: "0", Want: "1", Otherwise: otherwise},
		{Name: "net.ipv4.vs.schedule_icmp", Default: "0", Want: "1",
			Otherwise: "path MTU discovery fails, so large responses may hang"},
	}
}

// tuning is the last TuneIPVS: the kernel-wide IPVS settings that this director has asked for.
type tuning struct {
	applied     bool
	timeouts    ipvs.Timeouts
	stalls      bool // see expiry
	resets      bool // likewise
	movesSticky bool // see stickyClients
	connSync    bool
	active      bool // there are active-active VIPs
}

func (t *tuning) update(out *outbox, g *config.Global, e *expiry, movesSticky, connSync, active bool) {
	want := tuning{true, ipvs.Timeouts{TCP: g.LVSTimeoutTCP.V, TCPFin: g.LVSTimeoutTCPFin.V, UDP: g.LVSTimeoutUDP.V},
		e.stalls, e.resets(), movesSticky, connSync, active}
	if *t == want {
		return
	}
	*t = want
	a := event.TuneIPVS{Timeouts: t.timeouts, Sysctls: ServiceSysctls()}
	// A default is listed too, so the driver undoes the change of a daemon that this one replaces.
	if t.stalls {
		a.Sysctls = stallSysctls()
	} else if !t.resets {
		a.Sysctls[0] = event.Sysctl{Name: expireNoDest, Default: "0", Want: "0"}
	}
	templates := event.Sysctl{Name: expireQuiescent, Default: "0", Want: "0"}
	if movesSticky {
		templates.Want = "1"
	}
	a.Sysctls = append(a.Sysctls, templates)
	if connSync {
		a.Sysctls = append(a.Sysctls, connSyncSysctls()...)
	}
	if active {
		a.Sysctls = append(a.Sysctls, ActiveSysctls()...)
	}
	out.Emit(a)
}

// keepConnections precedes the removal of all services at exit. The connections must stay in the kernel,
// because a restarted daemon may have no other copy.
func (t *tuning) keepConnections(out *outbox) {
	if t.applied {
		out.Emit(event.TuneIPVS{KeepConnections: true})
	}
}

func (t *tuning) restore(out *outbox) {
	if t.applied {
		*t = tuning{}
		out.Emit(event.TuneIPVS{Restore: true})
	}
}
