package event

import (
	"net/netip"
	"slices"
	"strings"

	"quorate/checker"
)

// RenamedTo separates the two names in the Detail of config.renamed.
const RenamedTo = " -> "

// Renamed returns the previous name of an instance, if the entry reports a rename.
//
// Deprecated: Use Facts.Name.
func (e Entry) Renamed() (was string, ok bool) {
	if e.Event != EventConfigRenamed {
		return "", false
	}
	return strings.CutSuffix(e.Detail, RenamedTo+e.Instance)
}

// mentions keeps About working for programs that call it on entries without Facts.
func (e Entry) mentions(name string, addr netip.Addr, anyPort bool) bool {
	return slices.ContainsFunc(strings.Fields(e.Detail), func(word string) bool {
		word = strings.Trim(word, ":,;()")
		a, err := netip.ParseAddrPort(word)
		return word == name || err == nil && anyPort && a.Addr() == addr
	})
}

// PolicyLine returns the remedy if the script policy refused the program, and otherwise "".
//
// Deprecated: Use the Refusal of the result.
func PolicyLine(why string) string {
	var r checker.Refusal
	_, r.Line, _ = strings.Cut(why, PolicyLacks)
	if file, _, ok := strings.Cut(why, PolicyBroken); ok {
		r.Broken = file[strings.LastIndexByte(file, ' ')+1:]
	}
	return r.Remedy()
}
