package sourcenat

import (
	"io"
	"net/netip"
	"slices"

	"quorate/api"
	"quorate/internal/program/console"
)

// List holds the virtual servers whose connections cannot survive a move.
type List []api.SourceNAT

// Certain reports whether a source NAT rule definitely applies.
func (l List) Certain() bool {
	return slices.ContainsFunc(l, func(n api.SourceNAT) bool { return n.Certain })
}

// For keeps the virtual servers that may handle connections to an address.
func (l List) For(virtual netip.AddrPort) List {
	return slices.DeleteFunc(slices.Clone(l), func(n api.SourceNAT) bool {
		service, err := netip.ParseAddrPort(n.Service) // fails for a firewall mark or a group
		return err == nil && service != virtual && service != netip.AddrPortFrom(virtual.Addr(), 0)
	})
}

// Lines returns one line per virtual server. Directors usually have the same rules.
func (l List) Lines() (lines []string) {
	for i, n := range l {
		if !slices.ContainsFunc(l[:i], func(o api.SourceNAT) bool {
			return o.Service == n.Service && (o.Certain || !n.Certain)
		}) {
			lines = append(lines, n.String())
		}
	}
	return lines
}

// Show prints the lines as warnings.
func (l List) Show(w io.Writer) {
	for _, line := range l.Lines() {
		console.Say(w, "! %s\n", console.Clean(line))
	}
}
