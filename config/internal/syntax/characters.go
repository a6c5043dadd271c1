package syntax

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
)

func isTypographicQuote(r rune) bool {
	return strings.ContainsRune("“”„‟‘’‚«»＂＇", r)
}

// lookalike returns the ASCII character that r resembles, or 0.
func lookalike(r rune) rune {
	switch {
	case r >= '！' && r <= '～':
		return r - '！' + '!'
	case r == '。':
		return '.'
	case r >= '‐' && r <= '―', r == '−':
		return '-'
	}
	return 0
}

// checkCharacters reports the first misleading character of each kind in a line without its comment.
func (r *reader) checkCharacters(l Line) {
	if lex.IsASCII(l.Text) {
		return
	}
	kw := lex.Shorten(lex.FirstWord(lex.SkipConditions(strings.TrimLeft(l.Text, lex.Blanks))))
	var reported []string
	warn := func(i int, code, hint, format string, args ...any) {
		if !slices.Contains(reported, code) {
			reported = append(reported, code)
			r.sink.Warnf(l.PosAt(i), code, kw, hint, format, args...)
		}
	}
	unclosed := strings.Count(l.Text, `"`)%2 != 0
	quote, before := rune(0), ' '
	for i, c := range l.Text {
		startsWord := unicode.IsSpace(before) || before == '='
		before = c
		switch ascii := lookalike(c); {
		case quote == 0 && (c == '"' || c == '\''):
			quote = c
		case c == quote && c != 0:
			quote = 0
		case c == utf8.RuneError && !strings.HasPrefix(l.Text[i:], "\ufffd"):
			warn(i, diag.CodeNotUTF8, "convert the file, for example: iconv -f latin1 -t utf8 FILE >NEW",
				"the line has a byte that is not UTF-8 outside its comment, so the file cannot be pushed")
		case lex.IsInvisible(c):
			warn(i, diag.CodeInvisible, "delete it, or replace it with an ordinary space",
				"the invisible character %U is not a separator and becomes part of the word", c)
		case isTypographicQuote(c):
			if quote == 0 && startsWord || unclosed {
				warn(i, diag.CodeQuotes, `write straight quotes ("); if the character belongs to the value, put `+
					"straight quotes around the value",
					"the typographic quote %c (%[1]U) does not quote anything and becomes part of the value", c)
			}
		case ascii != 0 && (quote == 0 || ascii == '-' && startsWord):
			warn(i, diag.CodeLookalike, "retype it as "+string(ascii),
				"%c (%[1]U) looks like %c but is a different character", c, ascii)
		}
	}
}
