package config

import (
	"strings"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
	"quorate/config/internal/schema"
)

// reactionToEquals returns what keepalived does with KEYWORD = VALUE. It rejects "=" as a number or a choice,
// but uses it as a name, a password or a command.
func reactionToEquals(k *schema.Keyword) diag.Reaction {
	if kind, _, _ := strings.Cut(schema.ParseSpec(k.Value).Name, "/"); lex.HasField("int secs one ip port", kind) {
		return diag.Skips
	}
	return diag.Untested
}

// reactionToAddress returns what keepalived does with a word that is no usable IP address. It ignores what
// follows a "-" or "/", and accepts an IPv4-mapped address.
func reactionToAddress(word string) diag.Reaction {
	if end := strings.IndexAny(word, "-/"); end >= 0 {
		word = word[:end]
	}
	if lex.IsAddr(word) {
		return diag.Untested
	}
	return diag.Skips
}

// reactionToInnerQuote returns what keepalived does with a command in which an argument has an unclosed quote.
func reactionToInnerQuote(command string) diag.Reaction {
	if _, atEnd := lex.CutLastQuote(command); atEnd || strings.Contains(command, `\`) {
		return diag.Untested
	}
	return diag.Skips
}

// reactionToNoValue returns what keepalived does with a keyword of a block that lacks its value.
// TestMissingValues compares it with keepalived.
func reactionToNoValue(block, kw string) diag.Reaction {
	if lex.HasField(optionalValues[block], kw) {
		return diag.Skips
	}
	return diag.Exits
}

// optionalValues lists the keywords of each block that keepalived skips if their value is missing. For
// all others it exits.
var optionalValues = map[string]string{
	"": "net_namespace instance track_group vrrp_sync_group vrrp_instance",
	"global_defs": "router_id notification_email_from smtp_helo_name startup_script startup_script_timeout " +
		"shutdown_script shutdown_script_timeout min_auto_priority_delay default_interface " +
		"lvs_timeouts lvs_sync_daemon vrrp_garp_extra_if vrrp_vmac_garp_intvl vrrp_priority " +
		"vrrp_rt_priority vrrp_cpu_affinity checker_priority checker_rt_priority " +
		"checker_cpu_affinity bfd_priority bfd_rt_priority bfd_cpu_affinity notify_fifo " +
		"notify_fifo_script vrrp_notify_fifo vrrp_notify_fifo_script lvs_notify_fifo " +
		"lvs_notify_fifo_script snmp_socket dbus_service_name script_user " +
		"vrrp_netlink_cmd_rcv_bufs vrrp_netlink_monitor_rcv_bufs lvs_netlink_cmd_rcv_bufs " +
		"lvs_netlink_monitor_rcv_bufs process_monitor_rcv_bufs vrrp_rx_bufs_policy " +
		"vrrp_rx_bufs_multiplier reload_time_file tmp_config_directory",
	"track_file":                              "file weight init_file",
	"vrrp_track_file":                         "file weight init_file",
	"vrrp_script":                             "script",
	"vrrp_track_process":                      "weight",
	"vrrp_instance":                           "garp_extra_if vmac_garp_intvl kernel_rx_buf_size",
	"vrrp_instance.track_script":              "track_script",
	"vrrp_instance.track_interface":           "track_interface",
	"SSL":                                     "password ca certificate key",
	"virtual_server":                          "virtualhost snmp_name sorry_server_lvs_method",
	"virtual_server.real_server":              "virtualhost snmp_name",
	"virtual_server.real_server.SMTP_CHECK":   "helo_name",
	"virtual_server.real_server.MISC_CHECK":   "misc_path user",
	"virtual_server.real_server.HTTP_GET.url": optionalInURL,
	"virtual_server.real_server.SSL_GET.url":  optionalInURL,
	"virtual_server.real_server.FILE_CHECK":   "weight",
	"virtual_server.real_server.BFD_CHECK":    "name",
	"virtual_server.real_server.UDP_CHECK":    "payload",
}

const optionalInURL = "status_code virtualhost regex regex_options regex_min_offset regex_max_offset regex_stack"

// firstCounts lists the keywords of each block whose repetitions keepalived skips. A stored generation
// still means the last one, as in every release.
var firstCounts = map[string]string{
	"global_defs":        "notify_fifo vrrp_notify_fifo lvs_notify_fifo",
	"vrrp_instance":      "version",
	"track_file":         "file weight",
	"vrrp_track_file":    "file weight",
	"vrrp_track_process": "weight",
}
