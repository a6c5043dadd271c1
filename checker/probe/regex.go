package probe

import (
	"errors"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/dlclark/regexp2/v2"
	"github.com/dlclark/regexp2/v2/syntax"

	"quorate/config"
)

// Bounds for a pattern that tries too much (a page can be written so).
const (
	regexLimit = time.Second
	regexStack = 1 << 20 // words
)

// regexOptions are the PCRE2 names that keepalived takes and that change what a pattern finds. The
// others only say how PCRE2 works.
var regexOptions = map[string]regexp2.RegexOptions{
	"caseless": regexp2.IgnoreCase, "multiline": regexp2.Multiline, "dotall": regexp2.Singleline,
	"extended":        regexp2.IgnorePatternWhitespace,
	"no_auto_capture": regexp2.ExplicitCapture,
}

// compile reads a regex. utf says that it is about characters and not about bytes.
// keepalived uses PCRE2; Go's own package has neither its look-around nor its back references.
func compile(pattern string, options []string) (re *regexp2.Regexp, utf bool, err error) {
	pattern, utf = translate(pattern, slices.Contains(options, "utf") || slices.Contains(options, "ucp"))
	var opts regexp2.RegexOptions
	for _, name := range options {
		opts |= regexOptions[name]
		switch name {
		case "anchored":
			pattern = `\G(?:` + pattern + ")"
		case "endanchored":
			pattern = "(?:" + pattern + `)\z`
		}
	}
	re, err = regexp2.Compile(pattern, opts, regexp2.OptionMaintainCaptureOrder(),
		regexp2.OptionMaxBacktrackingStackSize(regexStack))
	var bad *syntax.Error
	if errors.As(err, &bad) {
		err = fmt.Errorf(string(bad.Code), bad.Args...)
	}
	if err != nil {
		return nil, utf, err
	}
	re.MatchTimeout = regexLimit
	return re, utf, nil
}

// match looks for the regex of a url in a page, from regex_min_offset on, beginning at
// regex_max_offset at the latest.
func match(u *config.URL, text string) (bool, error) {
	re, utf, err := compile(u.Regex.V, u.Options)
	if err != nil || u.MinOffset.V > len(text) {
		return false, err
	}
	from := u.MinOffset.V
	if utf { // a match is placed by characters, the offsets of the file count bytes
		from = utf8.RuneCountInString(text[:from])
	}
	page := characters(text, utf)
	m, err := re.FindRunesMatchStartingAt(page, from)
	switch {
	case errors.Is(err, regexp2.ErrBacktrackingStackLimit):
		return false, errors.New("gave up: too much backtracking")
	case err != nil:
		return false, fmt.Errorf("gave up after %s", regexLimit)
	case m == nil:
		return false, nil
	}
	at := m.RuneIndex
	if utf {
		at = len(string(page[:at]))
	}
	return !u.MaxOffset.Set || at <= u.MaxOffset.V, nil
}

// JudgePatterns finds each regex that the checks cannot use: its servers would be down for good.
func JudgePatterns(cfg *config.Config) (out config.Diagnostics) {
	for _, p := range cfg.Patterns() {
		if _, _, err := compile(p.V, p.Options); err != nil {
			out = append(out, config.Diagnostic{Severity: config.Error, Code: "bad-regex", Pos: p.Pos,
				Keyword: "regex",
				Message: fmt.Sprintf("regex %q cannot be used: %v", p.V, err),
				Hint:    "use PCRE2 syntax; recursion, (?|...), (*VERB) and (?C) are not supported"})
		}
	}
	return out
}
