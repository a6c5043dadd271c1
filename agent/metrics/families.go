package metrics

import (
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// family is a metric with all its series.
type family struct {
	name   string
	kind   prometheus.ValueType
	labels string
	help   string
}

const (
	gauge   = prometheus.GaugeValue
	counter = prometheus.CounterValue
)

// Labels that many have.
const (
	ofInstance = "vrrp_instance interface vrid"
	ofServer   = "service server"
)

// own are the metrics of /metrics, in the order of docs/reference/metrics.md.
var own = []family{
	{"quorate_build_info", gauge, "version", "always 1; the labels identify the build"},
	{"quorate_node_info", gauge, "director cluster address", "always 1; the labels identify this director"},
	{"quorate_start_time_seconds", gauge, "", "start time of the cluster worker, in seconds since the epoch"},
	{"quorate_condition", gauge, "kind severity",
		"current problems by kind and severity (critical, warning or remark); docs/reference/events.md lists the kinds"},
	{"quorate_problems", gauge, "code severity impact",
		"problems of the whole cluster as this director's status shows them; docs/reference/problems.md lists the codes"},
	{"quorate_events_total", counter, "event",
		"events on this director by kind; docs/reference/events.md lists the kinds"},
	{"quorate_left_out", gauge, "what",
		"number of objects omitted from these metrics because of a cardinality limit"},

	{"quorate_vrrp_state", gauge, ofInstance + " state",
		"1 for the instance's current state: init, backup, master or fault"},
	{"quorate_vrrp_owners", gauge, "vrrp_instance",
		"number of MASTER directors that this director knows of; 0 means no owner, 2 or more means split brain"},
	{"quorate_vrrp_two_owners_seconds_total", counter, "vrrp_instance",
		"total time in split brain; time during a network partition is added only after the partition ends"},
	{"quorate_vip_owner", gauge, "vrrp_instance vip", "whether this director owns the VIP"},
	{"quorate_vrrp_standby", gauge, ofInstance, "whether the instance is in FAULT only because of a primary script"},
	{"quorate_vrrp_priority", gauge, ofInstance, "effective priority"},
	{"quorate_vrrp_base_priority", gauge, ofInstance, "configured priority"},
	{"quorate_vrrp_last_transition_timestamp_seconds", gauge, ofInstance, "time of the instance's last " +
		"state change, in seconds since the epoch"},
	{"quorate_vrrp_became_master_total", counter, ofInstance, "times this director became owner"},
	{"quorate_vrrp_transitions_total", counter, "vrrp_instance to reason",
		"state transitions by new state and reason, as shown by clusterctl why"},
	{"quorate_vrrp_adverts_sent_total", counter, ofInstance, "adverts sent"},
	{"quorate_vrrp_adverts_received_total", counter, ofInstance, "valid adverts received"},
	{"quorate_vrrp_adverts_rejected_total", counter, "vrrp_instance reason",
		"adverts rejected, by reason"},
	{"quorate_gratuitous_arps_total", counter, "",
		"gratuitous ARPs and unsolicited neighbour advertisements sent"},
	{"quorate_track_up", gauge, "kind name",
		"whether a vrrp_script, track_file, vrrp_track_process, track_service or bfd_instance is healthy; " +
			"absent while unknown"},
	{"quorate_script_exit_code", gauge, "script",
		"last exit status of a vrrp_script; -1 if it was killed or could not run"},

	{"quorate_services", gauge, "state",
		"virtual servers by state: ok, partly (some real servers are down) or dead (all are down)"},
	{"quorate_service_served", gauge, "service",
		"whether this host holds the service's VIP; always 1 for a service without a VIP"},
	{"quorate_service_quorum_lost", gauge, "service", "whether the total weight of healthy real servers " +
		"is below the service quorum"},
	{"quorate_service_real_servers", gauge, "service state", "real servers of the virtual server by " +
		"state: up or down"},
	{"quorate_real_server_up", gauge, ofServer,
		"whether the real server passes its health checks; absent while the checks are suspended"},
	{"quorate_check_duration_seconds", gauge, ofServer,
		"duration of the last health check attempt, accurate to about 5 ms"},
	{"quorate_check_failures_total", counter, ofServer, "failed health check attempts"},
	{"quorate_real_server_weight", gauge, ofServer, "weight of the real server in the kernel"},
	{"quorate_real_server_connections", gauge, ofServer + " state",
		"active and inactive connections in the kernel"},
	{"quorate_real_server_connections_total", counter, ofServer, "connections scheduled to the real server"},
	{"quorate_real_server_bytes_total", counter, ofServer + " direction",
		"bytes from (in) and to (out) clients; direct routing and tunnels count only incoming bytes"},
	{"quorate_real_server_packets_total", counter, ofServer + " direction",
		"packets from (in) and to (out) clients"},

	{"quorate_has_quorum", gauge, "",
		"whether this director has cluster quorum, which a push requires"},
	{"quorate_members", gauge, "", "directors in the member list"},
	{"quorate_raft_term", gauge, "", "raft term; it increases with every leader election"},
	{"quorate_raft_is_leader", gauge, "", "whether this director is the leader"},
	{"quorate_raft_leader_changes_total", counter, "",
		"leader changes seen by this director"},
	{"quorate_raft_commit_index", gauge, "", "index of the last committed log entry"},
	{"quorate_raft_applied_index", gauge, "", "index of the last log entry that this director has applied"},

	{"quorate_generation", gauge, "stage",
		"latest configuration generation, by stage: committed (in the cluster), saved (on this director) " +
			"or applied"},
	{"quorate_generation_drift", gauge, "", "how many generations this director lags behind the cluster"},
	{"quorate_generation_failed", gauge, "worker",
		"whether the vrrp or checker worker failed to apply the current configuration generation"},
	{"quorate_generation_on_trial", gauge, "", "whether the active generation is provisional and may " +
		"still be rolled back"},

	{"quorate_worker_up", gauge, "worker", "whether the vrrp or checker worker is responding"},
	{"quorate_worker_reload_failed", gauge, "worker",
		"whether the worker rejected the last reload or push, and runs an older configuration"},
	{"quorate_worker_restarts", gauge, "worker", "restarts of the worker in the last ten minutes"},
	{"quorate_worker_lateness_seconds", gauge, "worker",
		"longest delay of the worker's timers, such as the advert timer, in the last minute"},
	{"quorate_fence_spare_seconds", gauge, "",
		"how close this director's VIP lease came to expiring during the last minute; only with 'takeover quorum'"},
	{"quorate_repairs_total", counter, "kind",
		"number of times that clusterd undid a change made by another program"},
	{"quorate_released_connections_total", counter, "result",
		"connections to a VIP's former owner that this director has tried to release"},
	{"quorate_draining_connections", gauge, "vrrp_instance",
		"connections that this director is finishing after the VIPs have left; only with drain_connections"},

	{"quorate_flows_shared", gauge, "", "whether connection sync is enabled on this director"},
	{"quorate_flows_joined", gauge, "", "whether this director is syncing connections with the other directors"},
	{"quorate_flows_caught_up", gauge, "",
		"whether this director has finished its initial connection sync"},
	{"quorate_flows_connections", gauge, "", "connections in this director's sync table, from all directors"},
	{"quorate_flows_waiting", gauge, "", "connections waiting to be sent to the other directors"},
	{"quorate_flows_lacking_changes", gauge, "", "connection sync backlog: updates received but not yet " +
		"applied to this director's kernel"},
	{"quorate_flows_stalled", gauge, "", "whether this director's kernel has stopped reporting connections"},
	{"quorate_flows_scanning", gauge, "", "whether this director is reading its IPVS table to find unsynced connections"},
	{"quorate_flows_unsynced_connections", gauge, "",
		"this director's connections that were found to be unsynced, during a stall or a scan"},
	{"quorate_flows_missing_connections", gauge, "",
		"other directors' connections and templates that this kernel lacks, by its counters"},
	{"quorate_flows_displaced_total", counter, "", "established connections and templates evicted from the full sync table"},
	{"quorate_flows_dropped_total", counter, "reason", "connections that were not synced"},
	{"quorate_flows_vip_connections", gauge, "vip",
		"connections to the VIP that are known to this director"},

	{"quorate_bgp_session_up", gauge, "neighbor", "whether the BGP session is established"},
	{"quorate_bgp_session_flaps_total", counter, "neighbor", "times the BGP session was lost"},
	{"quorate_bgp_updates_ignored_total", counter, "neighbor", "UPDATE messages received from the router; " +
		"all are ignored, because quorate only announces routes"},
	{"quorate_bgp_bfd_up", gauge, "neighbor", "whether BFD with the router is up; absent without BFD"},
	{"quorate_bgp_route_state", gauge, "vip state", "always 1; the state label is the route's state, as " +
		"in clusterctl status"},
	{"quorate_bgp_route_announced", gauge, "vip",
		"whether this director announces a route to the VIP, even if only as a last resort"},
	{"quorate_bgp_vip_packets_per_second", gauge, "vip",
		"incoming IPVS packets for the VIP on this director, in the latest traffic sample"},
}

// Labels of other exporters.
const (
	ofKeepalived = "iname intf vrid"
	ofBackend    = "local_address local_port remote_address remote_port proto local_mark"
)

// keepalived are the names of github.com/mehdy/keepalived-exporter.
var keepalived = []family{
	{"keepalived_up", gauge, "", "whether the vrrp worker is responding"},
	{"keepalived_vrrp_state", gauge, "iname intf vrid ip_address", "VRRP state: 0 init, 1 backup, 2 master, 3 fault"},
	{"keepalived_vrrp_excluded_state", gauge, "iname intf vrid ip_address",
		"VRRP state of an address in virtual_ipaddress_excluded: 0 init, 1 backup, 2 master, 3 fault"},
	{"keepalived_advertisements_received_total", counter, ofKeepalived, "adverts received"},
	{"keepalived_advertisements_sent_total", counter, ofKeepalived, "adverts sent"},
	{"keepalived_become_master_total", counter, ofKeepalived, "times the instance became master"},
	{"keepalived_release_master_total", counter, ofKeepalived, "times the instance stopped being master"},
	{"keepalived_packet_length_errors_total", counter, ofKeepalived, "adverts that were too short"},
	{"keepalived_advertisements_interval_errors_total", counter, ofKeepalived, "adverts with a different interval"},
	{"keepalived_ip_ttl_errors_total", counter, ofKeepalived, "adverts with an invalid TTL"},
	{"keepalived_invalid_type_received_total", counter, ofKeepalived, "packets with an invalid type"},
	{"keepalived_address_list_errors_total", counter, ofKeepalived, "received adverts whose VIP list " +
		"differs from this director's"},
	{"keepalived_authentication_invalid_total", counter, ofKeepalived, "always 0; exported only for " +
		"compatibility with keepalived-exporter"},
	{"keepalived_authentication_mismatch_total", counter, ofKeepalived,
		"received adverts whose authentication type differs from this director's"},
	{"keepalived_authentication_failure_total", counter, ofKeepalived, "adverts with a wrong password"},
	{"keepalived_priority_zero_received_total", counter, ofKeepalived, "priority 0 adverts received"},
	{"keepalived_priority_zero_sent_total", counter, ofKeepalived, "priority 0 adverts sent"},
	{"keepalived_script_status", gauge, "name", "whether a vrrp_script succeeds"},
}

// nodeExporter are the names of node_exporter's IPVS collector.
var nodeExporter = []family{
	{"node_ipvs_connections_total", counter, "", "connections made"},
	{"node_ipvs_incoming_packets_total", counter, "", "packets from clients"},
	{"node_ipvs_outgoing_packets_total", counter, "", "packets to clients"},
	{"node_ipvs_incoming_bytes_total", counter, "", "bytes from clients"},
	{"node_ipvs_outgoing_bytes_total", counter, "", "bytes to clients"},
	{"node_ipvs_backend_connections_active", gauge, ofBackend, "active connections"},
	{"node_ipvs_backend_connections_inactive", gauge, ofBackend, "inactive connections"},
	{"node_ipvs_backend_weight", gauge, ofBackend, "weight"},
}

// described are the families as Prometheus wants them, by name.
var described = describe(own, keepalived, nodeExporter)

type description struct {
	*prometheus.Desc
	prometheus.ValueType
}

func describe(lists ...[]family) map[string]description {
	out := map[string]description{}
	for _, f := range slices.Concat(lists...) {
		help := strings.ToUpper(f.help[:1]) + f.help[1:] + "."
		out[f.name] = description{prometheus.NewDesc(f.name, help, strings.Fields(f.labels), nil), f.kind}
	}
	return out
}
