package pushcmd

import (
	"net/netip"
	"regexp"
	"strings"

	"quorate/internal/program/console"
)

// parseReplacements reads the values of --replace-address.
func parseReplacements(pairs []string) (map[netip.Addr]netip.Addr, error) {
	replacements := map[netip.Addr]netip.Addr{}
	for _, pair := range pairs {
		left, right, _ := strings.Cut(pair, "=")
		old, errOld := netip.ParseAddr(left)
		next, errNext := netip.ParseAddr(right)
		if errOld != nil || errNext != nil {
			return nil, console.Usagef("--replace-address %q: want OLD=NEW, with two IP addresses", pair)
		}
		if replacements[old].IsValid() {
			return nil, console.Usagef("--replace-address names %v twice", old)
		}
		replacements[old] = next
	}
	return replacements, nil
}

// word matches the text between the separators that can surround an address.
var word = regexp.MustCompile(`[^\s{}"/#!]+`)

// replaceAddresses replaces the words that are addresses. It makes one pass, so two addresses can be swapped.
func replaceAddresses(text string, replacements map[netip.Addr]netip.Addr) string {
	return word.ReplaceAllStringFunc(text, func(w string) string {
		if a, err := netip.ParseAddr(w); err == nil && replacements[a].IsValid() {
			return replacements[a].String()
		}
		return w
	})
}
