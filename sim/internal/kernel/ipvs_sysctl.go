package kernel

import (
	"maps"
	"slices"
	"strings"

	"quorate/ipvs"
)

// ipvsSettings are the sysctls of IPVS that change what this kernel does. The zero value has the defaults of Linux.
type ipvsSettings struct {
	expireNoDest    bool // the connections of a removed real server are dropped, and not only their packets
	expireQuiescent bool // a template does not keep clients on a real server of weight 0
	sloppy          bool // packets other than a SYN can create a connection
}

// fixedSysctls are the settings of which only one value is modelled, and those that no simulated packet depends on.
const fixedSysctls = "conn_reuse_mode=1 conn_reuse_mode=3 backup_only=0 sync_threshold=3,0 sync_refresh_period=10 " +
	"sync_retries=1 sync_persist_mode=0 sync_ports=1 sync_version=1 sloppy_sctp=1 schedule_icmp=1"

// SetIPVSSysctls gives the named sysctls their values, and all others their defaults. It returns those that it
// cannot model.
func (k *Kernel) SetIPVSSysctls(values map[string]string) (unknown []string) {
	var s ipvsSettings
	switches := map[string]*bool{"expire_nodest_conn": &s.expireNoDest, "expire_quiescent_template": &s.expireQuiescent,
		"sloppy_tcp": &s.sloppy}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		short := strings.TrimPrefix(name, "net.ipv4.vs.")
		setting := short + "=" + strings.Join(strings.Fields(values[name]), ",")
		if on := switches[short]; on != nil {
			*on = values[name] == "1"
		} else if !slices.Contains(strings.Fields(fixedSysctls), setting) {
			unknown = append(unknown, setting)
		}
	}
	k.useIPVS().ipvsSettings = s
	return unknown
}

// KeepConnections clears expire_nodest_conn.
func (k *Kernel) KeepConnections() { k.useIPVS().expireNoDest = false }

// ExpiresRemoved returns expire_nodest_conn.
func (k *Kernel) ExpiresRemoved() bool { return k.useIPVS().expireNoDest }

// expireRemoved models expire_nodest_conn as of Linux 5.9, which drops the connections at once.
func (k *Kernel) expireRemoved(ops []ipvs.Op) {
	for _, op := range ops {
		if !k.lvs.expireNoDest || op.Kind != ipvs.DeleteDestination && op.Kind != ipvs.DeleteService {
			continue
		}
		for _, c := range k.lvs.conns {
			ofServer := op.Kind == ipvs.DeleteService || c.dest.dest == op.Destination.AddrPort()
			if c.bound && c.dest.service == op.Service.Key && ofServer {
				k.expire(c)
			}
		}
	}
}
