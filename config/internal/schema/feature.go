package schema

import "slices"

// Feature is a capability that a keyword, value or block requires of the daemon.
type Feature struct {
	Name  string
	Done  bool   // implemented
	Why   string // completes "X has no effect: ..."; also shown in docs/keywords.md and editors
	Never bool   // unsupported by design
}

// Features are the values of the last column of values.tsv: "yes", and everything that quorate does
// not support. Each use of the latter gets a diagnostic: "no-effect" if Never is set, and
// "no-effect-yet" otherwise.
//
// After implementing a feature, delete it here and write "yes" in values.tsv. Then regenerate
// docs/keywords.md and the golden files:
//
//	go test ./config -rewrite
var Features = []*Feature{
	{Name: "yes", Done: true},
	{Name: "vrf", Why: "the instance's sockets are not bound to the VRF; set \"interface\" to a member of the VRF"},
	{Name: "fault-no-peer", Why: "an instance without unicast peers uses multicast instead of entering FAULT"},
	{Name: "native-ipv6", Never: true, Why: "the VIPs determine whether an instance uses IPv4 or IPv6"},
	{Name: "vmac-notify", Why: "no additional netlink message is sent for the base interface"},
	{Name: "boot-delay", Why: "VRRP does not wait after boot; use vrrp_startup_delay"},
	{Name: "bfd-consumer", Never: true,
		Why: "a bfd_instance always reports to both track_bfd and BFD_CHECK"},
	{Name: "timer-expired", Never: true,
		Why: "after a stall, the owner stays MASTER unless another director has won the election"},
	{Name: "link-polling", Never: true, Why: "link changes are reported by the kernel, so links are not polled"},
	{Name: "iptables", Never: true, Why: "no_accept is implemented with nftables, in a separate table"},
	{Name: "nft-ifindex", Never: true, Why: "the firewall rules match addresses only, not interfaces"},
	{Name: "nft-ipvs", Never: true, Why: "no firewall mark is set for a virtual_server_group"},
	{Name: "fifo-on-reload", Why: "on a reload, only states that have changed are written to the notify FIFOs"},
	{Name: "snmp-rfc", Why: "only KEEPALIVED-MIB is served; use enable_snmp_vrrp"},
	{Name: "snmp-age", Never: true, Why: "SNMP data about services is at most 5 seconds old"},
	{Name: "snmp-name", Why: "SNMP identifies virtual and real servers by address, not by snmp_name"},
	{Name: "dbus", Never: true, Why: "there is no D-Bus interface; use clusterd's API"},
	{Name: "lvs-flush", Never: true, Why: "the IPVS table is reconciled with the file whenever a configuration is applied"},
	{Name: "fast-recovery", Never: true, Why: "a check always fetches all of its URLs, with no delay between them"},
	{Name: "tls-compliant", Never: true, Why: "a check always sends close_notify"},
	{Name: "regex-stack", Never: true, Why: "the stack for regex matching grows automatically, up to a fixed limit"},
	{Name: "supplementary-groups", Why: "quorate sets only the user's primary group, not supplementary groups"},
	{Name: "scheduling", Never: true, Why: "BFD does not run in a separate process"},
	{Name: "auto-priority", Never: true,
		Why: "clusterd does not raise its scheduling priority automatically; to set one, use vrrp_rt_priority"},
	{Name: "process-names", Never: true,
		Why: "the processes are always named 'clusterd', 'clusterd: vrrp', 'clusterd: checker' and " +
			"'clusterd: cluster'"},
	{Name: "run-dir", Never: true,
		Why: "to run a second clusterd on one host, give it a separate directory with --run-dir"},
	{Name: "stop-time", Never: true, Why: "workers always have 5 seconds to stop"},
	{Name: "symlink-paths", Never: true, Why: "symbolic links in script paths are always kept as written; " +
		"the security checks apply to the file that a link points to"},
	{Name: "dump-files", Never: true,
		Why: "dump files (SIGUSR1, SIGUSR2, SIGRTMIN+2) are always written to TMPDIR, with the names and " +
			"formats of keepalived 2.2.7"},
	{Name: "random-seed", Never: true, Why: "${_RANDOM} is seeded from the director's name, so its values are " +
		"the same on every load"},
	{Name: "checked-first", Never: true,
		Why: "a new configuration is always validated first; if it has errors, the old one keeps running"},
	{Name: "no-copies", Never: true, Why: "no temporary copy of the file is made; pushed files are kept in the cluster's history"},
	{Name: "iproute-dirs", Never: true, Why: "names of routing tables, scopes and the like are always " +
		"looked up in /etc/iproute2, /usr/share/iproute2 and /usr/lib/iproute2"},
	{Name: "debug", Never: true, Why: "keepalived ignores this keyword too; for debug logs, run clusterd -D"},
	{Name: "buffers", Never: true, Why: "clusterd sizes its buffers automatically"},
	{Name: "reload-time", Never: true, Why: "a configuration takes effect when it is pushed"},
	{Name: "other-design", Never: true, Why: "clusterd works differently and does not need this setting"},
}

// FeatureNamed returns an entry of Features, which must exist.
func FeatureNamed(name string) *Feature {
	return Features[slices.IndexFunc(Features, func(f *Feature) bool { return f.Name == name })]
}
