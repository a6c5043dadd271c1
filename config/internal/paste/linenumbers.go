package paste

import (
	"regexp"
	"strconv"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"quorate/config/internal/lex"
	"quorate/internal/base/textfile"
)

// numberLayout is one way in which a listing numbers its lines. The pattern means the same to Go and
// to sed -E, so it can be tried on the file before it is suggested.
type numberLayout struct {
	pattern string
	ownLine bool // the numbers are on separate lines
	gaps    bool // a separator ends the number, so lines may be missing, as in the output of grep -n
}

var numberLayouts = []numberLayout{
	{pattern: `^ *[0-9]+[.:]?[[:space:]]*$`, ownLine: true},
	{pattern: `^ *[0-9]+:`, gaps: true},
	{pattern: `^ *[0-9]+\. ?`, gaps: true},
	{pattern: `^ *[0-9]+([[:blank:]]|\r?$)`, gaps: true},
	{pattern: `^[0-9]+`},
	{pattern: `^ *[0-9]+`},
}

var startsWithIPv4 = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[0-9]{1,3}(\.[0-9]{1,3}){3}([^.0-9]|$)`) })

// lineNumber returns the number that starts a line, unless it is part of an address.
func lineNumber(line string) (n int, ok bool) {
	line = strings.TrimLeft(line, lex.Blanks)
	n, err := strconv.Atoi(line[:len(line)-len(strings.TrimLeft(line, "0123456789"))])
	return n, err == nil && !startsWithIPv4().MatchString(line) && !lex.IsAddrOrPrefix(lex.FirstWord(line))
}

// HasLineNumbers reports whether the first line and two of the next four start with a number. Blank
// lines do not count.
func HasLineNumbers(text string) bool {
	seen, numbered := 0, 0
	for line := range strings.SplitSeq(text, "\n") {
		if strings.TrimSpace(line) == "" {
			continue
		}
		if _, ok := lineNumber(line); ok {
			numbered++
		}
		if seen++; seen == 5 || numbered == 0 {
			break
		}
	}
	return numbered >= 3
}

// fits reports whether the pattern matches all line numbers in text and nothing else.
func (l numberLayout) fits(text string) bool {
	pattern, last := regexp.MustCompile(l.pattern), -1
	for line := range strings.SplitSeq(text, "\n") {
		n, numbered := lineNumber(line)
		if numbered != pattern.MatchString(line) {
			return false
		}
		if !numbered {
			continue
		}
		if last >= 0 && (n <= last || n > last+1 && !l.gaps) {
			return false
		}
		last = n
	}
	return true
}

// commonSeparator returns the punctuation and spaces that follow the number on every line with text.
func commonSeparator(text string) string {
	sep, seen := "", false
	for line := range strings.SplitSeq(text, "\n") {
		if _, ok := lineNumber(line); !ok {
			continue
		}
		rest := strings.TrimLeft(strings.TrimLeft(line, lex.Blanks), "0123456789")
		end := strings.IndexFunc(rest, func(r rune) bool {
			return unicode.IsLetter(r) || unicode.IsDigit(r) || strings.ContainsRune("#!@$~{}", r)
		})
		if end < 0 {
			continue
		}
		if !seen {
			sep, seen = rest[:end], true
		}
		for !strings.HasPrefix(rest, sep) {
			_, size := utf8.DecodeLastRuneInString(sep)
			sep = sep[:len(sep)-size]
		}
	}
	return sep
}

// separatorPattern returns a sed pattern for the line numbers and sep, or "" if there is no safe one.
func separatorPattern(text, sep string) string {
	const maxSeparator = 16 // bytes
	mark, space := strings.TrimRight(sep, lex.Blanks), ""
	if len(mark) > maxSeparator || !utf8.ValidString(mark) || strings.ContainsAny(mark, `'/\`) {
		return ""
	}
	if mark != sep {
		space = "[[:blank:]]?"
	}
	pattern := `^ *[0-9]+` + regexp.QuoteMeta(mark) + space
	if l := (numberLayout{pattern: pattern, gaps: true}); !l.fits(text) {
		return ""
	}
	return sedBytes(pattern)
}

// LineNumbersHint suggests a command only if it removes nothing but the line numbers.
func LineNumbersHint(text string, form textfile.Form) string {
	return afterConverting(form, removalCommand(text))
}

func removalCommand(text string) string {
	const noCommand = "copy the text again without the line numbers. They cannot be removed " +
		"automatically, because that could change values in this file"
	sep := commonSeparator(text)
	if mark := strings.TrimRight(sep, lex.Blanks); mark != "" && mark != "." && mark != ":" {
		if pattern := separatorPattern(text, sep); pattern != "" {
			return "remove the line numbers: sed -E 's/" + pattern + "//' FILE >NEW"
		}
		return noCommand
	}
	for _, l := range numberLayouts {
		switch {
		case !l.fits(text):
		case l.ownLine:
			return "remove the line numbers: sed -E '/" + l.pattern + "/d' FILE >NEW"
		default:
			return "remove the line numbers: sed -E 's/" + l.pattern + "//' FILE >NEW"
		}
	}
	return noCommand
}

func IsLineNumber(word string) bool { return lex.AllDigits(strings.TrimRight(word, ".:")) }
