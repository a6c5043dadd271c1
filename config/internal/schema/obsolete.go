package schema

import (
	"strings"

	"quorate/config/internal/lex"
)

// Obsolete is a keyword from old files and tutorials that keepalived has removed, renamed or never
// had. Modern is the line to write instead, if there is one.
type Obsolete struct {
	Blocks string // paths of the blocks where it appears, separated by spaces
	Word   string
	Modern string
	Why    string
	// ReadAs is the keyword with the same meaning in the same block. If empty, the word has no effect.
	ReadAs string
	// Silent suppresses the warning for a word that is common and harmless.
	Silent bool
	// ChangesAdverts is set if the word changes where adverts are sent.
	ChangesAdverts bool
}

const modernSyncDaemon = "lvs_sync_daemon INTERFACE INSTANCE (in global_defs); " +
	"in a cluster, just delete the line"

var ObsoleteWords = []Obsolete{
	{Blocks: "global_defs", Word: "lvs_id", Modern: "router_id NAME", Why: "was renamed to router_id in keepalived 1.1", ReadAs: "router_id"},
	{Blocks: "virtual_server", Word: "nat_mask",
		Why: "was used only by LVS in Linux 2.2 and has been removed; NAT needs no mask", Silent: true},
	{Blocks: "vrrp_instance vrrp_sync_group", Word: "lvs_sync_daemon_inteface",
		Modern: modernSyncDaemon,
		Why:    "is a common misspelling of lvs_sync_daemon_interface"},
	{Blocks: "global_defs", Word: "lvs_sync_daemon_interface", Modern: "lvs_sync_daemon INTERFACE INSTANCE",
		Why: "is deprecated, and valid only in a vrrp_instance"},
	{Blocks: "vrrp_sync_group", Word: "lvs_sync_daemon_interface",
		Modern: modernSyncDaemon,
		Why:    "is deprecated, and valid only in a vrrp_instance"},
	{Blocks: "global_defs", Word: "state_file_location", Modern: "state_dump_file PATH",
		Why: "is a mistake in keepalived's manual; the real keyword is state_dump_file", ReadAs: "state_dump_file"},
	{Blocks: "global_defs", Word: "stats_file_location", Modern: "stats_dump_file PATH",
		Why: "is a mistake in keepalived's manual; the real keyword is stats_dump_file", ReadAs: "stats_dump_file"},
	{Blocks: "global_defs", Word: "json_file_location", Modern: "json_dump_file PATH",
		Why: "is a mistake in keepalived's manual; the real keyword is json_dump_file", ReadAs: "json_dump_file"},
	{Blocks: "vrrp_sync_group", Word: "notify_deleted",
		Modern: "notify_deleted in each vrrp_instance of the group",
		Why:    "is not accepted by keepalived in a vrrp_sync_group, although its manual lists it there"},
	{Blocks: "vrrp_instance", Word: "vrrp_unicast_bind", Modern: "unicast_src_ip ADDRESS",
		Why: "comes from a patch for keepalived 1.1.20", ReadAs: "unicast_src_ip", ChangesAdverts: true},
	{Blocks: "vrrp_instance", Word: "vrrp_unicast_peer",
		Modern: "unicast_peer { ADDRESS of each other director }", Why: "comes from a patch for keepalived 1.1.20",
		ReadAs: "unicast_peer", ChangesAdverts: true},
	{Blocks: "vrrp_instance", Word: "smtp_notify", Modern: "smtp_alert", Why: "was never a keepalived keyword", ReadAs: "smtp_alert"},
	{Blocks: "virtual_server.real_server.FILE_CHECK", Word: "dynamic", Why: "is documented by keepalived " +
		"but not implemented; FILE_CHECK always updates the weight when the file changes"},
	{Blocks: "virtual_server.real_server.TCP_CHECK virtual_server.real_server.SMTP_CHECK virtual_server.real_server.DNS_CHECK virtual_server.real_server.MISC_CHECK virtual_server.real_server.PING_CHECK virtual_server.real_server.UDP_CHECK", Word: "nb_get_retry",
		Modern: "retry NUMBER. Or delete the line, so that the check retries as it did in keepalived",
		Why:    "is ignored by keepalived outside HTTP_GET and SSL_GET", ReadAs: "retry"},
	{Blocks: "virtual_server virtual_server.real_server", Word: "nb_get_retry", Modern: "retry NUMBER",
		Why: "is valid only in HTTP_GET and SSL_GET"},
}

// Replacement returns what to write instead of a keyword that keepalived deprecates, or "".
func (k *Keyword) Replacement() string {
	switch k.Name {
	case "lvs_process_name":
		return "checker_process_name NAME"
	case "lvs_flush_onstop":
		return "lvs_flush_on_stop"
	case "vrrp_vmac_garp_intvl":
		return "vrrp_garp_extra_if SECONDS"
	case "vmac_garp_intvl":
		return "garp_extra_if SECONDS"
	case "vrrp_rlimit_rtime", "checker_rlimit_rtime", "bfd_rlimit_rtime":
		return strings.Replace(k.Name, "rtime", "rttime", 1) + " MICROSECONDS"
	case "enable_snmp_keepalived":
		return "enable_snmp_vrrp"
	case "vrrp_track_file":
		return "track_file NAME { ... }"
	case "global_tracking":
		return "sync_group_tracking_weight"
	case "lvs_sync_daemon_interface":
		return modernSyncDaemon
	case "nb_get_retry":
		return "retry NUMBER"
	case "linkbeat_use_polling":
		return "linkbeat_interfaces { INTERFACE }, at the top level"
	case "host":
		return "a separate SMTP_CHECK for each host, with its address in connect_ip"
	}
	return ""
}

// WarnsAsDeprecated reports whether keepalived 2.2.7 warns about a deprecated keyword. It accepts the
// others silently (measured).
func (k *Keyword) WarnsAsDeprecated() bool {
	return lex.HasField("global_tracking linkbeat_use_polling lvs_sync_daemon_interface nb_get_retry "+
		"vmac_garp_intvl vrrp_vmac_garp_intvl", k.Name)
}

// FindObsolete returns the entry for a word in the block at path, or nil.
func FindObsolete(path, word string) *Obsolete {
	for i := range ObsoleteWords {
		if ObsoleteWords[i].Word == word && lex.HasField(ObsoleteWords[i].Blocks, path) {
			found := ObsoleteWords[i]
			return &found
		}
	}
	return nil
}
