package config

import (
	"strings"
	"unicode"
)

func urlRules() []rule {
	t := func(what string, f func(*URL) *Value[string]) setter {
		return text(what, func(c *ctx) *Value[string] { return f(c.url) })
	}
	return []rule{
		{keyword: "path", args: 1, set: func(c *ctx, s *stmt) {
			t("path", func(u *URL) *Value[string] { return &u.Path })(c, s)
			c.maskedPart(c.url.Path.Pos, "path", c.url.Path.V)
		}},
		{keyword: "digest", args: 1, set: func(c *ctx, s *stmt) {
			if w, ok := c.arg(s, 1, "digest"); ok && c.wordValue(spec{name: "md5"}, "digest", w) {
				put(c, s, &c.url.Digest, w.text, w.pos)
			}
		}},
		{keyword: "status_code", args: anyWords, set: func(c *ctx, s *stmt) {
			if _, ok := c.arg(s, 1, "status code"); !ok {
				return
			}
			for _, w := range s.words[1:] {
				if lo, hi, ok := c.statusRange(w, "status_code"); ok {
					c.url.Codes = append(c.url.Codes, [2]int{lo, hi})
				}
			}
		}},
		{keyword: "virtualhost", args: 1, set: t("name", func(u *URL) *Value[string] { return &u.VirtualHost })},
		{keyword: "regex", args: anyWords, set: regex},
		{keyword: "regex_no_match", set: func(c *ctx, _ *stmt) { c.url.NoMatch = true }},
		{keyword: "regex_options", args: anyWords, set: func(c *ctx, s *stmt) {
			if _, ok := c.arg(s, 1, "option"); ok {
				c.url.Options = append(c.url.Options, texts(s.words[1:])...)
			}
		}},
		{keyword: "regex_min_offset", args: 1, set: integer(0, maxUint32, func(c *ctx) *Value[int] { return &c.url.MinOffset })},
		{keyword: "regex_max_offset", args: 1, set: integer(0, maxUint32, func(c *ctx) *Value[int] { return &c.url.MaxOffset })},
		{keyword: "regex_stack", args: 2, set: func(c *ctx, s *stmt) {
			if _, ok := c.arg(s, 2, "second number"); !ok {
				return
			}
			for _, w := range s.words[1:] {
				if !c.wordValue(spec{name: "int", params: []string{"1", "2147483647"}}, "regex_stack", w) {
					return
				}
			}
			c.url.Stack = texts(s.words[1:])
		}},
	}
}

func openURL(c *ctx, s *stmt) bool {
	c.url = &URL{Pos: s.pos}
	c.check.HTTP.URLs = append(c.check.HTTP.URLs, c.url)
	return true
}

func closeURL(c *ctx, s *stmt) {
	if !c.url.Path.Set {
		for _, child := range s.children {
			if child.keyword() == "path" {
				return
			}
		}
		c.errorf(s.pos, "missing-keyword", "path", "add: path /", "the url has no path")
	}
	if !c.url.Regex.Set && (c.url.NoMatch || len(c.url.Options) > 0 || c.url.MinOffset.Set ||
		c.url.MaxOffset.Set) {
		c.warnf(s.pos, "ignored", "regex", "add: regex PATTERN",
			"the url block has regex options, but no regex line")
	}
}

// regex reads a pattern in quotes; only what can be judged without PCRE is.
func regex(c *ctx, s *stmt) {
	parts, open := quotedWords(s.rest.text, true)
	if open {
		if strings.Count(s.rest.text, `"`)%2 == 0 {
			c.errorf(s.pos, "unmatched-quote", "regex", "close the quote on the same line",
				"the quote is never closed")
		}
		return
	}
	if len(parts) == 0 {
		c.arg(s, len(s.words), "pattern")
		return
	}
	at := s.rest.posAt(parts[0].at)
	if p := parts[0].text; unbalanced(p) {
		c.errorf(at, "bad-value", "regex", `close it, or write \\( for a literal parenthesis`,
			"regex %q: a parenthesis or bracket is never closed", shorten(plain(p)))
		return
	}
	put(c, s, &c.url.Regex, plain(parts[0].text), at)
}

// unbalanced reports a group or a class of a regular expression that is never closed.
func unbalanced(p string) bool {
	depth, class := 0, false
	for i := 0; i < len(p); i++ {
		switch ch := p[i]; {
		case ch == '\\':
			i++
		case class:
			class = ch != ']' || p[i-1] == '['
		case ch == '[':
			class = true
		case ch == '(':
			depth++
		case ch == ')':
			if depth--; depth < 0 {
				return true
			}
		}
	}
	return depth != 0 || class
}

// httpHeader reads a line of the requests (RFC 9110 5): NAME VALUE, or NAME: VALUE.
func httpHeader(c *ctx, s *stmt) {
	line := strings.Join(texts(s.words[1:]), " ")
	end := strings.IndexAny(line, ": ")
	if end < 0 {
		c.errorf(s.pos, "missing-value", "http_header", "write: http_header NAME VALUE",
			"http_header needs a name and a value")
		return
	}
	name, value, at := line[:end], strings.TrimLeft(line[end:], ": "), s.words[1].pos
	bad := func(hint, format string, args ...any) {
		c.errorf(at, "bad-value", "http_header", hint, format, args...)
	}
	switch strings.ToLower(name) {
	case "host":
		bad("write: virtualhost "+value, "the Host header is set by virtualhost")
		return
	case "connection", "content-length", "transfer-encoding":
		bad("delete the line", "%s controls the connection and is set by the check itself", name)
		return
	}
	const signs = "!#$%&'*+-.^_`|~" // RFC 9110 5.6.2
	odd := func(r rune) bool {
		return r > unicode.MaxASCII || !unicode.IsLetter(r) && !unicode.IsDigit(r) &&
			!strings.ContainsRune(signs, r)
	}
	switch {
	case name == "" || strings.ContainsFunc(name, odd):
		bad("write letters, digits and -, such as X-Forwarded-Proto", "%q is not a valid header name",
			shorten(name))
	case strings.ContainsFunc(value, unicode.IsControl):
		bad("remove the control character", "the value of %s has a control character", name)
	case value == Stars:
		c.masked(at, "http_header")
	default:
		c.check.Headers = append(c.check.Headers, Header{name, value})
	}
}
