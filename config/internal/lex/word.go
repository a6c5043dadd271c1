package lex

import (
	"fmt"
	"net/netip"
	"strings"
	"unicode"
)

// WordAt returns the word that starts s, quotes included.
func WordAt(s string) string {
	if s == "" {
		return ""
	}
	if s[0] == '"' {
		if j := strings.IndexByte(s[1:], '"'); j >= 0 {
			return s[:j+2]
		}
		return strings.TrimRight(s, " \t")
	}
	if strings.HasPrefix(s, "${") {
		if j := strings.IndexByte(s, '}'); j > 0 {
			return s[:j+1]
		}
	}
	if j := strings.IndexAny(s, " \t\f\v\"{}#!"); j > 0 {
		return s[:j]
	} else if j == 0 {
		return s[:1]
	}
	return s
}

func HasField(list, name string) bool {
	for f := range strings.FieldsSeq(list) {
		if f == name {
			return true
		}
	}
	return false
}

// Shorten truncates text from a file for use in a message.
func Shorten(s string) string {
	if len(s) > 60 {
		return s[:60] + "..."
	}
	return s
}

func IsAddr(s string) bool { _, err := netip.ParseAddr(s); return err == nil }

// IsAddrOrPrefix reports whether a word is an address or a network. Such a word is a list entry, never
// a keyword.
func IsAddrOrPrefix(word string) bool {
	host, _, _ := strings.Cut(word, "/")
	_, err := netip.ParseAddr(host)
	return err == nil
}

// IsInterfaceName reports whether name has the length and form of a Linux interface name.
func IsInterfaceName(name string) bool {
	return name != "" && len(name) <= 15 && !strings.ContainsAny(name, "/ \t") && name != "." && name != ".."
}

func IsASCII(s string) bool {
	for i := range len(s) {
		if s[i] >= 0x7f {
			return false
		}
	}
	return true
}

const ByteOrderMark = "\ufeff" // written by Windows editors

func IsInvisible(r rune) bool {
	return r >= 0x7f && (unicode.IsSpace(r) || unicode.In(r, unicode.Cf, unicode.Cc,
		unicode.Other_Default_Ignorable_Code_Point))
}

// DescribeInvisible describes the byte order mark or invisible character in a word, or returns "".
func DescribeInvisible(word string) string {
	if strings.HasPrefix(word, ByteOrderMark) {
		return "it is preceded by an invisible byte order mark"
	}
	for _, r := range word {
		if IsInvisible(r) {
			return fmt.Sprintf("it contains %U, which looks like a space but is not one", r)
		}
	}
	return ""
}
