package schema

import "slices"

// Feature is a capability that a keyword, value or block requires of the daemon.
type Feature struct {
	Name  string
	Done  bool   // implemented
	Why   string // completes "X has no effect: ..."; also shown in docs/reference/keywords.md and editors
	Never bool   // unsupported by design
	Loss  Loss   // required unless Done
	// For an Unsafe loss: the files in which it is unsafe, and how to run them without the keyword.
	When, Remedy string
}

// Loss is the worst result of ignoring a keyword.
type Loss uint8

// The zero Loss is invalid.
const (
	_          Loss = iota
	Harmless        // clients, peers and other programs see no difference that matters
	Noticeable      // a script or a monitoring tool may miss something, or timing differs under load
	Unsafe          // an election may end differently, or traffic may stop
)

// Features are the values of the last column of values.tsv: "yes", and everything that quorate does
// not support. Each use of the latter gets a diagnostic: "no-effect" if Never is set, and
// "no-effect-yet" otherwise. An Unsafe feature also needs a case in config's ignoredLine.isUnsafe.
//
// After implementing a feature, delete it here and write "yes" in values.tsv. Then regenerate
// docs/reference/keywords.md and the golden files:
//
//	go test ./config -rewrite
var Features = []*Feature{
	{Name: "yes", Done: true},
	{Name: "vrf", Loss: Unsafe,
		Why:    "the instance's sockets are not bound to the VRF",
		When:   "the instance has no interface line",
		Remedy: "set \"interface\" to a member of the VRF, and delete this line"},
	{Name: "native-ipv6", Never: true, Loss: Unsafe,
		Why:    "the VIPs determine whether an instance uses IPv4 or IPv6",
		When:   "the instance has no IPv6 VIP in virtual_ipaddress",
		Remedy: "delete this line on all routers at the same time, or add an IPv6 VIP"},
	{Name: "vmac-notify", Loss: Noticeable,
		Why: "quorate never sends the extra netlink notification for a VMAC's base interface"},
	{Name: "bfd-consumer", Never: true, Loss: Unsafe,
		Why:    "a bfd_instance always reports to both track_bfd and BFD_CHECK",
		When:   "the kind of tracker that the keyword excludes names the bfd_instance",
		Remedy: "delete this line, or the tracker that it excludes"},
	{Name: "link-polling", Never: true, Loss: Unsafe,
		Why: "quorate never polls links; it relies on the " +
			"kernel's link notifications",
		When: "the file has a vrrp_instance",
		Remedy: "check that \"ip monitor link\" reports a pulled cable, then delete the keyword; if " +
			"it does not, track the link with a vrrp_script"},
	{Name: "iptables", Never: true, Loss: Noticeable,
		Why: "quorate does not use iptables; it implements no_accept in its " +
			"own nftables table"},
	{Name: "nft-ifindex", Never: true, Loss: Harmless,
		Why: "quorate's firewall rules match only addresses, so they never " +
			"refer to an interface"},
	{Name: "nft-ipvs", Never: true, Loss: Unsafe,
		Why:  "quorate never sets firewall marks for a virtual_server_group",
		When: "nftables_ipvs is set and the file has a virtual_server_group",
		Remedy: "delete this line; if the addresses of a group must share persistence, mark their " +
			"packets in your firewall and use fwmark"},
	{Name: "snmp-rfc", Loss: Noticeable,
		Why: "only KEEPALIVED-MIB is served; use enable_snmp_vrrp"},
	{Name: "snmp-age", Never: true, Loss: Harmless,
		Why: "the SNMP cache time for service statistics is fixed at 5 seconds"},
	{Name: "snmp-name", Loss: Noticeable,
		Why: "SNMP identifies virtual and real servers by address, not by snmp_name"},
	{Name: "dbus", Never: true, Loss: Noticeable,
		Why: "D-Bus is not supported; use clusterd's API"},
	{Name: "fast-recovery", Never: true, Loss: Harmless,
		Why: "a check always fetches all of its URLs, with no delay between them"},
	{Name: "tls-compliant", Never: true, Loss: Harmless,
		Why: "a check always sends close_notify"},
	{Name: "regex-stack", Never: true, Loss: Harmless,
		Why: "the stack for regex matching grows automatically, up to a fixed limit"},
	{Name: "supplementary-groups", Loss: Unsafe,
		Why:    "quorate sets only the user's primary group, not supplementary groups",
		When:   "the keyword is on and the file runs a script",
		Remedy: "write the group that each script needs after its user, and delete this line"},
	{Name: "scheduling", Never: true, Loss: Noticeable,
		Why: "BFD does not run in a separate process"},
	{Name: "auto-priority", Never: true, Loss: Noticeable,
		Why: "clusterd does not raise its scheduling priority automatically; to set one, use vrrp_rt_priority"},
	{Name: "process-names", Never: true, Loss: Noticeable,
		Why: "the processes are named 'clusterd', 'clusterd: vrrp' and so on, or 'keepalived' if the daemon was " +
			"started under that name"},
	{Name: "run-dir", Never: true, Loss: Noticeable,
		Why: "it changes the PID files only under the name keepalived; to run a second clusterd on one host, give it " +
			"a separate directory with --run-dir"},
	{Name: "stop-time", Never: true, Loss: Noticeable,
		Why: "clusterd always gives its child processes 5 seconds to stop"},
	{Name: "symlink-paths", Never: true, Loss: Harmless,
		Why: "quorate always keeps symbolic links in a script's path; it " +
			"resolves them only for its security checks"},
	{Name: "dump-files", Never: true, Loss: Harmless,
		Why: "keepalived ignores this keyword too; the file is written to TMPDIR"},
	{Name: "dump-instance", Loss: Noticeable,
		Why: "the name of a dump file never includes the instance or the namespace"},
	{Name: "random-seed", Never: true, Loss: Noticeable,
		Why: "${_RANDOM} is always seeded with the director's name, so a " +
			"reload gives the same values"},
	{Name: "checked-first", Never: true, Loss: Harmless,
		Why: "a new configuration is always validated first; if it has errors, the old one keeps running"},
	{Name: "no-copies", Never: true, Loss: Harmless,
		Why: "no temporary copy of the file is made; pushed files are kept in the cluster's history"},
	{Name: "iproute-dirs", Never: true, Loss: Noticeable,
		Why: "names of routing tables, scopes and the like are always " +
			"looked up in /etc/iproute2, /usr/share/iproute2 and /usr/lib/iproute2"},
	{Name: "debug", Never: true, Loss: Harmless,
		Why: "keepalived ignores this keyword too; for debug logs, run clusterd -D"},
	{Name: "buffers", Never: true, Loss: Harmless,
		Why: "clusterd sizes its buffers automatically"},
	{Name: "reload-time", Never: true, Loss: Noticeable,
		Why: "reloads cannot be scheduled; a configuration takes effect when you reload or push it"},
	{Name: "reload-file", Never: true, Loss: Noticeable,
		Why: "no file is created or deleted during a reload, so a program that waits for that waits in vain"},
	{Name: "other-design", Never: true, Loss: Harmless,
		Why: "clusterd works differently and does not need this setting"},
}

// FeatureNamed returns an entry of Features, which must exist.
func FeatureNamed(name string) *Feature {
	return Features[slices.IndexFunc(Features, func(f *Feature) bool { return f.Name == name })]
}
