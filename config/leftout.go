package config

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// What keepalived leaves out of a file is found by reading what is left, again and again, until
// nothing is refused any more.

// writeTrees writes out what is used, and returns the statement on each line.
func writeTrees(b *strings.Builder, list []*tree, lines []*tree) []*tree {
	for _, t := range list {
		if t.unused != "" {
			continue
		}
		b.WriteString(t.text)
		lines = append(lines, t)
		if t.block {
			b.WriteString(" {\n")
			lines = writeTrees(b, t.children, lines)
			lines = append(lines, t)
			b.WriteByte('}')
		}
		b.WriteByte('\n')
	}
	return lines
}

// placeInText is a position in what is read here.
var placeInText = regexp.MustCompile(` at :[0-9]+:[0-9]+`)

// maxRounds bounds how often a file is judged again without what was left out: each round leaves
// out all that it finds.
const maxRounds = 20

// leaveOut marks the statements that keepalived cannot use. What keeps it from starting is
// returned: then there is nothing that ran.
func leaveOut(all []*tree, id string) ([]*tree, Diagnostics) {
	for range maxRounds {
		var b strings.Builder
		lines := writeTrees(&b, all, nil)
		_, ds, _ := read("", Files{"": b.String()}, Options{ConfigID: id, NoServices: true},
			mode{lacking: true})
		lacks := func(d Diagnostic) bool { return d.Code == "missing-keyword" }
		ds = append(slices.DeleteFunc(slices.Clone(ds), lacks), // what a block lacks comes behind the reason
			slices.DeleteFunc(ds, func(d Diagnostic) bool { return !lacks(d) })...)
		var fatal Diagnostics
		instead, more := map[*tree]*tree{}, false
		for _, d := range ds {
			if d.Line < 1 || int(d.Line) > len(lines) || !unusable(d) {
				continue
			}
			t, column := lines[d.Line-1], int(d.Column)
			d.Message = placeInText.ReplaceAllStringFunc(d.Message, func(at string) string { // of another line, as it is in the file
				if n, err := strconv.Atoi(strings.Split(at, ":")[1]); err == nil && n >= 1 &&
					n <= len(lines) {
					return " at " + lines[n-1].pos.String()
				}
				return at
			})
			d.Pos = t.pos
			for _, line := range t.children { // it is there, and was left out for what is wrong with it
				if line.unused != "" && lacks(d) && strings.HasSuffix(line.kw, d.Keyword) {
					d.Pos, d.Message, d.Hint = line.pos, line.unused, "fix this line"
				}
			}
			if stops(d, t.path) {
				if !strings.Contains(d.Message, "does not start") {
					d.Message += "; keepalived does not start with this file"
				}
				fatal = append(fatal, d)
				continue
			}
			if t.unused == "" {
				t.unused, t.key, more = d.Message, "# "+t.text, true
				t.semicolon = strings.HasPrefix(d.Hint, semicolonHint)
				with, why := correctTime(t, usedInstead(t, d, column))
				if why != "" {
					t.unused, t.corrected = why, true
				} else if with != "" {
					t.unused, t.replaced = t.unused+usesNote+with, true
				}
				if with != "" {
					instead[t] = t.replace(with)
				}
			}
		}
		if !more {
			return joinReplacements(all), fatal
		}
		all = putIn(all, instead)
	}
	return joinReplacements(all), nil
}

// unusable reports whether keepalived leaves out the line of a finding. Some of them are no errors
// for us: we go on as it does, or know what it does not.
func unusable(d Diagnostic) bool {
	switch d.Code {
	case "defined-later", "unknown-script", "unknown-tracker", "duplicate-name":
		// Of two services with one address the kernel has one, with the real servers of both:
		// somebody has to say what is meant.
		return d.Severity >= Warning && d.Keyword != "virtual_server"
	case "out-of-range":
		return d.Severity == Error || d.Keyword == "persistence_timeout"
	}
	return d.Severity == Error && d.Code != "not-supported-yet"
}

// stops reports whether keepalived ends because of a finding in a block (2.2.7, measured).
func stops(d Diagnostic, block string) bool {
	switch d.Code {
	case "duplicate-vrid", "no-address":
		return true
	case "missing-keyword":
		return d.Keyword == "virtual_router_id" || d.Keyword == "interface"
	case "strict":
		return d.Keyword == "unicast_peer" || d.Keyword == "virtual_ipaddress"
	case "missing-value":
		return !strings.Contains(block, "ipaddress") && !isField(withoutValue[block], d.Keyword)
	}
	return false
}

// withoutValue are the keywords of each block that keepalived passes over when their value is
// missing. At all others it ends.
var withoutValue = map[string]string{
	"": "net_namespace instance track_group vrrp_sync_group vrrp_instance",
	"global_defs": "router_id notification_email_from smtp_helo_name startup_script startup_script_timeout shutdown_script shutdown_script_timeout " +
		"min_auto_priority_delay default_interface lvs_timeouts lvs_sync_daemon vrrp_garp_extra_if vrrp_vmac_garp_intvl " +
		"vrrp_priority vrrp_rt_priority vrrp_cpu_affinity checker_priority checker_rt_priority checker_cpu_affinity bfd_priority bfd_rt_priority bfd_cpu_affinity " +
		"notify_fifo notify_fifo_script vrrp_notify_fifo vrrp_notify_fifo_script lvs_notify_fifo lvs_notify_fifo_script snmp_socket dbus_service_name script_user " +
		"vrrp_netlink_cmd_rcv_bufs vrrp_netlink_monitor_rcv_bufs lvs_netlink_cmd_rcv_bufs lvs_netlink_monitor_rcv_bufs process_monitor_rcv_bufs " +
		"vrrp_rx_bufs_policy vrrp_rx_bufs_multiplier reload_time_file tmp_config_directory",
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
	"virtual_server.real_server.HTTP_GET.url": "regex",
	"virtual_server.real_server.SSL_GET.url":  "regex",
	"virtual_server.real_server.UDP_CHECK":    "payload",
}
