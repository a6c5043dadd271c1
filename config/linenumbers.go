package config

import (
	"regexp"
	"strconv"
	"strings"
)

const codeLineNumbers = "line-numbers"

// numberLayout is one way in which a listing numbers its lines. The pattern means the same to Go and
// to sed -E, so it can be tried on the file before it is suggested.
type numberLayout struct {
	pattern *regexp.Regexp
	ownLine bool // the numbers are on separate lines
	gaps    bool // a separator ends the number, so lines may be missing, as in the output of grep -n
}

var numberLayouts = []numberLayout{
	{pattern: regexp.MustCompile(`^ *[0-9]+[.:]?[[:space:]]*$`), ownLine: true},
	{pattern: regexp.MustCompile(`^ *[0-9]+:`), gaps: true},
	{pattern: regexp.MustCompile(`^ *[0-9]+\. ?`), gaps: true},
	{pattern: regexp.MustCompile(`^ *[0-9]+([[:blank:]]|\r?$)`), gaps: true},
	{pattern: regexp.MustCompile(`^[0-9]+`)},
	{pattern: regexp.MustCompile(`^ *[0-9]+`)},
}

var startsWithIPv4 = regexp.MustCompile(`^[0-9]{1,3}(\.[0-9]{1,3}){3}([^.0-9]|$)`)

// lineNumber returns the number that starts a line, unless it is part of an address.
func lineNumber(line string) (n int, ok bool) {
	line = strings.TrimLeft(line, blanks)
	n, err := strconv.Atoi(line[:len(line)-len(strings.TrimLeft(line, "0123456789"))])
	return n, err == nil && !startsWithIPv4.MatchString(line) && !isEntry(firstWord(line))
}

// hasLineNumbers reports whether the first line and two of the next four start with a number. Blank
// lines do not count.
func hasLineNumbers(text string) bool {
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
	last := -1
	for line := range strings.SplitSeq(text, "\n") {
		n, numbered := lineNumber(line)
		if numbered != l.pattern.MatchString(line) {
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

// lineNumbersHint suggests a command only if it removes nothing but the line numbers.
func lineNumbersHint(text string) string {
	for _, l := range numberLayouts {
		switch {
		case !l.fits(text):
		case l.ownLine:
			return "remove them: sed -E '/" + l.pattern.String() + "/d' FILE >NEW"
		default:
			return "remove them: sed -E 's/" + l.pattern.String() + "//' FILE >NEW"
		}
	}
	return "copy the text again without them; a command cannot safely tell them from the values in this file"
}

func isLineNumber(word string) bool { return allDigits(strings.TrimRight(word, ".:")) }
