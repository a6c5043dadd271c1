package importer

import (
	"slices"
	"strings"

	"quorate/config/internal/lex"
)

// The keywords that decide an election, authenticate adverts, or run a script.
var (
	vitalPrefixes = []string{"notify", "vrrp_notify", "lvs_notify", "auth", "track_", "vrrp_track_", "unicast_",
		"preempt", "virtual_ipaddress", "quorum_up", "quorum_down"}
	vitalKeywords = "vrrp_instance vrrp_sync_group vrrp_script bfd_instance group script state interface " +
		"virtual_router_id priority version vrrp_version advert_int nopreempt use_vmac script_user"
)

func isVitalKeyword(kw string) bool {
	return lex.HasField(vitalKeywords, kw) ||
		slices.ContainsFunc(vitalPrefixes, func(prefix string) bool { return strings.HasPrefix(kw, prefix) })
}

// vital reports whether an ignored line was meant for an election, authentication or a script. It judges the
// keyword wherever it stands, because a lost brace moves lines into another block.
func (m *merger) vital(t *node) bool {
	block := t.path[strings.LastIndexByte(t.path, '.')+1:]
	isEntry := t.list && !strings.Contains(block, "ipaddress")
	if hiddenByQuote := strings.HasPrefix(t.text, `"`); isVitalKeyword(block) && (isEntry || hiddenByQuote) {
		return true
	}
	if meant, ok := m.schema.Nearest(t.path, t.kw); ok && t.misspelt && isVitalKeyword(meant) {
		return true
	}
	return isVitalKeyword(strings.TrimPrefix(t.kw, `"`))
}
