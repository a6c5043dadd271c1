package metrics

import (
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"quorate/api"
	"quorate/api/health"
	"quorate/internal/rules/stranded"
	"quorate/ipvs"
	"quorate/node"
	"quorate/vrrp"
)

// View is what a director knows at one moment.
type View struct {
	Node     api.NodeStatus
	Problems []health.Problem
	Flows    api.Flows
	Services []node.ServiceDetail // of very many a part
	Events   map[node.EventKind]uint64
	// Owners and Twice are by instance, see Owners.Of.
	Owners  map[string]int
	Twice   map[string]time.Duration
	Leaders uint64 // changes of the leader
	Compat  Compat

	absent map[serverID]ipvs.Traffic // counters of real servers that are not in the kernel's table
}

// Bounds of what there is a series for, so that a large configuration does not burden Prometheus.
const (
	maxInstances = 500
	maxVIPs      = 1000
	maxTrackers  = 500
)

// samples turns a View into what Prometheus reads. It describes nothing beforehand: which series
// there are depends on the configuration.
type samples struct {
	View
	out []prometheus.Metric
}

// Samples are all series of a view.
func (v View) Samples() []prometheus.Metric {
	s := samples{View: v}
	s.node()
	s.instances()
	s.trackers()
	s.services()
	s.cluster()
	s.workers()
	s.flows()
	s.bgp()
	s.keepalived()
	s.nodeExporter()
	return s.out
}

// add adds the series of a family with these values of its labels.
func (s *samples) add(name string, value float64, labels ...string) {
	for i, l := range labels {
		labels[i] = strings.ToValidUTF8(l, "?")
	}
	d := described[name]
	s.out = append(s.out, prometheus.MustNewConstMetric(d.Desc, d.ValueType, value, labels...))
}

func (s *samples) flag(name string, is bool, labels ...string) { s.add(name, number(is), labels...) }

func number(is bool) float64 {
	if is {
		return 1
	}
	return 0
}

func unix(t time.Time) float64 { return float64(t.UnixMilli()) / 1000 }

// bound leaves out what there is no room for, and says so.
func bound[T any](s *samples, what string, list []T, most int) []T {
	s.add("quorate_left_out", float64(max(0, len(list)-most)), what)
	return list[:min(len(list), most)]
}

func (s *samples) node() {
	n := s.Node
	s.add("quorate_build_info", 1, n.Version)
	s.add("quorate_node_info", 1, n.Name, n.Cluster.Name, n.Address)
	s.add("quorate_start_time_seconds", unix(n.Started))
	wrong := map[[2]string]int{}
	for _, c := range n.Conditions {
		severity := "warning"
		switch {
		case c.Critical, c.Expired:
			severity = "critical"
		case c.Remark:
			severity = "remark"
		}
		wrong[[2]string{string(c.Kind), severity}]++
	}
	for k, many := range wrong {
		s.add("quorate_condition", float64(many), k[0], k[1])
	}
	problems := map[[3]string]int{}
	for _, p := range s.Problems {
		severity := map[health.Verdict]string{health.Healthy: "remark", health.Degraded: "warning", health.Critical: "critical"}
		problems[[3]string{string(p.Code), severity[p.Verdict], string(p.Impact)}]++
	}
	for k, many := range problems {
		s.add("quorate_problems", float64(many), k[:]...)
	}
	for kind, many := range withZeros(s.Events, node.EventKinds()) {
		s.add("quorate_events_total", float64(many), string(kind))
	}
	for kind, many := range withZeros(n.Repairs, repairKinds) {
		s.add("quorate_repairs_total", float64(many), kind)
	}
	for result, many := range withZeros(n.Released, releaseResults) {
		s.add("quorate_released_connections_total", float64(many), result)
	}
	for _, d := range n.Drains[:min(len(n.Drains), maxInstances)] {
		if d.Phase != stranded.Finishing {
			d.Connections = 0
		}
		s.add("quorate_draining_connections", float64(d.Connections), d.Instance)
	}
}

func (s *samples) instances() {
	var rejectReasons []string
	for _, r := range vrrp.RejectReasons() {
		rejectReasons = append(rejectReasons, r.String())
	}
	vips := 0
	for _, in := range bound(s, "instances", s.Node.Instances, maxInstances) {
		at := func(more ...string) []string {
			return append([]string{in.Name, in.Interface, strconv.Itoa(in.VRID)}, more...)
		}
		for _, state := range []string{"init", "backup", "master", "fault"} {
			s.flag("quorate_vrrp_state", strings.ToLower(in.State) == state, at(state)...)
		}
		s.flag("quorate_vrrp_standby", in.Standby != "", at()...)
		s.add("quorate_vrrp_priority", float64(in.Priority), at()...)
		s.add("quorate_vrrp_base_priority", float64(in.Base), at()...)
		s.add("quorate_vrrp_last_transition_timestamp_seconds", unix(in.Since), at()...)
		s.add("quorate_vrrp_became_master_total", float64(in.BecameMaster), at()...)
		s.add("quorate_vrrp_adverts_sent_total", float64(in.AdvertsSent), at()...)
		s.add("quorate_vrrp_adverts_received_total", float64(in.AdvertsReceived), at()...)
		for reason, many := range withZeros(in.Rejected, rejectReasons) {
			s.add("quorate_vrrp_adverts_rejected_total", float64(many), in.Name, reason)
		}
		s.transitions(in)
		owners := s.Owners[in.Name]
		if owners == 0 && (in.State == "MASTER" || in.State == "BACKUP" && in.Master.IsValid() ||
			health.HeardOwner(&s.Node, in).IsValid()) {
			owners = 1 // one that is no member, or does not reach this one but with its adverts
		}
		s.add("quorate_vrrp_owners", float64(owners), in.Name)
		s.add("quorate_vrrp_two_owners_seconds_total", s.Twice[in.Name].Seconds(), in.Name)
		for _, vip := range in.VIPs[:min(len(in.VIPs), max(0, maxVIPs-vips))] {
			s.flag("quorate_vip_owner", in.State == "MASTER", in.Name, vip)
		}
		vips += len(in.VIPs)
	}
	s.add("quorate_left_out", float64(max(0, vips-maxVIPs)), "vips")
}

func (s *samples) transitions(in node.InstanceStatus) {
	counts := map[[2]string]uint64{} // by state and reason
	for to, reasons := range transitionReasons {
		for _, reason := range reasons {
			counts[[2]string{to, reason}] = 0
		}
	}
	for _, t := range in.Transitions {
		counts[[2]string{strings.ToLower(t.To), t.Reason}] += t.Count
	}
	for k, n := range counts {
		s.add("quorate_vrrp_transitions_total", float64(n), in.Name, k[0], k[1])
	}
}

func (s *samples) trackers() {
	for _, t := range bound(s, "trackers", s.Node.Trackers, maxTrackers) {
		if t.Health == "good" || t.Health == "bad" {
			s.flag("quorate_track_up", t.Health == "good", t.Kind, t.Name)
			if t.Kind == "script" {
				s.add("quorate_script_exit_code", float64(t.Exit), t.Name)
			}
		}
	}
}

func (s *samples) services() {
	var all node.ServiceTally
	all.Add(s.Node.Counts.Here)
	all.Add(s.Node.Counts.Anywhere)
	all.Add(s.Node.Counts.Away)
	s.add("quorate_services", float64(all.Services-all.Partly-all.Dead), "ok")
	s.add("quorate_services", float64(all.Partly), "partly")
	s.add("quorate_services", float64(all.Dead), "dead")
	s.add("quorate_left_out", float64(max(0, s.Node.Counts.All-len(s.Services))), "services")
	omitted := 0
	for _, v := range s.Services {
		omitted += max(0, v.Total-len(v.Servers))
		s.flag("quorate_service_served", v.At != node.Away, v.Service)
		if !v.Suspended {
			s.flag("quorate_service_quorum_lost", v.Lost, v.Service)
			s.add("quorate_service_real_servers", float64(v.Up), v.Service, "up")
			s.add("quorate_service_real_servers", float64(v.Total-v.Up), v.Service, "down")
		}
		for _, r := range v.Servers {
			s.server(v, r)
		}
	}
	s.add("quorate_left_out", float64(omitted), "real_servers")
}

func (s *samples) server(v node.ServiceDetail, r node.RealServerStatus) {
	at := func(more ...string) []string { return append([]string{v.Service, r.Server}, more...) }
	if !r.Sorry && !v.Suspended {
		s.flag("quorate_real_server_up", r.Up, at()...)
	}
	if r.Took > 0 {
		s.add("quorate_check_duration_seconds", r.Took.Seconds(), at()...)
	}
	if !r.Sorry && r.Detail != node.NoCheck {
		s.add("quorate_check_failures_total", float64(r.Misses), at()...)
	}
	k, known := s.absent[serverID{v.Service, r.Server}]
	if r.Kernel != nil {
		k = r.Kernel.Traffic
		s.add("quorate_real_server_weight", float64(r.Kernel.Weight), at()...)
		s.add("quorate_real_server_connections", float64(r.Kernel.Active), at("active")...)
		s.add("quorate_real_server_connections", float64(r.Kernel.Inactive), at("inactive")...)
	} else if !known {
		return
	}
	s.add("quorate_real_server_connections_total", float64(k.Conns), at()...)
	s.add("quorate_real_server_bytes_total", float64(k.BytesIn), at("in")...)
	s.add("quorate_real_server_bytes_total", float64(k.BytesOut), at("out")...)
	s.add("quorate_real_server_packets_total", float64(k.PacketsIn), at("in")...)
	s.add("quorate_real_server_packets_total", float64(k.PacketsOut), at("out")...)
}

func (s *samples) cluster() {
	st, g := s.Node.Store, s.Node.Generation
	s.flag("quorate_has_quorum", st.HasQuorum)
	s.add("quorate_members", float64(len(st.Members)))
	if st.Etcd == nil {
		s.add("quorate_raft_term", float64(st.Term))
		s.flag("quorate_raft_is_leader", st.Leader != 0 && st.Leader == st.Self.ID)
		s.add("quorate_raft_leader_changes_total", float64(s.Leaders))
		s.add("quorate_raft_commit_index", float64(st.Commit))
		s.add("quorate_raft_applied_index", float64(st.Applied))
	}
	applied := g.Saved
	for _, w := range s.Node.Workers {
		applied = min(applied, w.Applied)
	}
	s.add("quorate_generation", float64(g.Committed), "committed")
	s.add("quorate_generation", float64(g.Saved), "saved")
	s.add("quorate_generation", float64(applied), "applied")
	s.add("quorate_generation_drift", float64(max(0, g.Committed-applied)))
	s.flag("quorate_generation_on_trial", g.Trial != nil)
}

func (s *samples) workers() {
	for _, w := range s.Node.Workers {
		s.flag("quorate_worker_up", w.Alive, w.Worker)
		s.flag("quorate_worker_reload_failed", w.Error != "", w.Worker)
		s.add("quorate_worker_restarts", float64(w.Restarts), w.Worker)
		s.add("quorate_worker_lateness_seconds", w.Late.Seconds(), w.Worker)
		s.flag("quorate_generation_failed", w.Error != "", w.Worker)
		if w.Worker == "vrrp" {
			s.add("quorate_gratuitous_arps_total", float64(w.ARPs))
			if w.Spare > 0 {
				s.add("quorate_fence_spare_seconds", w.Spare.Seconds())
			}
		}
	}
}

// flows tell of shared connections. Of a virtual address its owner tells, so that all directors
// together have each once.
func (s *samples) flows() {
	f := s.Flows
	s.flag("quorate_flows_shared", f.Off == "")
	s.flag("quorate_flows_joined", f.Joined)
	s.flag("quorate_flows_caught_up", f.Caught)
	s.add("quorate_flows_connections", float64(f.Conns))
	s.add("quorate_flows_waiting", float64(f.Waiting))
	s.add("quorate_flows_lacking_changes", float64(max(0, f.Rev-f.Injected)))
	s.flag("quorate_flows_stalled", f.Stalled)
	s.flag("quorate_flows_scanning", f.Scan != nil)
	unsynced, missing := f.AtRisk, 0
	if f.Scan != nil {
		unsynced += f.Scan.Missing
	}
	if f.Audit != nil {
		missing = f.Audit.Missing
	}
	s.add("quorate_flows_unsynced_connections", float64(unsynced))
	s.add("quorate_flows_missing_connections", float64(missing))
	s.add("quorate_flows_displaced_total", float64(f.Displaced))
	for why, n := range withZeros(f.Dropped, flowDropReasons) {
		s.add("quorate_flows_dropped_total", float64(n), why)
	}
	for _, v := range bound(s, "flows", f.VIPs, maxVIPs) {
		if v.Here {
			s.add("quorate_flows_vip_connections", float64(v.Conns), v.VIP.String())
		}
	}
}
