package lex

import "strings"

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
