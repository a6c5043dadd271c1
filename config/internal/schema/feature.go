package schema

import "slices"

// Feature is a capability that a keyword, value or block requires of the daemon.
type Feature struct {
	Name  string
	Done  bool   // implemented
	Why   string // completes "X has no effect: ..."; also shown in docs/reference/keywords.md and editors
	Never bool   // unsupported by design
}

// Features are the values of the last column of values.tsv: "yes", and everything that quorate does
// not support. Each use of the latter gets a diagnostic: "no-effect" if Never is set, and
// "no-effect-yet" otherwise.
//
// After implementing a feature, delete it here and write "yes" in values.tsv. Then regenerate
// docs/reference/keywords.md and the golden files:
//
//	go test ./config -rewrite
var Features = []*Feature{
	{Name: "yes", Done: true},
	{Name: "vrf", Why: "the instance's sockets are not bound to the VRF; set \"interface\" to a member of the VRF"},
	{Name: "native-ipv6", Never: true, Why: "the VIPs determine whether an instance uses IPv4 or IPv6"},
	{Name: "vmac-notify", Why: "quorate never sends the extra netlink notification for a VMAC's base interface"},
	{Name: "bfd-consumer", Never: true,
		Why: "a bfd_instance always reports to both track_bfd and BFD_CHECK"},
	{Name: "link-polling", Never: true, Why: "quorate never polls links; it relies on the " +
		"kernel's link notifications"},
	{Name: "iptables", Never: true, Why: "quorate does not use iptables; it implements no_accept in its " +
		"own nftables table"},
	{Name: "nft-ifindex", Never: true, Why: "quorate's firewall rules match only addresses, so they never " +
		"refer to an interface"},
	{Name: "nft-ipvs", Never: true, Why: "quorate never sets firewall marks for a virtual_server_group"},
	{Name: "snmp-rfc", Why: "only KEEPALIVED-MIB is served; use enable_snmp_vrrp"},
	{Name: "snmp-age", Never: true, Why: "the SNMP cache time for service statistics is fixed at 5 seconds"},
	{Name: "snmp-name", Why: "SNMP identifies virtual and real servers by address, not by snmp_name"},
	{Name: "dbus", Never: true, Why: "D-Bus is not supported; use clusterd's API"},
	{Name: "fast-recovery", Never: true, Why: "a check always fetches all of its URLs, with no delay between them"},
	{Name: "tls-compliant", Never: true, Why: "a check always sends close_notify"},
	{Name: "regex-stack", Never: true, Why: "the stack for regex matching grows automatically, up to a fixed limit"},
	{Name: "supplementary-groups", Why: "quorate sets only the user's primary group, not supplementary groups"},
	{Name: "scheduling", Never: true, Why: "BFD does not run in a separate process"},
	{Name: "auto-priority", Never: true,
		Why: "clusterd does not raise its scheduling priority automatically; to set one, use vrrp_rt_priority"},
	{Name: "process-names", Never: true,
		Why: "the processes are named 'clusterd', 'clusterd: vrrp' and so on, or 'keepalived' if the daemon was " +
			"started under that name"},
	{Name: "run-dir", Never: true,
		Why: "it changes the PID files only under the name keepalived; to run a second clusterd on one host, give it " +
			"a separate directory with --run-dir"},
	{Name: "stop-time", Never: true, Why: "clusterd always gives its child processes 5 seconds to stop"},
	{Name: "symlink-paths", Never: true, Why: "quorate always keeps symbolic links in a script's path; it " +
		"resolves them only for its security checks"},
	{Name: "dump-files", Never: true, Why: "keepalived ignores this keyword too; the file is written to TMPDIR"},
	{Name: "dump-instance", Why: "the name of a dump file never includes the instance or the namespace"},
	{Name: "random-seed", Never: true, Why: "${_RANDOM} is always seeded with the director's name, so a " +
		"reload gives the same values"},
	{Name: "checked-first", Never: true,
		Why: "a new configuration is always validated first; if it has errors, the old one keeps running"},
	{Name: "no-copies", Never: true, Why: "no temporary copy of the file is made; pushed files are kept in the cluster's history"},
	{Name: "iproute-dirs", Never: true, Why: "names of routing tables, scopes and the like are always " +
		"looked up in /etc/iproute2, /usr/share/iproute2 and /usr/lib/iproute2"},
	{Name: "debug", Never: true, Why: "keepalived ignores this keyword too; for debug logs, run clusterd -D"},
	{Name: "buffers", Never: true, Why: "clusterd sizes its buffers automatically"},
	{Name: "reload-time", Never: true, Why: "reloads cannot be scheduled; a configuration takes effect " +
		"when you push it"},
	{Name: "other-design", Never: true, Why: "clusterd works differently and does not need this setting"},
}

// FeatureNamed returns an entry of Features, which must exist.
func FeatureNamed(name string) *Feature {
	return Features[slices.IndexFunc(Features, func(f *Feature) bool { return f.Name == name })]
}
