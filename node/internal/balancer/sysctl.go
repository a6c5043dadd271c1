package balancer

import (
	"quorate/ipvs"
	"quorate/node/internal/event"
)

// ServiceSysctls are set while there are services. They lead clients away from servers that are out
// of service. By default the kernel drops what they send until the connection times out, which for
// TCP takes 15 minutes.
func ServiceSysctls() []event.Sysctl {
	return []event.Sysctl{
		{Name: "net.ipv4.vs.expire_nodest_conn", Default: "0", Want: "1",
			Otherwise: "clients of a removed real server wait for a timeout before they reconnect"},
		{Name: "net.ipv4.vs.expire_quiescent_template", Default: "0", Want: "1",
			Otherwise: "persistent clients stay with a real server of weight 0"},
		{Name: "net.ipv4.vs.conn_reuse_mode", Default: "1", Want: "1",
			Otherwise: "clients that reuse a source port may reach a real server that is out of service"},
	}
}

// flowSysctls have the kernel tell of a connection once when it is established, when it closes, and
// every ten seconds while it is used.
func flowSysctls() []event.Sysctl {
	const rare = "the kernel sends too few or too many connection sync updates"
	return []event.Sysctl{
		{Name: "net.ipv4.vs.sync_threshold", Default: "3\t50", Want: "3\t0", Otherwise: rare},
		{Name: "net.ipv4.vs.sync_refresh_period", Default: "0", Want: "10", Otherwise: rare},
		{Name: "net.ipv4.vs.sync_version", Default: "1", Want: "1", Must: true},
		// with it this host would balance nothing
		{Name: "net.ipv4.vs.backup_only", Default: "0", Want: "0", Must: true},
	}
}

// tune asks for the settings once there are services, and for those of before when there are none
// any more.
func (s *Services) tune() {
	want := event.TuneIPVS{Restore: true}
	if len(s.services) > 0 && !s.stopped {
		g := s.global
		want = event.TuneIPVS{Timeouts: ipvs.Timeouts{TCP: g.LVSTimeoutTCP.V, TCPFin: g.LVSTimeoutTCPFin.V,
			UDP: g.LVSTimeoutUDP.V}}
	}
	if !want.Restore {
		want.Sysctls = ServiceSysctls()
		if s.flows.on() {
			want.Sysctls = append(want.Sysctls, flowSysctls()...)
		}
	}
	if want.Restore == s.tuned.Restore && want.Timeouts == s.tuned.Timeouts &&
		len(want.Sysctls) == len(s.tuned.Sysctls) {
		return
	}
	s.tuned = want
	s.emit(want)
}
