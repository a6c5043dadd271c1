package lex

import (
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"time"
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

// IsAddrOrPrefix reports whether a word is an address or a network, and so cannot be a keyword.
func IsAddrOrPrefix(word string) bool {
	host, _, _ := strings.Cut(word, "/")
	return IsAddr(host)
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

type QuotedWord struct {
	Text   string
	Offset int
	Quoted bool
}

// SplitQuoted splits s at blanks outside quotes and removes the quotes. It decodes backslashes only if
// escapes is set. open reports an unclosed quote.
func SplitQuoted(s string, escapes bool) (out []QuotedWord, open bool) {
	for i := 0; i < len(s); {
		if IsBlank(s[i]) {
			i++
			continue
		}
		w := QuotedWord{Offset: i}
		var b strings.Builder
		quote := byte(0)
		for i < len(s) && (quote != 0 || !IsBlank(s[i])) {
			switch ch := s[i]; {
			case ch == '\\' && i+1 < len(s):
				if !escapes {
					b.WriteString(s[i : i+2])
					i += 2
					continue
				}
				c, n := unescape(s[i+1:])
				b.WriteByte(c)
				i += 1 + n
			case quote != 0 && ch == quote:
				quote = 0
				i++
			case quote == 0 && (ch == '"' || ch == '\''):
				quote, w.Quoted = ch, true
				i++
			default:
				b.WriteByte(ch)
				i++
			}
		}
		w.Text = b.String()
		out = append(out, w)
		if quote != 0 {
			return out, true
		}
	}
	return out, false
}

// unescape decodes what follows a backslash: \a \b \E \f \n \r \t \v, \nnn (up to 3 octal
// digits), \xXX (up to 2 hex digits), \cC; any other character is itself.
func unescape(s string) (c byte, n int) {
	const letters, codes = "abEfnrtv", "\a\b\x1b\f\n\r\t\v"
	if i := strings.IndexByte(letters, s[0]); i >= 0 {
		return codes[i], 1
	}
	switch {
	case s[0] >= '0' && s[0] <= '7':
		for n < 3 && n < len(s) && s[n] >= '0' && s[n] <= '7' {
			c = c<<3 | (s[n] - '0')
			n++
		}
		return c, n
	case s[0] == 'x':
		n = 1
		for n < 3 && n < len(s) && strings.IndexByte("0123456789abcdefABCDEF", s[n]) >= 0 {
			d := s[n] | 0x20
			if d >= 'a' {
				d -= 'a' - 10
			} else {
				d &= 0xf
			}
			c = c<<4 | d
			n++
		}
		if n == 1 {
			return 'x', 1
		}
		return c, n
	case s[0] == 'c' && len(s) > 1:
		return s[1] & 0x1f, 2
	}
	return s[0], 1
}

// MaxDuration is the longest time that a file may contain.
const MaxDuration = (1<<31 - 1) * time.Second

var ErrRange = errors.New("outside the range")

func AllDigits(s string) bool {
	for i := 0; i < len(s); i++ {
		if s[i] < '0' || s[i] > '9' {
			return false
		}
	}
	return s != ""
}

// ParseInt parses a decimal integer. A range error wraps ErrRange.
func ParseInt(s string, lo, hi int64) (int64, error) {
	if !AllDigits(strings.TrimPrefix(s, "-")) {
		return 0, fmt.Errorf("%q is not a whole number", Shorten(s))
	}
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil || n < lo || n > hi {
		return 0, fmt.Errorf("%s is %w %d..%d", Shorten(s), ErrRange, lo, hi)
	}
	return n, nil
}

// ParseSeconds parses decimal seconds with at most the given decimal places.
func ParseSeconds(s string, places int, lo, hi time.Duration) (time.Duration, error) {
	if len(s) < 10 && AllDigits(s) { // the common case
		n, _ := strconv.ParseInt(s, 10, 64)
		if d := time.Duration(n) * time.Second; d >= lo && d <= hi {
			return d, nil
		}
	}
	whole, frac, dotted := strings.Cut(strings.TrimPrefix(s, "-"), ".")
	if whole+frac == "" || strings.Trim(whole+frac, "0123456789") != "" ||
		len(strings.TrimLeft(whole, "0")) > 18 {
		return 0, fmt.Errorf("%q is not a number of seconds", Shorten(s))
	}
	if dotted && (places == 0 || len(strings.TrimRight(frac, "0")) > places) {
		if places == 0 { // keepalived 2.2.7 rejects even 1.0 (measured)
			return 0, fmt.Errorf("%q is not a whole number of seconds", Shorten(s))
		}
		return 0, fmt.Errorf("%q has more than %d decimal places", Shorten(s), places)
	}
	n, _ := strconv.ParseInt("0"+whole, 10, 64)
	if n > int64(MaxDuration/time.Second) {
		return 0, fmt.Errorf("%s is %w %s..%s seconds", Shorten(s), ErrRange, FormatSeconds(lo), FormatSeconds(hi))
	}
	f, _ := strconv.ParseInt((frac + "000000000")[:9], 10, 64)
	d := time.Duration(n)*time.Second + time.Duration(f)
	if strings.HasPrefix(s, "-") {
		d = -d
	}
	if d < lo || d > hi {
		return 0, fmt.Errorf("%s is %w %s..%s seconds", Shorten(s), ErrRange, FormatSeconds(lo), FormatSeconds(hi))
	}
	return d, nil
}

func FormatSeconds(d time.Duration) string { return strconv.FormatFloat(d.Seconds(), 'f', -1, 64) }
