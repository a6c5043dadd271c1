package alert

import (
	"strings"

	"quorate/api/health"
	"quorate/node"
)

// Codes of problems that only the status of the whole cluster shows, so that they have no event kind.
// Operators route on them: never change one.
const (
	codeUnreachable = "member.unreachable"
	codeNoQuorum    = "cluster.no-quorum"
	codeNoOwner     = "vrrp.no-owner"
)

// codeOf returns the code of a problem, or "" if it has none.
func codeOf(p health.Problem, unreachable map[string]bool) string {
	switch text := strings.TrimPrefix(p.Text, p.Subject+": "); {
	case p.Kind != "":
		return string(p.Kind)
	case strings.HasPrefix(text, "TWO OWNERS"):
		return string(node.EventVRRPDouble)
	case strings.HasPrefix(text, "NO OWNER"):
		return codeNoOwner
	case strings.HasPrefix(text, "NO QUORUM"):
		return codeNoQuorum
	case unreachable[p.Subject]:
		return codeUnreachable
	}
	return ""
}
