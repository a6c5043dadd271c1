package probe

import (
	"context"
	"errors"
	"fmt"
	"net/http"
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

type regexLimitKey struct{}

// WithRegexLimit returns a context in which a search gives up after d, instead of a second. regexp2 reads the time
// every 100 ms, so the search can take that much longer.
func WithRegexLimit(ctx context.Context, d time.Duration) context.Context {
	return context.WithValue(ctx, regexLimitKey{}, d)
}

func regexLimitOf(ctx context.Context) time.Duration {
	if d, ok := ctx.Value(regexLimitKey{}).(time.Duration); ok {
		return d
	}
	return regexLimit
}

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
func match(u *config.URL, text string, limit time.Duration) (bool, error) {
	re, utf, err := compile(u.Regex.V, u.Options)
	if err != nil {
		return false, err
	}
	re.MatchTimeout = limit
	return find(re, utf, u, text)
}

// find is match with the results of compile.
func find(re *regexp2.Regexp, utf bool, u *config.URL, text string) (bool, error) {
	if u.MinOffset.V > len(text) {
		return false, nil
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
		return false, fmt.Errorf("gave up after %s", re.MatchTimeout)
	case m == nil:
		return false, nil
	}
	at := m.RuneIndex
	if utf {
		at = len(string(page[:at]))
	}
	return !u.MaxOffset.Set || at <= u.MaxOffset.V, nil
}

// JudgePatterns finds each regex that the checks cannot use: its servers would be down for good. It warns about one
// that matches a status line, whatever the page says.
func JudgePatterns(cfg *config.Config) (out config.Diagnostics) {
	for _, p := range cfg.Patterns() {
		re, utf, err := compile(p.V, p.Options)
		if err != nil {
			out = append(out, config.Diagnostic{Severity: config.Error, Code: "bad-regex", Pos: p.Pos,
				Keyword: "regex",
				Message: fmt.Sprintf("regex %q cannot be used: %v", p.V, err),
				Hint:    "use PCRE2 syntax; recursion, (?|...), (*VERB) and (?C) are not supported"})
			continue
		}
		matches := func(text string) bool {
			found, _ := find(re, utf, p.URL, text)
			return found
		}
		lines := statusLines(p.URL)
		i := slices.IndexFunc(lines, func(line string) bool { return matches(line + "\r\n") })
		if i < 0 || matches("x") { // a pattern such as . only asks whether there is a body
			continue
		}
		effect, page := "passes", "a healthy"
		if p.URL.NoMatch {
			effect, page = "fails", "a faulty"
		}
		out = append(out, config.Diagnostic{Severity: config.Warning, Code: "no-effect", Pos: p.Pos, Keyword: "regex",
			Message: fmt.Sprintf("regex %q matches the status line %q, so any page %s if it arrives together with "+
				"its headers", p.V, lines[i], effect),
			Hint: fmt.Sprintf("match text that only %s page contains; to test the status, use status_code", page)})
	}
	return out
}

// statusLines returns the usual status lines of the responses that a url accepts.
func statusLines(u *config.URL) (lines []string) {
	accepted := u.Codes
	if len(accepted) == 0 {
		accepted = [][2]int{{http.StatusOK, http.StatusOK}}
	}
	for _, codes := range accepted {
		for _, version := range []string{"1.1", "1.0"} {
			lines = append(lines, fmt.Sprintf("HTTP/%s %d %s", version, codes[0], http.StatusText(codes[0])))
		}
	}
	return lines
}
