package schema

// Feature is a capability that a keyword, value or block requires of the daemon.
type Feature struct {
	Name   string
	Done   bool   // implemented
	Refuse bool   // using it is an error, because running without it would mislead
	Why    string // completes "X is not supported yet: ..."; also shown in docs/keywords.md and editors
	Once   bool   // reported only once per file
	Never  bool   // unsupported by design
	// Instead is the workaround. It must not cause an outage: deleting a check, for example, would
	// leave a dead server in service.
	Instead string
}

// Features is the one table of what the daemon carries out. A release that learns one of
// them sets done, and every finding about it, the status in docs/keywords.md and the
// tests follow. The names are those of the last column of values.tsv.
//
// As long as a feature is not done, every use is a finding: "not-supported-yet", an Error, when
// running the file without it would mislead; "no-effect-yet", a Warning, otherwise; "no-effect"
// when it will never be done, with the reason. When you set done, delete the fields level, why and
// instead. Then regenerate docs/keywords.md and the golden files:
//
//	go test ./config -rewrite
var Features = []*Feature{
	{Name: "yes", Done: true},

	// Elections.
	{Name: "sync-group", Done: true},
	{Name: "unicast", Done: true},
	{Name: "vrf", Why: "the instance's sockets are not bound to the VRF; set interface to a member of the VRF"},
	{Name: "fault-no-peer", Why: "an instance without unicast peers uses multicast instead of entering FAULT"},
	{Name: "source-address", Done: true},
	{Name: "mcast-group", Done: true},
	{Name: "ipv6", Done: true},
	{Name: "native-ipv6", Never: true, Why: "an instance has the address family of its VIPs"},
	{Name: "ipvlan", Done: true},
	{Name: "vmac", Done: true},
	{Name: "vmac-notify", Why: "no additional netlink message is sent for the base interface"},
	{Name: "auth-ah", Done: true},
	{Name: "auth-hmac", Done: true},
	{Name: "strict", Done: true},
	{Name: "checksum-v2", Done: true},
	{Name: "startup-delay", Done: true},
	{Name: "boot-delay", Why: "VRRP starts regardless of the uptime; use vrrp_startup_delay"},
	{Name: "dont-track-primary", Done: true},
	{Name: "weighted-links", Done: true},
	{Name: "track-file", Done: true},
	{Name: "track-process", Done: true},
	{Name: "bfd", Done: true},
	{Name: "bfd-consumer", Never: true,
		Why: "every track_bfd and BFD_CHECK that names a session receives its events"},
	{Name: "readable-script", Done: true},
	{Name: "no-vip", Done: true},
	{Name: "no-accept", Done: true},
	{Name: "promote", Done: true},
	{Name: "owner-ignore", Done: true},
	{Name: "timer-expired", Never: true,
		Why: "a director that stalls for longer than the master-down interval always becomes BACKUP"},
	{Name: "skip-check", Done: true},
	{Name: "log-vrids", Done: true},
	{Name: "link-delays", Done: true},
	{Name: "link-polling", Never: true, Why: "link changes are reported by the kernel, so links are not polled"},
	{Name: "dynamic-interfaces", Done: true},

	// Addresses, routes and announcements.
	{Name: "routes", Done: true},
	{Name: "rules", Done: true},
	{Name: "static", Done: true},
	{Name: "route-encap", Done: true},
	{Name: "track-group", Done: true},
	{Name: "address-options", Done: true},
	{Name: "garp-interval", Done: true},
	{Name: "garp-extra", Done: true},
	{Name: "firewall", Done: true},
	{Name: "iptables", Never: true, Why: "no_accept is implemented with nftables, in a separate table"},
	{Name: "nft-ifindex", Never: true, Why: "the firewall rules match addresses only, not interfaces"},
	{Name: "nft-ipvs", Never: true, Why: "no firewall mark is set for a virtual_server_group"},

	// Notifications.
	{Name: "mail", Done: true, Once: true},
	{Name: "mail-services", Done: true, Once: true},
	{Name: "lvs-fifo", Done: true},
	{Name: "notify-fifo", Done: true},
	{Name: "priority-notes", Done: true},
	{Name: "fifo-on-reload", Why: "a reload writes only the states that change to the FIFOs"},
	{Name: "notify-more", Done: true},
	{Name: "daemon-scripts", Done: true},
	{Name: "snmp", Done: true},
	{Name: "snmp-rfc", Why: "only KEEPALIVED-MIB is served; use enable_snmp_vrrp"},
	{Name: "snmp-age", Never: true, Why: "SNMP data about services is at most 5 seconds old"},
	{Name: "snmp-name", Why: "SNMP reports only the address, not the configured name"},
	{Name: "dbus", Never: true, Why: "there is no D-Bus interface; use clusterd's API"},

	// Services.
	{Name: "vs-fwmark", Done: true},
	{Name: "vs-group", Done: true},
	{Name: "vs-anyport", Done: true},
	{Name: "vs-ops", Done: true},
	{Name: "sched-flags", Done: true},
	{Name: "persistence-engine", Done: true},
	{Name: "tunnel", Done: true},
	{Name: "thresholds", Done: true},
	{Name: "sorry-server", Done: true},
	{Name: "quorum", Done: true},
	{Name: "quorum-scripts", Done: true},
	{Name: "omega", Done: true},
	{Name: "rs-notify", Done: true},
	{Name: "ha-suspend", Done: true},
	{Name: "lvs-timeouts", Done: true},
	{Name: "lvs-flush", Never: true, Why: "the IPVS table is reconciled with the file whenever a configuration is applied"},
	{Name: "lvs-sync", Done: true},

	// Health checks.
	{Name: "check-http", Done: true},
	{Name: "check-ssl", Done: true},
	{Name: "check-smtp", Done: true},
	{Name: "check-dns", Done: true},
	{Name: "check-misc", Done: true},
	{Name: "check-udp", Done: true},
	{Name: "check-ping", Done: true},
	{Name: "check-file", Done: true},
	{Name: "check-bfd", Done: true},
	{Name: "check-bind", Done: true},
	{Name: "log-failures", Done: true},
	{Name: "fast-recovery", Never: true, Why: "a check always fetches all of its URLs without a delay"},
	{Name: "tls-compliant", Never: true, Why: "a check always sends close_notify"},
	{Name: "regex-stack", Never: true, Why: "the stack for regex matching grows automatically, up to a fixed limit"},

	// Processes and files.
	{Name: "net-namespace", Done: true},
	{Name: "supplementary-groups", Why: "only the primary group is set"},
	{Name: "scheduling", Never: true, Why: "BFD does not run in a separate process"},
	{Name: "auto-priority", Never: true,
		Why: "a worker keeps its configured priority (vrrp_rt_priority); scheduling delays are logged and " +
			"shown by \"clusterctl status\""},
	{Name: "igmp", Done: true},
	{Name: "process-names", Never: true,
		Why: "the process names are fixed: 'clusterd', 'clusterd: vrrp', 'clusterd: checker' and 'clusterd: cluster'"},
	{Name: "run-dir", Never: true,
		Why: "to run a second clusterd on one host, give it a separate directory with --run-dir"},
	{Name: "stop-time", Never: true, Why: "workers always have 5 seconds to stop"},
	{Name: "symlink-paths", Never: true, Why: "scripts are always run by their " +
		"configured path; security checks apply to the symlink's target"},
	{Name: "dump-files", Never: true,
		Why: "SIGUSR1, SIGUSR2 and SIGRTMIN+2 write to TMPDIR, with the file names and formats of keepalived 2.2.7"},
	{Name: "umask", Done: true},
	{Name: "random-seed", Never: true, Why: "${_RANDOM} is always repeatable, and depends on the director's name"},
	{Name: "checked-first", Never: true,
		Why: "every reload and push is validated; if it has errors, the old configuration keeps running"},
	{Name: "no-copies", Never: true, Why: "no temporary copy of the file is made; pushed files are kept in the cluster's history"},
	{Name: "iproute-dirs", Never: true, Why: "names are always looked up in /etc/iproute2, /usr/share/iproute2 and /usr/lib/iproute2"},
	{Name: "debug", Never: true, Why: "keepalived ignores this keyword too; for debug logs, run clusterd -D"},
	{Name: "buffers", Never: true, Why: "clusterd sizes its buffers automatically"},
	{Name: "reload-time", Never: true, Why: "a configuration takes effect when it is pushed"},
	{Name: "other-design", Never: true, Why: "the setting does not apply to clusterd's design"},
}

func FeatureNamed(name string) *Feature {
	for _, f := range Features {
		if f.Name == name {
			return f
		}
	}
	return nil
}
