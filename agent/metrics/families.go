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

// own are the metrics of /metrics, in the order of docs/monitoring.md.
var own = []family{
	{"quorate_build_info", gauge, "version", "1; which program runs"},
	{"quorate_node_info", gauge, "director cluster address", "1; which director this is"},
	{"quorate_start_time_seconds", gauge, "", "since when the cluster worker runs"},
	{"quorate_condition", gauge, "kind severity",
		"how many things of a kind are wrong now (critical, warning or remark); docs/events.md has the kinds"},
	{"quorate_events_total", counter, "event",
		"what has happened on this director, by the names of docs/events.md"},
	{"quorate_left_out", gauge, "what",
		"how many instances, vips, trackers, flows or services have no series, because there are too many"},

	{"quorate_vrrp_state", gauge, ofInstance + " state",
		"1 for the state that the instance is in: init, backup, master or fault"},
	{"quorate_vrrp_owners", gauge, "vrrp_instance",
		"how many own the instance at this moment, as far as this director knows: 0 is nobody, 2 is a split brain"},
	{"quorate_vrrp_two_owners_seconds_total", counter, "vrrp_instance",
		"for how long two directors owned the instance at the same time, by their own words"},
	{"quorate_vip_owner", gauge, "vrrp_instance vip", "whether this director owns the virtual address"},
	{"quorate_vrrp_priority", gauge, ofInstance, "effective priority"},
	{"quorate_vrrp_base_priority", gauge, ofInstance, "priority of the configuration"},
	{"quorate_vrrp_last_transition_timestamp_seconds", gauge, ofInstance, "since when it is in its state"},
	{"quorate_vrrp_became_master_total", counter, ofInstance, "how often it became owner"},
	{"quorate_vrrp_transitions_total", counter, "vrrp_instance to reason",
		"how often it came into a state, by the reason that clusterctl why has"},
	{"quorate_vrrp_adverts_sent_total", counter, ofInstance, "adverts sent"},
	{"quorate_vrrp_adverts_received_total", counter, ofInstance, "adverts that passed every check"},
	{"quorate_vrrp_adverts_rejected_total", counter, "vrrp_instance reason",
		"adverts that did not pass a check, by what was wrong"},
	{"quorate_gratuitous_arps_total", counter, "",
		"gratuitous ARPs and unsolicited neighbour advertisements sent"},
	{"quorate_track_up", gauge, "kind name",
		"whether a vrrp_script, track_file, vrrp_track_process, track_service or bfd_instance is well; absent while that is not known"},
	{"quorate_script_exit_code", gauge, "script",
		"how a vrrp_script ended last; -1: it was killed, or could not run"},

	{"quorate_services", gauge, "state",
		"virtual servers by how they are: ok, partly (some real servers are down) or dead (all are)"},
	{"quorate_service_served", gauge, "service",
		"whether the address of the virtual server is on this host, or on every one"},
	{"quorate_service_quorum_lost", gauge, "service", "whether it has less live weight than its quorum"},
	{"quorate_service_real_servers", gauge, "service state", "how many of its real servers are up and down"},
	{"quorate_real_server_up", gauge, ofServer,
		"whether the checks of the real server succeed; absent while they rest"},
	{"quorate_check_duration_seconds", gauge, ofServer,
		"how long the last attempt of a check took, to about 5 ms"},
	{"quorate_check_failures_total", counter, ofServer, "attempts of checks that failed"},
	{"quorate_real_server_weight", gauge, ofServer, "its weight in the kernel"},
	{"quorate_real_server_connections", gauge, ofServer + " state",
		"active and inactive connections in the kernel"},
	{"quorate_real_server_connections_total", counter, ofServer, "connections that were given to it"},
	{"quorate_real_server_bytes_total", counter, ofServer + " direction",
		"bytes from (in) and to (out) clients; with direct routing and tunnels the kernel sees only in"},
	{"quorate_real_server_packets_total", counter, ofServer + " direction",
		"packets from (in) and to (out) clients"},

	{"quorate_has_quorum", gauge, "",
		"whether this director has a majority, without which nothing can be pushed"},
	{"quorate_members", gauge, "", "directors in the member list"},
	{"quorate_raft_term", gauge, "", "raft term; it grows with every election of a leader"},
	{"quorate_raft_is_leader", gauge, "", "whether this director leads"},
	{"quorate_raft_leader_changes_total", counter, "",
		"how often this director saw another leader than before"},
	{"quorate_raft_commit_index", gauge, "", "the last entry of the log that a majority has"},
	{"quorate_raft_applied_index", gauge, "", "the last entry of the log that this director has applied"},

	{"quorate_generation", gauge, "stage",
		"number of the generation that is committed in the cluster, saved on this director, and applied by all its workers"},
	{"quorate_generation_drift", gauge, "", "how many generations this director is behind the cluster"},
	{"quorate_generation_failed", gauge, "worker",
		"whether the worker refuses the generation that it should run"},
	{"quorate_generation_on_trial", gauge, "", "whether the active generation may be taken back yet"},

	{"quorate_worker_up", gauge, "worker", "whether the vrrp or checker worker gives signs of life"},
	{"quorate_worker_restarts", gauge, "worker", "how often it was started again in the last ten minutes"},
	{"quorate_worker_lateness_seconds", gauge, "worker",
		"how late it served a deadline, such as an advert, at the worst in the last minute"},
	{"quorate_fence_spare_seconds", gauge, "",
		"with takeover quorum, the smallest margin in the last minute when the vrrp worker renewed the timed fence"},
	{"quorate_repairs_total", counter, "kind",
		"what somebody else has changed on the host and clusterd has put back"},

	{"quorate_flows_shared", gauge, "", "whether this director shares its LVS connections"},
	{"quorate_flows_joined", gauge, "", "whether it works with the other directors"},
	{"quorate_flows_caught_up", gauge, "",
		"whether its kernel has had all connections of the others since it began"},
	{"quorate_flows_connections", gauge, "", "connections of all directors, as it knows them"},
	{"quorate_flows_waiting", gauge, "", "connections that are still to be told to the others"},
	{"quorate_flows_lacking_changes", gauge, "", "changes of the table that its kernel has not taken yet"},
	{"quorate_flows_dropped_total", counter, "reason", "connections that were not passed on"},
	{"quorate_flows_vip_connections", gauge, "vip",
		"connections of a virtual address that this director has"},
}

// Labels of other exporters.
const (
	ofKeepalived = "iname intf vrid"
	ofBackend    = "local_address local_port remote_address remote_port proto local_mark"
)

// keepalived are the names of github.com/mehdy/keepalived-exporter.
var keepalived = []family{
	{"keepalived_up", gauge, "", "whether the vrrp worker gives signs of life"},
	{"keepalived_vrrp_state", gauge, "iname intf vrid ip_address", "0 init, 1 backup, 2 master, 3 fault"},
	{"keepalived_vrrp_excluded_state", gauge, "iname intf vrid ip_address",
		"the same, of virtual_ipaddress_excluded: 0 init, 1 backup, 2 master, 3 fault"},
	{"keepalived_advertisements_received_total", counter, ofKeepalived, "adverts received"},
	{"keepalived_advertisements_sent_total", counter, ofKeepalived, "adverts sent"},
	{"keepalived_become_master_total", counter, ofKeepalived, "how often it became master"},
	{"keepalived_release_master_total", counter, ofKeepalived, "how often it ceased to be"},
	{"keepalived_packet_length_errors_total", counter, ofKeepalived, "adverts that are too short"},
	{"keepalived_advertisements_interval_errors_total", counter, ofKeepalived, "adverts of another interval"},
	{"keepalived_ip_ttl_errors_total", counter, ofKeepalived, "adverts that came through a router"},
	{"keepalived_invalid_type_received_total", counter, ofKeepalived, "packets of another type"},
	{"keepalived_address_list_errors_total", counter, ofKeepalived, "adverts with other addresses"},
	{"keepalived_authentication_invalid_total", counter, ofKeepalived, "always 0: such are mismatches here"},
	{"keepalived_authentication_mismatch_total", counter, ofKeepalived,
		"adverts of another authentication type"},
	{"keepalived_authentication_failure_total", counter, ofKeepalived, "adverts with a wrong password"},
	{"keepalived_priority_zero_received_total", counter, ofKeepalived, "adverts of priority 0 received"},
	{"keepalived_priority_zero_sent_total", counter, ofKeepalived, "adverts of priority 0 sent"},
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
