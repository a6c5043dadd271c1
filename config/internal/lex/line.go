package lex

import (
	"slices"
	"strings"
)

const Blanks = " \t\f\v\r"

// IsBlank reports whether c is one of Blanks.
func IsBlank(c byte) bool { return c == ' ' || '\t' <= c && c <= '\r' && c != '\n' }

// CommentStart returns the offset of a line's comment, or the length of the line if it has none.
func CommentStart(line string) int {
	quoted := false
	for i := range len(line) {
		switch c := line[i]; {
		case c == '"':
			quoted = !quoted
		case (c == '#' || c == '!') && !quoted:
			return i
		}
	}
	return len(line)
}

// CutComment splits a line at its comment. ok is false if a quote is unclosed or the comment character
// is escaped.
func CutComment(s string) (code, comment string, ok bool) {
	switch i := CommentStart(s); {
	case i == len(s):
		return s, "", strings.Count(s, `"`)%2 == 0
	case i > 0 && s[i-1] == '\\':
		return s, "", false
	default:
		return strings.TrimRight(s[:i], Blanks), s[i:], true
	}
}

// IsForeignComment reports whether a word starts a comment in another language. Hints must not suggest
// making the text after it take effect.
func IsForeignComment(word string) bool {
	return slices.ContainsFunc([]string{"//", "/*", "*/", ";", "--"},
		func(mark string) bool { return strings.HasPrefix(word, mark) })
}

// ForeignCommentStart returns the offset of the first word outside quotes that starts with // or /*, or else
// CommentStart. The author meant the text from there on as a comment, but the parser reads it.
func ForeignCommentStart(line string) int {
	code, quoted := line[:CommentStart(line)], false
	for i := range len(code) {
		quoted = quoted != (code[i] == '"')
		startsWord := i == 0 || IsBlank(code[i-1]) || strings.IndexByte(`"{}`, code[i-1]) >= 0
		if !quoted && startsWord && (strings.HasPrefix(code[i:], "//") || strings.HasPrefix(code[i:], "/*")) {
			return i
		}
	}
	return len(code)
}

// SkipConditions removes @NAME prefixes.
func SkipConditions(s string) string {
	for strings.HasPrefix(s, "@") {
		i := strings.IndexAny(s, Blanks)
		if i < 0 {
			return ""
		}
		s = strings.TrimLeft(s[i:], Blanks)
	}
	return s
}

func FirstWord(s string) string {
	if i := strings.IndexAny(s, Blanks+"({"); i > 0 {
		return s[:i]
	}
	return s
}

func CutWord(text string) (word, rest string) {
	start := 0
	for start < len(text) && IsBlank(text[start]) {
		start++
	}
	end := start
	for end < len(text) && !IsBlank(text[end]) {
		end++
	}
	return text[start:end], text[end:]
}

// EachBrace calls f with the offset of each brace outside quotes and ${NAME}.
func EachBrace(s string, f func(i int)) {
	quoted := false
	for i := 0; i < len(s); i++ {
		switch s[i] {
		case '"':
			quoted = !quoted
		case '$':
			if i+1 < len(s) && s[i+1] == '{' {
				if end := strings.IndexByte(s[i:], '}'); end > 0 {
					i += end
				}
			}
		case '{', '}':
			if !quoted {
				f(i)
			}
		}
	}
}

// SplitBraces splits s after every { and around every }, and omits empty pieces.
func SplitBraces(s string) []string {
	var out []string
	start := 0
	add := func(piece string) {
		if piece = strings.Trim(piece, Blanks); piece != "" {
			out = append(out, piece)
		}
	}
	EachBrace(s, func(i int) {
		if s[i] == '{' {
			add(s[start : i+1])
		} else {
			add(s[start:i])
			add("}")
		}
		start = i + 1
	})
	add(s[start:])
	return out
}

func isNameStart(c byte) bool {
	return c == '_' || (c|0x20 >= 'a' && c|0x20 <= 'z')
}

func NameLen(s string) int {
	if s == "" || !isNameStart(s[0]) {
		return 0
	}
	n := 1
	for n < len(s) && (isNameStart(s[n]) || (s[n] >= '0' && s[n] <= '9')) {
		n++
	}
	return n
}

// Definition splits "$NAME=VALUE"; multi is true for "$NAME= \".
func Definition(t string) (name, value string, multi, ok bool) {
	if !strings.HasPrefix(t, "$") {
		return "", "", false, false
	}
	n := NameLen(t[1:])
	if n == 0 || len(t) <= 1+n || t[1+n] != '=' {
		return "", "", false, false
	}
	value = strings.Trim(t[2+n:], Blanks)
	return t[1 : 1+n], value, value == `\`, true
}

// IsRepetition reports whether text starts with ~SEQ, ~SEQx or ~LST.
func IsRepetition(text string) bool {
	if !strings.HasPrefix(text, "~") {
		return false
	}
	word := FirstWord(text)
	return word == "~LST" || word == "~SEQ" || word == "~SEQx"
}

// MayExpand is a quick test that is true for every line with a condition, variable, repetition or include.
func MayExpand(code string) bool {
	for i := range len(code) {
		if c := code[i]; c == '@' || c == '~' || c == '$' {
			return true
		}
	}
	return strings.Contains(code, "include")
}

// ServiceKeyword opens a service. Large files consist almost entirely of such blocks.
const ServiceKeyword = "virtual_server"

// CutLastQuote returns a command line without its last character, if that opens a quote. keepalived ignores it.
func CutLastQuote(s string) (before string, found bool) {
	if !strings.HasSuffix(s, `"`) && !strings.HasSuffix(s, "'") {
		return s, false
	}
	if _, open := SplitQuoted(s[:len(s)-1], true); open {
		return s, false
	}
	return strings.TrimRight(s[:len(s)-1], Blanks), true
}
