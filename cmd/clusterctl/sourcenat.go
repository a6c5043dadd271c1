package main

import (
	"io"
	"net/netip"
	"slices"

	"quorate/api"
	"quorate/internal/console"
)

// sourceNAT lists the virtual servers whose connections cannot survive a move.
type sourceNAT []api.SourceNAT

// certain reports whether a rule applies for certain.
func (l sourceNAT) certain() bool {
	return slices.ContainsFunc(l, func(n api.SourceNAT) bool { return n.Certain })
}

// of keeps the virtual servers that may handle connections to an address.
func (l sourceNAT) of(virtual netip.AddrPort) sourceNAT {
	return slices.DeleteFunc(slices.Clone(l), func(n api.SourceNAT) bool {
		service, err := netip.ParseAddrPort(n.Service) // fails for a firewall mark or a group
		return err == nil && service != virtual && service != netip.AddrPortFrom(virtual.Addr(), 0)
	})
}

// lines has one line per virtual server. Directors usually have the same rules.
func (l sourceNAT) lines() (lines []string) {
	for i, n := range l {
		if !slices.ContainsFunc(l[:i], func(o api.SourceNAT) bool {
			return o.Service == n.Service && (o.Certain || !n.Certain)
		}) {
			lines = append(lines, n.String())
		}
	}
	return lines
}

func (l sourceNAT) show(w io.Writer) {
	for _, line := range l.lines() {
		console.Say(w, "! %s\n", console.Clean(line))
	}
}
