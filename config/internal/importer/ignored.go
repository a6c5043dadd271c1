package importer

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
	"quorate/config/internal/rope"
	"quorate/config/internal/source"
)

// The lines that keepalived ignores are found by validating the file, removing the rejected lines, and
// repeating until nothing is rejected.

// writeNodes writes the nodes that are not ignored, and appends the node of each line to lines.
func writeNodes(b *rope.Builder, list []*node, lines []*node) []*node {
	for _, t := range list {
		switch {
		case t.ignored != "":
			continue
		case t.folded != "":
			text := strings.TrimSuffix(t.folded, "\n")
			b.Add(text)
			for range strings.Count(text, "\n") {
				lines = push(lines, t)
			}
		case t.block:
			b.Add(t.text, " {\n")
			lines = writeNodes(b, t.children, push(lines, t))
			b.Add("}")
		default:
			b.Add(t.text)
		}
		b.Add("\n")
		lines = push(lines, t)
	}
	return lines
}

// positionInMessage matches a position in the text from writeNodes, which has no file name.
var positionInMessage = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(` at :[0-9]+:[0-9]+`) })

// maxRounds limits the rounds of markIgnored. Each round removes all the lines that it finds.
const maxRounds = 20

// markIgnored marks the statements that keepalived cannot use. It also returns the errors that prevent
// keepalived from starting. ok is false if a finding concerns a line of a folded service.
func (im Importer) markIgnored(all []*node, id string) (_ []*node, _ diag.Diagnostics, ok bool) {
	for range maxRounds {
		var b rope.Builder
		lines := writeNodes(&b, all, nil)
		ds := im.Lint("", source.Files{"": b.String()}, id)
		lacks := func(d diag.Diagnostic) bool { return d.Code == "missing-keyword" }
		ds = append(slices.DeleteFunc(slices.Clone(ds), lacks), // missing keywords go last, after their causes
			slices.DeleteFunc(ds, func(d diag.Diagnostic) bool { return !lacks(d) })...)
		var fatal diag.Diagnostics
		instead, more := map[*node]*node{}, false
		for _, d := range ds {
			if d.Line < 1 || int(d.Line) > len(lines) || !keepalivedIgnores(d) {
				continue
			}
			t, column := lines[d.Line-1], int(d.Column)
			inFolded := t.folded != ""
			d.Message = positionInMessage().ReplaceAllStringFunc(d.Message, func(at string) string { // map to the original file
				if n, err := strconv.Atoi(strings.Split(at, ":")[1]); err == nil && n >= 1 &&
					n <= len(lines) {
					inFolded = inFolded || n > 1 && lines[n-1].folded != "" && lines[n-2] == lines[n-1]
					return " at " + lines[n-1].pos.String()
				}
				return at
			})
			if inFolded {
				return nil, nil, false
			}
			d.Pos = t.pos
			for _, line := range t.children { // the keyword is missing because its line is invalid
				if line.ignored != "" && lacks(d) && strings.HasSuffix(line.kw, d.Keyword) {
					d.Pos, d.Message, d.Hint = line.pos, line.ignored, "fix this line"
				}
			}
			if keepalivedExits(d, t.path) {
				if !strings.Contains(d.Message, "does not start") {
					d.Message += "; keepalived does not start with this file"
				}
				fatal = append(fatal, d)
				continue
			}
			if t.ignored == "" {
				t.ignored, t.key, more = d.Message, "# "+t.text, true
				t.hint = d.Hint
				k := im.Schema.Lookup(t.path, t.kw)
				with, why := correctTime(t, k, usedPart(t, k, d, column))
				if why != "" {
					t.ignored, t.corrected = why, true
				} else if with != "" {
					t.ignored, t.replaced = t.ignored+usesNote+with, true
				}
				if with != "" {
					instead[t] = t.replace(with)
				}
			}
		}
		if !more {
			return joinReplacements(all), fatal, true
		}
		all = insertReplacements(all, instead)
	}
	return joinReplacements(all), nil, true
}

// keepalivedIgnores reports whether keepalived ignores the line of a diagnostic. Some of these are
// only warnings in quorate, which either ignores the line too or supports it.
func keepalivedIgnores(d diag.Diagnostic) bool {
	switch d.Code {
	case "defined-later", "unknown-script", "unknown-tracker", "duplicate-name":
		// The kernel merges two services with the same address, so the user must decide what is meant.
		return d.Severity >= diag.Warning && d.Keyword != "virtual_server"
	case "out-of-range":
		return d.Severity == diag.Error || d.Keyword == "persistence_timeout"
	}
	return d.Severity == diag.Error
}

// keepalivedExits reports whether keepalived exits because of a diagnostic in a block (2.2.7,
// measured).
func keepalivedExits(d diag.Diagnostic, block string) bool {
	switch d.Code {
	case "duplicate-vrid", "no-address":
		return true
	case "missing-keyword":
		return d.Keyword == "virtual_router_id" || d.Keyword == "interface"
	case "strict":
		return d.Keyword == "unicast_peer" || d.Keyword == "virtual_ipaddress"
	case "missing-value":
		return !strings.Contains(block, "ipaddress") && !lex.HasField(optionalValues[block], d.Keyword)
	}
	return false
}

// optionalValues lists the keywords of each block that keepalived skips if their value is missing. For
// all others it exits.
var optionalValues = map[string]string{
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
