package judge

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"quorate/config"
	"quorate/node"
)

// Codes of what binds finds.
const (
	CodeNoCheckSource = "no-check-source"    // this host lacks what health checks are to ask from
	codeSourceMoves   = "check-source-moves" // it has that only while it owns a virtual address
)

// binds looks for the addresses and interfaces that health checks ask from. Without them no
// attempt can start.
func binds(cfg *config.Config, have map[string][]netip.Prefix, name string) (out config.Diagnostics) {
	if cfg.Global.DynamicInterfaces.V {
		return nil // it may come later
	}
	const down = "so the health checks that bind to it could not run"
	there := map[string]bool{}
	for dev, list := range have {
		there["bind_if "+dev] = true
		for _, p := range list {
			there["bindto "+p.Addr().String()] = true
		}
	}
	floating := map[string]bool{}
	for _, a := range node.Floating(cfg) {
		floating["bindto "+a.String()] = true
	}
	for _, s := range cfg.CheckSources() {
		key := s.Keyword + " " + s.V
		if there[key] || floating[key] && s.Suspend {
			continue
		}
		d := config.Diagnostic{Severity: config.Warning, Code: CodeNoCheckSource, Pos: s.Pos,
			Keyword: s.Keyword}
		switch {
		case floating[key]:
			d.Code = codeSourceMoves
			d.Message = fmt.Sprintf("the health checks use VIP %[1]s as their source address, so they "+
				"cannot run whenever %[2]s is a backup", s.V, name)
			d.Hint = "add ha_suspend to the virtual_server, or use an address that the director always has"
		case s.Keyword == "bind_if":
			d.Message = fmt.Sprintf("%s has no interface %q, %s", name, s.V, down)
			d.Hint = fmt.Sprintf("available interfaces: %s; set the interface per director: @DIRECTOR "+
				"bind_if NAME",
				strings.Join(slices.Sorted(maps.Keys(have)), " "))
		default:
			d.Message = fmt.Sprintf("%s has no address %s, %s", name, s.V, down)
			d.Hint = "set the address per director: @DIRECTOR bindto ADDRESS"
		}
		out = append(out, d)
		there[key] = true // told once: it may come again with another ha_suspend
	}
	return out
}
