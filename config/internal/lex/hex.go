package lex

import (
	"strconv"
	"strings"
)

// ParseHex decodes hexadecimal digits as keepalived 2.4 does. Blanks may separate the bytes, and a single
// digit before a space or the end is a byte too.
func ParseHex(s string) (octets []byte, ok bool) {
	for s = strings.TrimLeft(s, " \t"); s != ""; {
		n := 2
		if len(s) == 1 || s[1] == ' ' {
			n = 1
		}
		b, err := strconv.ParseUint(s[:n], 16, 8)
		if err != nil {
			return nil, false
		}
		octets, s = append(octets, byte(b)), strings.TrimLeft(s[n:], " \t")
	}
	return octets, true
}
