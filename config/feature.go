package config

import "strings"

// feature is something that a keyword, a value or a block asks the daemon to do.
type feature struct {
	name  string
	done  bool     // the daemon carries it out: this is the switch
	level Severity // of the finding as long as it does not; Error when running the file without would mislead
	why   string   // what happens instead, completes "X is not supported yet: ..."; also shown in docs/keywords.md and editors
	once  bool     // said once per file, however often it is asked for
	never bool     // it will not be carried out: quorate is built differently, why says how
	// instead is what to write until it is carried out. It must not cost service: deleting a check
	// would leave a dead server in place.
	instead string
}

// features is the one table of what the daemon carries out. A release that learns one of
// them sets done, and every finding about it, the status in docs/keywords.md and the
// tests follow. The names are those of the last column of values.tsv.
//
// As long as a feature is not done, every use is a finding: "not-supported-yet", an Error, when
// running the file without it would mislead; "no-effect-yet", a Warning, otherwise; "no-effect"
// when it will never be done, with the reason. When you set done, delete the fields level, why and
// instead. Then regenerate docs/keywords.md and the golden files:
//
//	go test ./config -rewrite
var features = []*feature{
	{name: "yes", done: true},

	// Elections.
	{name: "sync-group", done: true},
	{name: "unicast", done: true},
	{name: "vrf", level: Warning, why: "the instance's sockets are not bound to the VRF; set interface to a member of the VRF"},
	{name: "fault-no-peer", level: Warning, why: "an instance without unicast peers uses multicast instead of entering FAULT"},
	{name: "source-address", done: true},
	{name: "mcast-group", done: true},
	{name: "ipv6", done: true},
	{name: "native-ipv6", level: Warning, never: true, why: "an instance has the address family of its VIPs"},
	{name: "ipvlan", done: true},
	{name: "vmac", done: true},
	{name: "vmac-notify", level: Warning, why: "no additional netlink message is sent for the base interface"},
	{name: "auth-ah", done: true},
	{name: "auth-hmac", done: true},
	{name: "strict", done: true},
	{name: "checksum-v2", done: true},
	{name: "startup-delay", done: true},
	{name: "boot-delay", level: Warning, why: "VRRP starts regardless of the uptime; use vrrp_startup_delay"},
	{name: "dont-track-primary", done: true},
	{name: "weighted-links", done: true},
	{name: "track-file", done: true},
	{name: "track-process", done: true},
	{name: "bfd", done: true},
	{name: "bfd-consumer", level: Warning, never: true,
		why: "every track_bfd and BFD_CHECK that names a session receives its events"},
	{name: "readable-script", done: true},
	{name: "no-vip", done: true},
	{name: "no-accept", done: true},
	{name: "promote", done: true},
	{name: "owner-ignore", done: true},
	{name: "timer-expired", level: Warning, never: true,
		why: "a director that stalls for longer than the master-down interval always becomes BACKUP"},
	{name: "skip-check", done: true},
	{name: "log-vrids", done: true},
	{name: "link-delays", done: true},
	{name: "link-polling", level: Warning, never: true, why: "link changes are reported by the kernel, so links are not polled"},
	{name: "dynamic-interfaces", done: true},

	// Addresses, routes and what is announced about them.
	{name: "routes", done: true},
	{name: "rules", done: true},
	{name: "static", done: true},
	{name: "route-encap", done: true},
	{name: "track-group", done: true},
	{name: "address-options", done: true},
	{name: "garp-interval", done: true},
	{name: "garp-extra", done: true},
	{name: "firewall", done: true},
	{name: "iptables", level: Warning, never: true, why: "no_accept is implemented with nftables, in a separate table"},
	{name: "nft-ifindex", level: Warning, never: true, why: "the firewall rules match addresses only, not interfaces"},
	{name: "nft-ipvs", level: Warning, never: true, why: "no firewall mark is set for a virtual_server_group"},

	// Telling others.
	{name: "mail", done: true, once: true},
	{name: "mail-services", done: true, once: true},
	{name: "lvs-fifo", done: true},
	{name: "notify-fifo", done: true},
	{name: "priority-notes", done: true},
	{name: "fifo-on-reload", level: Warning, why: "a reload writes only the states that change to the FIFOs"},
	{name: "notify-more", done: true},
	{name: "daemon-scripts", done: true},
	{name: "snmp", done: true},
	{name: "snmp-rfc", level: Warning, why: "only KEEPALIVED-MIB is served; use enable_snmp_vrrp"},
	{name: "snmp-age", level: Warning, never: true, why: "SNMP data about services is at most 5 seconds old"},
	{name: "snmp-name", level: Warning, why: "SNMP reports only the address, not the configured name"},
	{name: "dbus", level: Warning, never: true, why: "there is no D-Bus interface; use clusterd's API"},

	// Services.
	{name: "vs-fwmark", done: true},
	{name: "vs-group", done: true},
	{name: "vs-anyport", done: true},
	{name: "vs-ops", done: true},
	{name: "sched-flags", done: true},
	{name: "persistence-engine", done: true},
	{name: "tunnel", done: true},
	{name: "thresholds", done: true},
	{name: "sorry-server", done: true},
	{name: "quorum", done: true},
	{name: "quorum-scripts", done: true},
	{name: "omega", done: true},
	{name: "rs-notify", done: true},
	{name: "ha-suspend", done: true},
	{name: "lvs-timeouts", done: true},
	{name: "lvs-flush", level: Warning, never: true, why: "the IPVS table is reconciled with the file whenever a configuration is applied"},
	{name: "lvs-sync", done: true},

	// Health checks.
	{name: "check-http", done: true},
	{name: "check-ssl", done: true},
	{name: "check-smtp", done: true},
	{name: "check-dns", done: true},
	{name: "check-misc", done: true},
	{name: "check-udp", done: true},
	{name: "check-ping", done: true},
	{name: "check-file", done: true},
	{name: "check-bfd", done: true},
	{name: "check-bind", done: true},
	{name: "log-failures", done: true},
	{name: "fast-recovery", level: Warning, never: true, why: "a check always fetches all of its URLs without a delay"},
	{name: "tls-compliant", level: Warning, never: true, why: "a check always sends close_notify"},
	{name: "regex-stack", level: Warning, never: true, why: "the stack for regex matching grows automatically, up to a fixed limit"},

	// The machinery around it.
	{name: "net-namespace", done: true},
	{name: "supplementary-groups", level: Warning, why: "only the primary group is set"},
	{name: "scheduling", level: Warning, never: true, why: "BFD does not run in a separate process"},
	{name: "auto-priority", level: Warning, never: true,
		why: "a worker keeps its configured priority (vrrp_rt_priority); scheduling delays are logged and " +
			"shown by \"clusterctl status\""},
	{name: "igmp", done: true},
	{name: "process-names", level: Warning, never: true,
		why: "the process names are fixed: 'clusterd', 'clusterd: vrrp', 'clusterd: checker' and 'clusterd: cluster'"},
	{name: "run-dir", level: Warning, never: true,
		why: "to run a second clusterd on one host, give it a separate directory with --run-dir"},
	{name: "stop-time", level: Warning, never: true, why: "workers always have 5 seconds to stop"},
	{name: "symlink-paths", level: Warning, never: true, why: "scripts are always run by their " +
		"configured path; security checks apply to the symlink's target"},
	{name: "dump-files", level: Warning, never: true,
		why: "SIGUSR1, SIGUSR2 and SIGRTMIN+2 write to TMPDIR, with the file names and formats of keepalived 2.2.7"},
	{name: "umask", done: true},
	{name: "random-seed", level: Warning, never: true, why: "${_RANDOM} is always repeatable, and depends on the director's name"},
	{name: "checked-first", level: Warning, never: true,
		why: "every reload and push is validated; if it has errors, the old configuration keeps running"},
	{name: "no-copies", level: Warning, never: true, why: "no temporary copy of the file is made; pushed files are kept in the cluster's history"},
	{name: "iproute-dirs", level: Warning, never: true, why: "names are always looked up in /etc/iproute2, /usr/share/iproute2 and /usr/lib/iproute2"},
	{name: "debug", level: Warning, never: true, why: "keepalived ignores this keyword too; for debug logs, run clusterd -D"},
	{name: "buffers", level: Warning, never: true, why: "clusterd sizes its buffers automatically"},
	{name: "reload-time", level: Warning, never: true, why: "a configuration takes effect when it is pushed"},
	{name: "other-design", level: Warning, never: true, why: "the setting does not apply to clusterd's design"},
}

func featureNamed(name string) *feature {
	for _, f := range features {
		if f.name == name {
			return f
		}
	}
	return nil
}

// need reports that kw asks for a feature which is not carried out.
func (c *ctx) need(name string, at Pos, kw, hint string) {
	c.lacking(featureNamed(name), at, kw, hint)
}

func (c *ctx) lacking(f *feature, at Pos, kw, hint string) {
	if c.lacks {
		return
	}
	if f != nil && f.once {
		c.marks++
		if c.facts.told == nil {
			c.facts.told = map[*feature]bool{}
		}
		if c.facts.told[f] {
			return
		}
		c.facts.told[f] = true
	}
	if f != nil && f.instead != "" {
		hint = strings.TrimSuffix(f.instead+"; "+hint, "; ")
	}
	switch {
	case f == nil || f.done:
	case f.never:
		c.add(Diagnostic{Severity: f.level, Code: "no-effect", Pos: at, Keyword: kw, Message: kw +
			" has no effect in quorate: " + f.why, Hint: hint})
	case f.level == Error:
		c.add(Diagnostic{Severity: Error, Code: "not-supported-yet", Pos: at, Keyword: kw, Message: kw +
			" is not supported yet: " + f.why, Hint: hint})
	default:
		c.add(Diagnostic{Severity: f.level, Code: "no-effect-yet", Pos: at, Keyword: kw, Message: kw +
			" is accepted, but has no effect yet: " + f.why, Hint: hint})
	}
}
